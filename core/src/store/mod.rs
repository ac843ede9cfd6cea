//! The multi-version key space: a copy-on-write map from keys to their histories, and a log of all
//! changes. Both share the same records.
//!
//! Cloning a [`Store`] is O(1), and the clone never changes. Compacted versions are removed later
//! in bounded steps ([`compact`]). To make this invisible, readers use only the *logical* content:
//! see [`history::History::logical_start`].

mod checksum;
mod compact;
mod compaction_hashes;
mod events;
mod hash;
pub(crate) mod history;
mod log;
mod quotas;
mod range;
pub(crate) mod record;
pub(crate) mod size;
mod sort;
pub(crate) mod stamps;
mod tree;
mod validate;
pub(crate) mod write;

use std::{ops::Range, sync::Arc};

use self::{
    compaction_hashes::CompactionHashes,
    history::History,
    log::EventLog,
    quotas::Quotas,
    record::{Record, Revision},
    size::Size,
    stamps::Stamps,
    tree::{Histories, Tree},
};
use crate::{kv::KeyRange, probe};

pub(crate) use self::log::FIRST_CHANGE;

/// The compact revision before the first compaction (corner case 72).
pub(crate) const NEVER_COMPACTED: i64 = -1;

/// The highest revision that a checkpoint or a raise may have. It leaves enough room that the revision cannot overflow.
pub(crate) const REVISION_MAX: i64 = i64::MAX / 2;

/// The key space at one revision, with its history since the compact revision.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    keys: Tree,
    log: EventLog,
    revision: i64,
    compact_revision: i64,
    size: Size,
    /// The length above which values are stored outside of the state, if any are.
    pub(crate) threshold: Option<usize>,
    /// Position in the log from which physical compaction continues; `None` if there is nothing to
    /// remove.
    sweep: Option<usize>,
    pub(crate) compaction_hashes: CompactionHashes,
    pub(crate) stamps: Stamps,
    pub(crate) quotas: Quotas,
    /// Shared with all clones. `None` after [`Self::without_keys`].
    pub(crate) clones: Option<Arc<()>>,
}

/// The result of [`Store::change`].
struct Change {
    record: Record,
    /// The previous version, if the key existed.
    before: Option<Record>,
    /// The last version before this revision, if the key existed then. Differs from `before` if
    /// this revision has changed the key more than once.
    prev: Option<Record>,
}

impl Store {
    /// Creates an empty store at revision 1.
    pub(crate) fn new() -> Self {
        Self::restore(FIRST_CHANGE - 1, NEVER_COMPACTED)
    }

    /// Creates an empty store at the given revisions, to be filled by [`Self::restore_key`] and
    /// [`Self::restore_log`].
    pub(crate) fn restore(revision: i64, compact_revision: i64) -> Self {
        Self {
            keys: Tree::new(),
            log: EventLog::new(FIRST_CHANGE.max(compact_revision)),
            revision,
            compact_revision,
            size: Size::default(),
            threshold: None,
            sweep: None,
            compaction_hashes: CompactionHashes::default(),
            stamps: Stamps::default(),
            quotas: Quotas::default(),
            clones: Some(Arc::default()),
        }
    }

    /// Returns a store that has the revisions, sizes and quotas of this one, but must not be read.
    pub(crate) fn without_keys(&self) -> Self {
        Self {
            keys: self.keys.only_count(),
            size: self.size,
            threshold: self.threshold,
            quotas: self.quotas.clone(),
            clones: None,
            ..Self::restore(self.revision, self.compact_revision)
        }
    }

    /// Returns the keys, for a read.
    fn tree(&self) -> &Tree {
        debug_assert!(self.clones.is_some(), "released keys are not read");
        &self.keys
    }

    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// The oldest readable revision, or [`NEVER_COMPACTED`].
    pub(crate) fn compact_revision(&self) -> i64 {
        self.compact_revision
    }

    /// Number of keys that exist at the current revision.
    pub(crate) fn live_keys(&self) -> usize {
        self.keys.live()
    }

    /// Size of all stored versions. Shrinks only when compacted versions are removed, so it differs
    /// between members.
    pub(crate) fn size(&self) -> Size {
        self.size
    }

