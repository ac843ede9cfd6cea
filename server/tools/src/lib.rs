//! Subcommands that run or examine a cluster, work with its keys, register services, or move data into a new one or out of a stopped one.

pub mod backup;
pub mod backup_store;
pub mod cli;
pub mod compare;
mod connection;
pub mod console;
mod data_dir;
pub mod doctor;
mod etcd_dir;
mod etcd_insight;
mod examination;
pub mod export;
pub mod inspect;
pub mod kv;
pub mod migrate;
pub mod placement;
mod progress;
pub mod quota;
pub mod register;
pub mod restore;
mod salvage;
pub mod services;
mod signals;
mod snapshot_file;
mod source;
mod stopped;
pub mod tcp_proxy;
mod text;

use std::{
    fmt::Display,
    io::{self, Write as _},
    path::Path,
};

use quorate_runtime::task;

pub use data_dir::has_data;
pub use signals::StopSignals;

/// Errors are only shown to the operator.
pub type Result<T = (), E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// Runs a subcommand.
pub fn run<T>(command: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = task::main_thread()?;
    let ended = runtime.block_on(command);
    runtime.shutdown_background();
    ended
}

/// Prints a line. A closed pipe does not interrupt the work.
pub fn say(line: impl Display) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Adds the name of a file to an error.
fn at<E: Display>(path: &Path) -> impl FnOnce(E) -> String {
    move |error| format!("{}: {error}", path.display())
}
