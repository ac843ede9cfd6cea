//! Subcommands that run or examine a cluster, register services, or move data into a new one or out of a stopped one.

pub(crate) mod backup;
mod connection;
pub(crate) mod console;
mod data_dir;
pub(crate) mod dev;
pub(crate) mod doctor;
mod etcd_dir;
mod examination;
pub(crate) mod export;
pub(crate) mod inspect;
pub(crate) mod migrate;
mod progress;
pub(crate) mod register;
pub(crate) mod restore;
mod salvage;
pub(crate) mod services;
mod snapshot_file;
mod source;
mod text;

use std::{
    fmt::Display,
    io::{self, Write as _},
    path::Path,
};

use quorate_runtime::task;

pub(crate) use data_dir::has_data;

/// Errors are only shown to the operator.
pub(crate) type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Runs a subcommand.
pub(crate) fn run<T>(command: impl Future<Output = Result<T>>) -> Result<T> {
    let runtime = task::main_thread()?;
    let ended = runtime.block_on(command);
    runtime.shutdown_background();
    ended
}

/// Prints a line. A closed pipe does not interrupt the work.
fn say(line: impl Display) {
    let _ = writeln!(io::stdout(), "{line}");
}

/// Adds the name of a file to an error.
fn at<E: Display>(path: &Path) -> impl FnOnce(E) -> String {
    move |error| format!("{}: {error}", path.display())
}
