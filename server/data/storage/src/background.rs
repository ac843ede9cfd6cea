//! Threads for blocking work of storage.

use std::pin::Pin;

use quorate_runtime::task;

use super::error::{Context, StorageError};

/// Work that ends when its input channel is closed.
pub(super) type Background = Pin<Box<dyn Future<Output = ()> + Send>>;

/// Runs the work on a new thread.
pub(super) fn on_thread(name: &str, background: Background) -> Result<(), StorageError> {
    task::spawn_thread(name, move || background).context("start the thread", name)?;
    Ok(())
}
