//! The event log: all changes of keys in order. Used by watchers that catch up, by hashing and by
//! physical compaction.

use std::ops::Range;

use imbl::Vector;

use super::record::{Record, Revision};

/// The revision of the first change in an empty store.
pub(crate) const FIRST_CHANGE: i64 = 2;

/// The record of each change since main revision [`Self::first`], in order of revisions. There are
/// no gaps: each main revision has at least one change, and the sub revisions of its changes count
/// from 0. After [`Self::continue_at`], older changes precede these until physical compaction removes them.
#[derive(Clone, Debug)]
pub(crate) struct EventLog {
    first: i64,
    end: i64,
    /// The revision of the newest change.
    last: Option<Revision>,
    changes: Vector<Record>,
}

impl EventLog {
    /// Creates an empty log whose first change will have main revision `first`.
    pub(crate) fn new(first: i64) -> Self {
        Self {
            first,
            end: first,
            last: None,
            changes: Vector::new(),
        }
    }

    /// The main revision of the oldest change, or of the next one if the log is empty.
    pub(crate) fn first(&self) -> i64 {
        self.first
    }

    /// The main revision after the one of the newest change.
    pub(crate) fn end(&self) -> i64 {
        self.end
    }

    /// Number of changes.
    pub(crate) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Number of changes in the newest main revision.
    pub(crate) fn last_changes(&self) -> usize {
        self.last.map_or(0, |last| last.sub as usize + 1)
    }

    /// Returns the change at a position; the oldest change has position 0.
    pub(crate) fn get(&self, position: usize) -> Option<&Record> {
        self.changes.get(position)
    }

    /// Returns the position of the first change at or after main revision `main`.
    fn position(&self, main: i64) -> usize {
        let (mut low, mut high) = (0, self.changes.len());
        while low < high {
            let middle = low + (high - low) / 2;
            if self.changes[middle].at().main < main {
                low = middle + 1;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Iterates over the changes at and after main revision `main`.
    pub(crate) fn from(&self, main: i64) -> impl DoubleEndedIterator<Item = &Record> + use<'_> {
        // Finds the start in O(log n).
        let position = self.position(main);
        self.changes.focus().narrow(position..).into_iter()
    }

    /// Iterates over the changes of some main revisions.
    pub(crate) fn between(&self, mains: Range<i64>) -> impl DoubleEndedIterator<Item = &Record> {
        let (start, end) = (self.position(mains.start), self.position(mains.end));
        self.changes
            .focus()
            .narrow(start..end.max(start))
            .into_iter()
    }

    /// Number of changes in the main revisions that contain the first `changes` changes at or after
    /// `main`.
    pub(crate) fn count_in_whole_revisions(&self, main: i64, changes: usize) -> usize {
        let first = self.position(main);
        let last = self.changes.get(first + changes.saturating_sub(1));
        let end = last.map_or(self.changes.len(), |last| self.position(last.at().main + 1));
        end - first
    }

    /// Appends a change of the last main revision or of the next one. Returns `false` and appends
    /// nothing if there would be a gap. `at` is the revision of the record; reading it from there
    /// would be a cache miss during a restore.
    #[must_use]
    pub(crate) fn push(&mut self, at: Revision, record: Record) -> bool {
        debug_assert_eq!(at, record.at());
        let follows = match self.last {
            Some(last) if last.main == at.main => at.sub == last.sub + 1,
            _ => at.main == self.end && at.sub == 0,
        };
        if follows {
            self.end = at.main + 1;
            self.last = Some(at);
            self.changes.push_back(record);
        }
        follows
    }

    /// Lets the next change have main revision `first`, which must be above all others.
    pub(crate) fn continue_at(&mut self, first: i64) {
        (self.first, self.end, self.last) = (first, first, None);
    }

    /// Removes the oldest change, if there is one.
    pub(crate) fn drop_first(&mut self) {
        if self.changes.pop_front().is_some() {
            let oldest = self.changes.front();
            self.first = (self.first).max(oldest.map_or(self.end, |record| record.at().main));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(log: &mut EventLog, main: i64, sub: u32) -> bool {
        let at = Revision { main, sub };
        log.push(at, Record::tombstone(at, b"k"))
    }

    #[test]
    fn finds_changes_by_main_revision() {
        let mut log = EventLog::new(FIRST_CHANGE);
        for main in 2..300 {
            for sub in 0..1 + main as u32 % 2 {
                assert!(push(&mut log, main, sub));
            }
        }
        for first in 2..250 {
            assert_eq!((log.first(), log.end()), (first, 300));
            for from in [first, first + 7, 299] {
                assert_eq!(
                    log.from(from).next().unwrap().at(),
                    Revision { main: from, sub: 0 }
                );
            }
            assert_eq!(log.from(first - 1).count(), log.from(first).count());
            assert_eq!(log.from(300).count(), 0);
            for _ in 0..1 + first % 2 {
                log.drop_first();
            }
        }
    }

    #[test]
    fn rejects_changes_out_of_order() {
        let mut log = EventLog::new(5);
        assert!(!push(&mut log, 4, 0) && !push(&mut log, 6, 0) && !push(&mut log, 5, 1));
        assert!(push(&mut log, 5, 0) && push(&mut log, 5, 1));
        assert!(!push(&mut log, 5, 1) && !push(&mut log, 5, 3) && !push(&mut log, 7, 0));
        assert!(push(&mut log, 6, 0));
        assert_eq!(log.end(), 7);
    }
}
