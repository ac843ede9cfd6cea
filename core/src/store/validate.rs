//! Invariants of a [`Store`] between any two log entries; see [`crate::View::validate`].

use super::{FIRST_CHANGE, Size, Store};

impl Store {
    /// Checks the consistency of all data structures.
    pub(crate) fn validate(&self) {
        assert!(self.revision >= 1 && self.compact_revision <= self.revision);
        assert_eq!(self.log.end(), self.revision + 1);
        assert!(self.log.first() <= (self.compact_revision + 1).max(FIRST_CHANGE));
        self.keys.validate();
        self.invariant_histories();
        self.invariant_log();
        self.invariant_stamps();
        self.invariant_quotas();
    }

    /// Checks the histories and the totals. After physical compaction, no compacted version may
    /// be left.
    fn invariant_histories(&self) {
        let mut size = Size::default();
        for history in self.keys.iter() {
            let key = history.newest().key();
            assert!(!key.is_empty());
            history.validate();
            assert!(history.newest().at().main <= self.revision);
            history.from(0).for_each(|version| size.add(version));
            if self.sweep.is_none() {
                let start = history.logical_start(self.compact_revision);
                assert_eq!(start, 0, "compacted versions are left of {key:?}");
            }
        }
        assert_eq!(self.size, size);
    }

    /// Checks that the log contains exactly the versions since the compact revision, without gaps.
    fn invariant_log(&self) {
        let from = self.compact_revision.max(self.log.first());
        let mut logged = 0;
        let mut next = (from, 0);
        for record in self.log.from(from) {
            let at = record.at();
            if at.main > next.0 {
                assert!(next.1 > 0, "each main revision has a change");
                next = (next.0 + 1, 0);
            }
            assert_eq!((at.main, at.sub), next, "the log has no gaps");
            next.1 += 1;
            logged += 1;
            let history = self.history(record.key());
            let version = history.and_then(|history| history.find(at));
            assert!(
                version.is_some(),
                "the history lacks the logged change {record:?}"
            );
        }
        let kept = self.keys.iter().map(|history| {
            let versions = history.from(0);
            versions.filter(|version| version.at().main >= from).count()
        });
        assert_eq!(logged, kept.sum::<usize>(), "the log has all changes");
    }
}
