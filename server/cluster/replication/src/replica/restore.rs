//! Restores a state from a checkpoint file.

use std::io;

use bytes::Bytes;
use quorate_core::{Restore, StateMachine, values::Reference};
use quorate_runtime::{BoxFuture, task};
use quorate_storage::{CheckpointReader, LargeValues, Values};
use tokio::sync::mpsc;

/// Maximum number of chunks of a checkpoint, of about 64 KiB each, that wait to be decoded.
const READ_AHEAD_CHUNKS: usize = 32;

/// Restores a state from a checkpoint. Also returns the values that it refers to, but `values` lacks.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub(crate) fn restore(
    mut checkpoint: CheckpointReader,
    values: Values,
) -> BoxFuture<'static, io::Result<(StateMachine, Vec<Reference>)>> {
    Box::pin(async move {
        let large = checkpoint.values();
        let (chunks, mut read) = mpsc::channel::<Bytes>(READ_AHEAD_CHUNKS);
        // Decoding takes long. On a separate thread, it does not delay requests, and runs in parallel
        // with reading and verifying the file.
        let decode = task::spawn_thread("checkpoint-decode", move || async move {
            let mut restore = Restore::with_threshold(values.options().threshold);
            while let Some(chunk) = read.recv().await {
                restore.feed(&chunk).map_err(io::Error::other)?;
                values.add(restore.take_values());
            }
            let state = restore.finish().map_err(io::Error::other)?;
            match large {
                LargeValues::Included => values.allow_backlog(),
                LargeValues::InFiles => values.use_files(),
            }
            let missing = values.claim(&state);
            Ok((state, missing))
        })?;
        while let Some(chunk) = checkpoint.next().await.map_err(io::Error::other)? {
            if chunks.send(chunk).await.is_err() {
                // Decoding has failed. The thread returns the error.
                break;
            }
        }
        drop(chunks);
        let decoded = decode.join().await;
        decoded.unwrap_or_else(|| Err(io::Error::other("checkpoint decoding panicked")))
    })
}
