//! Subcommands that move data into a new cluster, or out of a stopped one.

pub(crate) mod backup;
mod data_dir;
mod etcd_dir;
pub(crate) mod export;
pub(crate) mod migrate;
mod progress;
pub(crate) mod restore;
mod snapshot_file;
mod source;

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
pub(crate) fn run(command: impl Future<Output = Result>) -> Result {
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
