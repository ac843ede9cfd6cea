//! Finds the values that nobody needs.
//!
//! A value is *released* when nothing in memory has its version. A checkpoint on disk may still refer
//! to it, so a later sweep *frees* it, when all checkpoints are newer than the release.

use quorate_core::values::StoredValue;

use super::{Catalog, Entry, Need, Places};

/// What a sweep knows about the state and the checkpoints.
#[derive(Clone, Copy)]
pub(in super::super) struct Sweep {
    /// The log index of a state that exists during the whole sweep.
    pub(in super::super) index: u64,
    /// Its revision. Values of later revisions have come with a snapshot, or were applied before a
    /// restart. They will be needed again.
    pub(in super::super) revision: i64,
    /// No checkpoint that may still be used has a lower log index.
    pub(in super::super) oldest_checkpoint: u64,
    /// Unused values of later revisions are freed at once.
    pub(in super::super) kept_revision: i64,
}

enum Verdict {
    Keep,
    Release,
    Free,
}

impl Places {
    fn judge(&self, entry: &Entry, sweep: Sweep) -> Verdict {
        if matches!(&entry.need, Need::Version(version) if version.is_used()) {
            return Verdict::Keep;
        }
        let reference = entry.reference();
        if self.is_expected(reference) {
            return Verdict::Keep;
        }
        let is_later = reference.id.main > sweep.revision;
        let is_in_file = entry.file != Entry::NO_FILE && !self.damaged.contains_key(&reference);
        match entry.need {
            _ if reference.id.main > sweep.kept_revision => Verdict::Free,
            _ if is_later && self.unwritten.contains_key(&reference) => Verdict::Keep,
            _ if !is_in_file => Verdict::Free,
            Need::Checkpoints { before } if before <= sweep.oldest_checkpoint => Verdict::Free,
            Need::Unknown | Need::Version(_) if !is_later => Verdict::Release,
            _ => Verdict::Keep,
        }
    }
}

impl Catalog {
    /// Length of the values that were not released.
    pub(in super::super) fn kept_bytes(&self) -> u64 {
        self.places.kept_bytes
    }

    /// Iterates over the log indexes of releases, with the length of their values.
    pub(in super::super) fn releases(&self) -> impl Iterator<Item = (u64, u64)> {
        let releases = self.places.released_bytes.iter();
        releases.map(|(index, bytes)| (*index, *bytes))
    }

    /// Whether [`Self::sweep`] would change anything.
    pub(in super::super) fn needs_sweep(&self, bucket: i64, sweep: Sweep) -> bool {
        let stays = |entry| matches!(self.places.judge(entry, sweep), Verdict::Keep);
        let bucket = self.buckets.get(&bucket);
        bucket.is_some_and(|it| !it.others.is_empty() || !it.entries.iter().all(stays))
    }

    /// Releases and frees the values of a bucket.
    pub(in super::super) fn sweep(&mut self, number: i64, sweep: Sweep) {
        let Some(bucket) = self.buckets.get_mut(&number) else {
            return;
        };
        let (places, others) = (&mut self.places, &mut bucket.others);
        others.retain(|other| other.is_used());
        others.shrink_to_fit();
        others.sort_unstable_by_key(StoredValue::reference);
        let is_used = |entry: &Entry| {
            let found = others.binary_search_by_key(&entry.reference(), StoredValue::reference);
            found.is_ok()
        };
        bucket
            .entries
            .retain_mut(|entry| match places.judge(entry, sweep) {
                Verdict::Keep => true,
                _ if is_used(entry) => true,
                Verdict::Release => {
                    let before = sweep.index;
                    places.set_need(entry, Need::Checkpoints { before });
                    true
                }
                Verdict::Free => {
                    places.uncount(entry);
                    places.vacate(entry);
                    false
                }
            });
        bucket.entries.shrink_to_fit();
        if bucket.entries.is_empty() {
            self.buckets.remove(&number);
        }
    }
}
