//! Lets the log begin after damage that no longer matters, because a checkpoint has all entries up to there.
//!
//! The lost batches may have had entries, truncations, votes and positions. So nothing before them is used,
//! and the batches after them must show by themselves that they continue the checkpoint.

use quorate_runtime::disk::Disk;

use super::{
    LogPosition,
    record::Record,
    state::LogState,
    walk::{DamagedHeader, Walk},
};
use crate::error::StorageError;

/// The place of a batch.
#[derive(Clone, Copy)]
pub(super) struct Start {
    pub(super) sequence: u64,
    pub(super) offset: u64,
}

/// Returns the first batch after the last damage.
pub(super) async fn find_start(
    disk: &dyn Disk,
    sequences: &[u64],
) -> Result<Option<Start>, StorageError> {
    let mut walk = Walk::new(disk, sequences, DamagedHeader::Skip).await;
    let mut start = None;
    while let Some(visited) = walk.next().await? {
        if visited.follows_gap {
            let (sequence, offset) = (visited.sequence, visited.batch.offset);
            start = Some(Start { sequence, offset });
        }
    }
    Ok(start)
}

/// What the records after the damage have shown so far.
pub(super) struct AfterGap {
    /// The last entry of the newest checkpoint.
    covered: LogPosition,
    /// No entry from this index on is lost.
    first_index: Option<u64>,
    /// Whether the log has the entry `covered`.
    holds_covered: bool,
    /// Whether there was a state record, which replaces all earlier ones.
    has_state: bool,
}

impl AfterGap {
    pub(super) fn new(covered: LogPosition) -> Self {
        Self {
            covered,
            first_index: None,
            holds_covered: false,
            has_state: false,
        }
    }

    /// Returns whether this is the first state record, which may have more than the records before it.
    pub(super) fn note_state(&mut self, state: &LogState) -> bool {
        self.first_index = self.first_index.or(state.next_index);
        !std::mem::replace(&mut self.has_state, true)
    }

    /// Call this after the record was applied to `state`.
    pub(super) fn note(&mut self, record: &Record, state: &mut LogState) {
        match record {
            Record::Entry(entry) => {
                self.first_index.get_or_insert(entry.index);
                self.holds_covered |= entry.position() == self.covered;
            }
            Record::Truncate { from } => {
                self.first_index = self.first_index.map(|first| first.min(*from));
                self.holds_covered &= *from > self.covered.index;
            }
            // A purge does not show where the log ends.
            _ if self.first_index.is_none() => state.next_index = None,
            _ => {}
        }
    }

    /// Whether the log has all entries after the checkpoint. It must also be of the same lineage: a checkpoint
    /// from the leader is durable before the entries that conflict with it are removed.
    pub(super) fn continues_checkpoint(&self, state: &LogState) -> bool {
        let known = [state.committed, state.purged].map(|it| it.map(|it| it.index));
        let agrees = self.holds_covered || known.iter().any(|it| *it >= Some(self.covered.index));
        agrees && (self.first_index).is_some_and(|first| first <= self.covered.index + 1)
    }
}
