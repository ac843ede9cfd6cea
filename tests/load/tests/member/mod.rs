//! Starts a member in the process of a test.

use std::process;

use quorate_load::Target;
use quorate_runtime::task;
use quorate_server::local::LocalCluster;

/// Starts a member on a free port. It ends when the returned value is dropped.
pub(crate) fn start() -> (Target, LocalCluster) {
    let runtime = task::main_thread().expect("a runtime");
    let cluster = runtime.block_on(LocalCluster::start(1)).expect("it starts");
    let endpoints = vec![cluster.endpoints()[0].replace("http://", "")];
    let pids = vec![process::id()];
    (Target { endpoints, pids }, cluster)
}
