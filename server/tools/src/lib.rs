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
mod health_page;
mod inspect;
mod kv;
mod migrate;
mod moment;
pub mod new_member;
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

use std::{
    fmt::Display,
    fs::File,
    io::{self, Read as _},
    path::Path,
    pin::Pin,
};

use quorate_config::cli::FILE_BYTES_MAX;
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

/// Reads the file of `--config-file`, or enough of it to know that it is too large.
///
/// # Errors
/// Those of the operating system.
pub fn read_config_file(path: &str) -> io::Result<Vec<u8>> {
    let (mut content, limit) = (Vec::new(), FILE_BYTES_MAX as u64 + 1);
    File::open(path)?.take(limit).read_to_end(&mut content)?;
    Ok(content)
}

/// Adds the name of a file to an error.
fn at<E: Display>(path: &Path) -> impl FnOnce(E) -> String {
    move |error| format!("{}: {error}", path.display())
}