    /// Whether the key exists at the current revision.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.history(key).is_some_and(History::is_live)
    }

    /// Returns the current version of a key, if it exists.
    pub(crate) fn get(&self, key: &[u8]) -> Option<&Record> {
        let history = self.history(key).filter(|history| history.is_live());
        history.map(History::newest)
    }

    pub(crate) fn history(&self, key: &[u8]) -> Option<&History> {
        self.tree().get(key)
    }

    /// Iterates over the newest versions of the keys of a range, in key order. Includes deletions since
    /// the compact revision.
    pub(crate) fn newest(&self, range: &KeyRange) -> impl Iterator<Item = &Record> + use<'_> {
        let newest = self.histories(range).map(|history| history.newest());
        // Members remove older deletions at different times.
        newest.filter(|record| !record.is_tombstone() || record.at().main >= self.compact_revision)
    }

    /// Iterates over the current versions of the keys of a range, in key order.
    pub(crate) fn live(&self, range: &KeyRange) -> impl Iterator<Item = &Record> + use<'_> {
        self.histories(range)
            .map(|history| history.newest())
            .filter(|record| !record.is_tombstone())
    }

    /// See [`crate::View::is_wide`].
    pub(crate) fn is_wide(&self, range: &KeyRange, keys_max: usize) -> bool {
        self.histories(range).nth(keys_max).is_some()
    }

    /// Number of keys of a range, including deleted keys that are not compacted yet, but at most
    /// `most`.
    pub(crate) fn count_keys(&self, range: &KeyRange, most: usize) -> usize {
        self.histories(range).take(most).count()
    }

    /// Iterates over the histories of the keys of a range, in key order.
    pub(crate) fn histories(&self, range: &KeyRange) -> Histories<'_> {
        match range {
            KeyRange::Key(key) => self.tree().only(key),
            KeyRange::From(start) => self.tree().range(start, None),
            KeyRange::Range { start, end } => self.tree().range(start, Some(end)),
        }
    }

    /// Iterates over the logical content in key order, starting at the key `from`: each history with
    /// the position of its oldest logical version.
    pub(crate) fn contents(&self, from: &[u8]) -> impl Iterator<Item = (&History, usize)> {
        self.tree().range(from, None).filter_map(|history| {
            let start = history.logical_start(self.compact_revision);
            (start < history.len()).then_some((history, start))
        })
    }

    /// Iterates over the versions after a revision, which must not be below the compact revision.
    pub(crate) fn changes_after(&self, revision: i64) -> impl DoubleEndedIterator<Item = &Record> {
        self.log.from(revision + 1)
    }

    /// Iterates over the versions that these revisions wrote. The range must not begin below the compact revision.
    pub(crate) fn changes_in(&self, mains: Range<i64>) -> impl DoubleEndedIterator<Item = &Record> {
        self.log.between(mains)
    }

    /// See [`crate::View::last_changes`].
    pub(crate) fn last_changes(&self) -> usize {
        self.log.last_changes()
    }

    /// See [`watch::History::events_in_whole_revisions`](crate::watch::History).
    pub(crate) fn count_events(&self, from: i64, events: usize) -> usize {
        self.log.count_in_whole_revisions(from, events)
    }

    /// Changes one key. `change` receives the current version, if the key exists, and returns the
    /// new one.
    fn change(&mut self, key: &[u8], change: impl FnOnce(Option<&Record>) -> Record) -> Change {
        let mut changed = None;
        self.keys.push(key, |history| {
            let before = history.filter(|it| it.is_live()).map(History::newest);
            probe!(KeyPutAgain if history.is_some() && before.is_none());
            let record = change(before);
            let prev = history.and_then(|history| history.live_at(record.at().main - 1));
            self.size.add(&record);
            self.quotas.add(&record);
            changed = Some(Change {
                record: record.clone(),
                before: before.cloned(),
                prev: prev.cloned(),
            });
            record
        });
        changed.expect("the tree has asked for the version")
    }

    /// Adds a key from a checkpoint, which must be greater than all others.
    pub(crate) fn restore_key(&mut self, history: History) {
        for version in history.from(0) {
            self.size.add(version);
        }
        self.quotas.add_history(&history);
        self.keys.append(history);
    }

    /// Rebuilds the event log of a restored store from all changes since the compact revision,
    /// inclusive, with their revisions. Returns `false` if the changes have gaps or do not end at
    /// the store's revision, which means that the checkpoint is invalid.
    ///
    /// Only those of the compact revision may be incomplete, if they were imported: etcd removes some
    /// of them. The log then begins after them.
    #[must_use]
    pub(crate) fn restore_log(&mut self, mut changes: Vec<(Revision, Record)>) -> bool {
        changes.sort_unstable_by_key(|(at, _)| *at);
        let later = changes.partition_point(|(at, _)| at.main <= self.compact_revision);
        let at_compact = &changes[..later];
        let subs = at_compact.iter().map(|(at, _)| at.sub);
        let is_complete = !at_compact.is_empty() && subs.eq(0..at_compact.len() as u32);
        if !is_complete {
            if at_compact.iter().any(|(_, change)| change.is_tombstone()) {
                return false;
            }
            self.log = EventLog::new(FIRST_CHANGE.max(self.compact_revision + 1));
        }
        let mut logged = changes
            .into_iter()
            .skip(if is_complete { 0 } else { later });
        let has_no_gaps = logged.all(|(at, change)| self.log.push(at, change));
        has_no_gaps && self.log.end() == (self.revision + 1).max(FIRST_CHANGE)
    }
}
