//! Checks a checkpoint and tells what its state needs, without the memory for this state.

use super::Restore;
use crate::{
    codec::DecodeError,
    lease::table,
    store::{record::Record, size::Size, stamps::STAMP_BYTES},
    values::Reference,
};

/// Reads a checkpoint chunk by chunk, like [`Restore`], but keeps no keys. It checks each record, but
/// not that the revisions of all keys together have no gap.
#[derive(Debug)]
pub struct Summarize(Restore);

/// What the state of a checkpoint needs.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Summary {
    /// The revision of the state.
    pub revision: i64,
    /// See [`View::memory_bytes`](crate::View::memory_bytes).
    pub memory_bytes: u64,
    /// The stored values that the checkpoint refers to, in ascending order.
    pub references: Vec<Reference>,
}

/// What the keys that were read so far need.
#[derive(Debug, Default)]
pub(super) struct Counts {
    pub(super) size: Size,
    pub(super) references: Vec<Reference>,
    /// The memory for stamps, and for the copies of keys that their leases have.
    other_bytes: u64,
}

impl Counts {
    pub(super) fn add_stamp(&mut self) {
        self.other_bytes += STAMP_BYTES;
    }

    pub(super) fn add_key(&mut self, newest: &Record) {
        if newest.lease().is_some() {
            self.other_bytes += table::key_bytes(newest.key());
        }
    }
}

impl Summarize {
    /// Creates a reader for a state with this [threshold](Restore::with_threshold).
    pub fn with_threshold(bytes: usize) -> Self {
        Self(Restore {
            counts: Some(Counts::default()),
            ..Restore::with_threshold(bytes)
        })
    }

    /// See [`Restore::feed`].
    ///
    /// # Errors
    ///
    /// Any [`DecodeError`].
    pub fn feed(&mut self, chunk: &[u8]) -> Result<(), DecodeError> {
        self.0.feed(chunk)
    }

    /// Returns the summary after all chunks were read.
    ///
    /// # Errors
    ///
    /// As [`Restore::finish`].
    pub fn finish(mut self) -> Result<Summary, DecodeError> {
        self.0.finish_records()?;
        self.0.finish_key()?;
        let (mut counts, state) = (self.0.counts.unwrap_or_default(), self.0.state);
        counts.references.sort_unstable();
        counts.references.shrink_to_fit();
        Ok(Summary {
            revision: state.revision(),
            memory_bytes: state.memory_bytes() + counts.size.memory_bytes() + counts.other_bytes,
            references: counts.references,
        })
    }
}
