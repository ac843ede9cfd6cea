//! Operations in the log's queue, and the batches in which they are written.

use std::io;

use bytes::Bytes;
use tokio::sync::oneshot;

use super::{LogEntry, LogPosition, OnDurable, cache::entry_bytes, record::Record};

/// Limited because lengths on disk have 32 bits, and a batch can exceed its own limit by one
/// append.
const OPERATION_BYTES_MAX: usize = 1 << 30;

/// An operation that waits to be written.
pub(super) enum Operation {
    Append {
        entries: Vec<LogEntry>,
        done: OnDurable,
    },
    Vote {
        vote: Bytes,
        done: OnDurable,
    },
    /// Creates the copy of the vote, after the batch is written.
    CopyVote {
        done: OnDurable,
    },
    Truncate {
        from: u64,
    },
    Purge(LogPosition),
    /// Writes nothing; completes when all earlier operations are durable.
    Flush {
        done: OnDurable,
    },
    /// The last operation.
    Close {
        closed: oneshot::Sender<()>,
    },
}

impl Operation {
    /// Whether the operation must be the first one of its batch. In a batch, truncations and purges
    /// come before all entries. The write of a close operation proves that the batch before it was
    /// durable.
    fn begins_batch(&self) -> bool {
        matches!(
            self,
            Self::Truncate { .. } | Self::Purge(_) | Self::Close { .. }
        )
    }

    /// Reports to the caller that the log ended before the operation was written.
    pub(super) fn fail(self, reason: &str) {
        if let Self::Append { done, .. }
        | Self::Vote { done, .. }
        | Self::CopyVote { done }
        | Self::Flush { done } = self
        {
            done(Err(io::Error::other(reason.to_owned())));
        }
    }
}

pub(super) fn check_size(bytes: usize) -> Result<(), &'static str> {
    if bytes > OPERATION_BYTES_MAX {
        return Err("the operation is larger than 1 GiB");
    }
    Ok(())
}

/// Operations that are written together, and the callbacks of their callers.
#[derive(Default)]
pub(super) struct Batch {
    pub(super) records: Vec<Record>,
    /// Memory used by the entries.
    pub(super) bytes: usize,
    /// Ticket of the last operation.
    pub(super) ticket: u64,
    /// The callers that wait for the copy of the vote.
    pub(super) copying: Vec<OnDurable>,
    operations: usize,
    waiting: Vec<OnDurable>,
    closes: Option<oneshot::Sender<()>>,
}

impl Batch {
    pub(super) fn is_empty(&self) -> bool {
        self.operations == 0
    }

    pub(super) fn has_room_for(&self, operation: &Operation, bytes_max: usize) -> bool {
        self.is_empty() || !operation.begins_batch() && self.bytes < bytes_max
    }

    pub(super) fn push(&mut self, operation: Operation) {
        self.operations += 1;
        match operation {
            Operation::Append { entries, done } => {
                self.bytes += entries.iter().map(entry_bytes).sum::<usize>();
                self.records.extend(entries.into_iter().map(Record::Entry));
                self.waiting.push(done);
            }
            Operation::Vote { vote, done } => {
                self.records.push(Record::Vote(vote));
                self.waiting.push(done);
            }
            Operation::CopyVote { done } => self.copying.push(done),
            Operation::Truncate { from } => self.records.push(Record::Truncate { from }),
            Operation::Purge(last) => self.records.push(Record::Purge(last)),
            Operation::Flush { done } => self.waiting.push(done),
            Operation::Close { closed } => self.closes = Some(closed),
        }
    }

    /// Whether there is something to write. A close operation is always written.
    pub(super) fn is_worth_writing(&self) -> bool {
        !self.records.is_empty() || self.closes.is_some()
    }

    /// Reports to the callers that their operations are durable. Returns the channel of a close
    /// operation.
    pub(super) fn complete(self) -> Option<oneshot::Sender<()>> {
        for done in self.waiting {
            done(Ok(()));
        }
        self.closes
    }

    /// Reports to the callers that the write failed. It is unknown which data is durable.
    pub(super) fn fail(self, reason: &str) {
        for done in self.waiting.into_iter().chain(self.copying) {
            done(Err(io::Error::other(reason.to_owned())));
        }
    }
}
