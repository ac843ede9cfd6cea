//! Compaction of the key space, logical at once and physical in bounded steps.
//!
//! Only keys that changed at or before the compact revision can have versions to remove, and the
//! event log contains these changes. So physical compaction takes changes from the start of the
//! log, removes the old versions of their keys, and removes the changes. The changes of the compact
//! revision itself are kept for watchers that start there. This way, the work is proportional to
//! the amount of removed data.

use super::{CompactionHashes, Store};
use crate::{error::Error, probe};

impl Store {
    /// Makes all revisions below `revision` unreadable.
    ///
    /// # Errors
    ///
    /// [`Error::Compacted`] if `revision` is not above the compact revision,
    /// [`Error::FutureRevision`] if it is above the current one.
    pub(crate) fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision <= self.compact_revision {
            return Err(Error::Compacted);
        }
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }
        probe!(CompactionOverlaps if self.is_compacting());
        // A hash at revision 0 means one at the current revision, so there is none to keep.
        if revision > 0 {
            self.compaction_hashes.note(revision, self.clone());
        }
        self.compact_revision = revision;
        // Start again at the beginning of the log: the changes that the last compaction kept at its
        // own compact revision can be removed now.
        self.sweep = Some(0);
        Ok(())
    }

    /// Continues at `revision`, but at least at the next one, and makes all earlier revisions unreadable. As in an imported
    /// state, no change has the new revision, and no compaction has a hash.
    pub(crate) fn raise(&mut self, revision: i64) {
        self.revision = revision.max(self.revision + 1);
        self.compact_revision = self.revision;
        self.compaction_hashes = CompactionHashes::default();
        self.log.continue_at(self.revision + 1);
        self.sweep = Some(0);
    }

    /// Whether there are compacted versions to remove.
    pub(crate) fn is_compacting(&self) -> bool {
        self.sweep.is_some()
    }

    /// Number of changes that physical compaction has not removed.
    pub(crate) fn stored_changes(&self) -> usize {
        self.log.len()
    }

    /// Removes compacted versions. At most `versions_max` versions are removed or keys examined.
    /// Returns whether there is more to remove.
    pub(crate) fn compact_step(&mut self, versions_max: usize) -> bool {
        self.remove_compacted(versions_max);
        self.is_compacting()
    }

    /// Like [`Self::compact_step`], but returns the number of removed versions.
    pub(crate) fn remove_compacted(&mut self, versions_max: usize) -> usize {
        let (mut budget, mut total) = (versions_max.max(1), 0);
        while let Some(position) = self.sweep {
            let change = self.log.get(position);
            let Some(change) = change.filter(|change| change.at().main <= self.compact_revision)
            else {
                self.sweep = None;
                break;
            };
            if budget == 0 {
                break;
            }
            let change = change.clone();
            let (removed, finished) = self.trim(change.key(), budget);
            total += removed;
            budget -= removed.clamp(1, budget);
            if !finished {
                continue;
            }
            let main = change.at().main;
            if main < self.compact_revision {
                self.log.drop_first();
            } else {
                self.sweep = Some(position + 1);
            }
        }
        probe!(CompactionUnfinished if self.is_compacting());
        total
    }

    /// Removes up to `versions_max` compacted versions of a key, and the key if no version is left.
    /// Returns the number of removed versions and whether none is left to remove.
    fn trim(&mut self, key: &[u8], versions_max: usize) -> (usize, bool) {
        // Check first whether there is anything to remove, which is not the case if the key
        // occurred earlier in the log. This avoids copying shared nodes of the tree.
        let Some(history) = self.keys.get(key) else {
            return (0, true);
        };
        let unreachable = history.logical_start(self.compact_revision);
        let remove = unreachable.min(versions_max);
        if remove == 0 {
            return (0, true);
        }
        probe!(KeyRemoved if remove == history.len());
        for version in history.from(0).take(remove) {
            self.size.remove(version);
            self.stamps.release(version.at().main);
        }
        self.quotas.remove_oldest(history, remove);
        self.keys.drop_oldest(key, remove);
        (remove, remove == unreachable)
    }
}
