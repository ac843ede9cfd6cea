//! Decodes entries of the log.

use std::{io, ops::Range};

use quorate_runtime::task;
use tokio::sync::mpsc;

use super::{
    convert,
    log_store::{LogStore, READ_BYTES_MAX},
    types::{EncodedProposal, Entry, LogId, Membership},
};
use crate::replica::DecodedProposal;

/// Maximum number of batches, of up to [`READ_BYTES_MAX`] each, that wait to be applied.
const READ_AHEAD_BATCHES: usize = 2;

/// An entry that is ready to be applied.
pub(super) struct DecodedEntry {
    pub(super) log_id: LogId,
    pub(super) proposal: Option<DecodedProposal>,
    pub(super) membership: Option<Box<Membership>>,
}

impl DecodedEntry {
    /// # Errors
    /// See [`DecodedProposal::new`].
    pub(super) fn new(Entry { log_id, payload }: Entry) -> io::Result<Self> {
        let (index, term) = (convert::entry_index(&log_id), convert::term_of(&log_id));
        let decode = |EncodedProposal(encoded)| DecodedProposal::new(index, term, encoded);
        Ok(Self {
            log_id,
            proposal: payload.proposal.map(decode).transpose()?,
            membership: payload.membership,
        })
    }
}

/// Reads and decodes entries on a new thread, while the caller applies earlier ones. An error is the
/// last item.
pub(super) fn read_ahead(
    log: LogStore,
    mut indexes: Range<u64>,
) -> io::Result<mpsc::Receiver<io::Result<Vec<DecodedEntry>>>> {
    let (batches, read) = mpsc::channel(READ_AHEAD_BATCHES);
    task::spawn_thread("log-decode", move || async move {
        while !indexes.is_empty() {
            let batch = read_batch(&log, &indexes).await;
            indexes.start = match &batch {
                Ok(entries) => indexes.start + entries.len() as u64,
                Err(_) => indexes.end,
            };
            if batches.send(batch).await.is_err() {
                break;
            }
        }
    })?;
    Ok(read)
}

async fn read_batch(log: &LogStore, indexes: &Range<u64>) -> io::Result<Vec<DecodedEntry>> {
    let first = indexes.start;
    let entries = log.read(first, indexes.end, READ_BYTES_MAX).await?;
    if entries.first().map(|entry| entry.log_id.index) != Some(first) {
        return Err(io::Error::other(format!("log entry {first} is missing")));
    }
    entries.into_iter().map(DecodedEntry::new).collect()
}
