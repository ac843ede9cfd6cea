//! Subcommands that run or examine a cluster, work with its keys, register services, or move data into a new one or out of a stopped one.

mod advice;
mod backup;
pub mod cli;
pub mod commands;
mod compare;
mod connection;
mod console;
mod data_dir;
mod doctor;
mod etcd_insight;
mod examination;
mod export;
pub mod generations;
mod inspect;
mod kv;
mod migrate;
pub mod output;
pub mod placement;
mod progress;
mod quota;
mod register;
mod restore;
mod services;
mod signals;
mod snapshot_file;
mod source;
mod stopped;
pub mod tcp_proxy;
mod text;

use std::{fmt::Display, path::Path, pin::Pin};

use quorate_runtime::task;

pub use data_dir::has_data;
pub use output::say;
pub use signals::StopSignals;

/// Errors are only shown to the operator.
pub type Result<T = (), E = Box<dyn std::error::Error + Send + Sync>> = std::result::Result<T, E>;

/// Runs a subcommand.
pub fn run<T>(command: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = task::main_thread()?;
    let command: Pin<Box<dyn Future<Output = _>>> = Box::pin(command);
    let ended = runtime.block_on(command);
    runtime.shutdown_background();
    ended
}

/// Adds the name of a file to an error.
fn at<E: Display>(path: &Path) -> impl FnOnce(E) -> String {
    move |error| format!("{}: {error}", path.display())
}
