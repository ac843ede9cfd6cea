//! Reads a checkpoint file: restores its state, or only finds out what this state needs.

use std::{io, sync::Arc};

use bytes::Bytes;
use quorate_core::{Restore, StateMachine, Summarize, values::Reference};
use quorate_runtime::{BoxFuture, task};
use quorate_storage::{CheckpointReader, LargeValues, Values};
use tokio::sync::mpsc;

/// Maximum number of chunks of a checkpoint, of about 64 KiB each, that wait to be decoded.
const READ_AHEAD_CHUNKS: usize = 32;

/// What the state of a checkpoint needs.
#[derive(Clone)]
pub(crate) struct Needs {
    pub(crate) revision: i64,
    pub(crate) memory_bytes: u64,
    /// Its stored values, which are kept until this is dropped.
    _values: Arc<Vec<Reference>>,
}

/// Restores a state from a checkpoint. Also returns the values that it refers to, but `values` lacks.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub(crate) fn restore(
    checkpoint: CheckpointReader,
    values: Values,
) -> BoxFuture<'static, io::Result<(StateMachine, Vec<Reference>)>> {
    let large = checkpoint.values();
    Box::pin(decode(checkpoint, move |mut chunks| async move {
        let mut restore = Restore::with_threshold(values.options().threshold);
        while let Some(chunk) = chunks.recv().await {
            restore.feed(&chunk).map_err(io::Error::other)?;
            values.add(restore.take_values());
        }
        let state = restore.finish().map_err(io::Error::other)?;
        if large == LargeValues::Included {
            values.allow_backlog();
        }
        let missing = values.claim(&state);
        Ok((state, missing))
    }))
}

/// Verifies the checksums and records of a checkpoint without the memory for its state. Also returns the values that `values` lacks.
///
/// # Errors
/// The file cannot be read, or is damaged.
pub(crate) fn summarize(
    checkpoint: CheckpointReader,
    values: Values,
) -> BoxFuture<'static, io::Result<(Needs, Vec<Reference>)>> {
    Box::pin(decode(checkpoint, move |mut chunks| async move {
        let mut summarize = Summarize::with_threshold(values.options().threshold);
        while let Some(chunk) = chunks.recv().await {
            summarize.feed(&chunk).map_err(io::Error::other)?;
        }
        let summary = summarize.finish().map_err(io::Error::other)?;
        let references = Arc::new(summary.references);
        let missing = values.expect(&references);
        let needs = Needs {
            revision: summary.revision,
            memory_bytes: summary.memory_bytes,
            _values: references,
        };
        Ok((needs, missing))
    }))
}

/// Passes the chunks of a checkpoint to a decoder. Decoding takes long. On a separate thread, it does not
/// delay requests, and runs in parallel with reading and verifying the file.
async fn decode<T, F>(
    mut checkpoint: CheckpointReader,
    decoder: impl FnOnce(mpsc::Receiver<Bytes>) -> F + Send + 'static,
) -> io::Result<T>
where
    T: Send + 'static,
    F: Future<Output = io::Result<T>> + Send + 'static,
{
    let (chunks, read) = mpsc::channel(READ_AHEAD_CHUNKS);
    let decoding = task::spawn_thread("checkpoint-decode", move || decoder(read))?;
    while let Some(chunk) = checkpoint.next().await.map_err(io::Error::other)? {
        if chunks.send(chunk).await.is_err() {
            // Decoding has failed. The thread returns the error.
            break;
        }
    }
    drop(chunks);
    let decoded = decoding.join().await;
    decoded.unwrap_or_else(|| Err(io::Error::other("checkpoint decoding panicked")))
}
