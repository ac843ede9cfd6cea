//! The multi-version key space: a copy-on-write map from keys to their histories, and a log of all
//! changes. Both share the same records.
//!
//! Cloning a [`Store`] is O(1), and the clone never changes. Compacted versions are removed later
//! in bounded steps ([`compact`]). To make this invisible, readers use only the *logical* content:
//! see [`history::History::logical_start`].

mod compact;
mod compaction_hashes;
mod hash;
mod history;
mod key;
mod log;
mod range;
pub(crate) mod record;
mod validate;
pub(crate) mod write;

use std::{ops::Bound, sync::Arc};

use imbl::OrdMap;

use self::{
    compaction_hashes::CompactionHashes,
    history::{History, Versions, entry},
    key::{Key, KeyRef},
    log::EventLog,
    record::Record,
};
use crate::{
    error::Error,
    kv::{Event, KeyRange},
    probe,
};

pub(crate) use self::log::FIRST_CHANGE;

/// The compact revision before the first compaction (corner case 72).
pub(crate) const NEVER_COMPACTED: i64 = -1;

/// Estimated memory overhead of a stored version in bytes, measured with many small keys.
const VERSION_OVERHEAD_BYTES: usize = 128;

/// The key space at one revision, with its history since the compact revision.
#[derive(Clone, Debug)]
pub(crate) struct Store {
    keys: OrdMap<Key, Versions>,
    log: EventLog,
    revision: i64,
    compact_revision: i64,
    /// Number of keys that exist at the current revision.
    live_keys: usize,
    size_bytes: u64,
    /// Position in the log from which physical compaction continues; `None` if there is nothing to
    /// remove.
    sweep: Option<usize>,
    pub(crate) compaction_hashes: CompactionHashes,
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
            keys: OrdMap::new(),
            log: EventLog::new(FIRST_CHANGE.max(compact_revision)),
            revision,
            compact_revision,
            live_keys: 0,
            size_bytes: 0,
            sweep: None,
            compaction_hashes: CompactionHashes::default(),
        }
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
        self.live_keys
    }

    /// Estimated size of all stored versions in bytes. Shrinks only when compacted versions are
    /// removed, so it differs between members.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.size_bytes
    }

    /// Whether the key exists at the current revision.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.history(key)
            .is_some_and(|history| !history.newest().is_tombstone())
    }

    fn history(&self, key: &[u8]) -> Option<History<'_>> {
        self.keys.get_key_value(&KeyRef::new(key)).map(History::new)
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
    fn histories(
        &self,
        range: &KeyRange,
    ) -> impl DoubleEndedIterator<Item = History<'_>> + use<'_> {
        let at = |key| Bound::Included(KeyRef::new(key));
        // A single key needs one descent of the tree, a range one for each end.
        let (alone, bounds) = match range {
            KeyRange::Key(key) => (self.history(key), None),
            KeyRange::From(start) => (None, Some((at(start), Bound::Unbounded))),
            KeyRange::Range { start, end } if start < end => {
                (None, Some((at(start), Bound::Excluded(KeyRef::new(end)))))
            }
            // The range ends before it starts, so it is empty.
            KeyRange::Range { .. } => (None, None),
        };
        let several = bounds.map(|bounds| self.keys.range(bounds).map(History::new));
        alone.into_iter().chain(several.into_iter().flatten())
    }

    /// Iterates over the logical content in key order, starting at `from`: each key with its
    /// versions, oldest first.
    pub(crate) fn contents(
        &self,
        from: Bound<&[u8]>,
    ) -> impl Iterator<Item = (&[u8], impl Iterator<Item = &Record>)> {
        let from = from.map(KeyRef::new);
        let histories = self.keys.range((from, Bound::Unbounded)).map(History::new);
        histories.filter_map(|history| {
            let start = history.logical_start(self.compact_revision);
            let versions = (start..history.len()).map(move |position| history.get(position));
            (start < history.len()).then_some((history.key.bytes(), versions))
        })
    }

    /// Iterates over all changes since revision `from`, inclusive, oldest first, with one item for
    /// each revision.
    ///
    /// The events of the compact revision are still available, including deletes (corner case 70).
    /// The previous key-value pair is missing if it is compacted.
    ///
    /// # Errors
    ///
    /// [`Error::Compacted`] if `from` is below the compact revision.
    pub(crate) fn events(
        &self,
        from: i64,
    ) -> Result<impl Iterator<Item = (i64, Arc<[Event]>)> + use<'_>, Error> {
        if from < self.compact_revision {
            return Err(Error::Compacted);
        }
        let first = from.max(self.log.first()).max(self.compact_revision);
        let mut changes = self.log.from(first).peekable();
        Ok(std::iter::from_fn(move || {
            let main = changes.peek()?.at().main;
            let mut events = Vec::new();
            while let Some(record) = changes.next_if(|record| record.at().main == main) {
                events.push(self.event(record));
            }
            Some((main, events.into()))
        }))
    }

    /// Iterates over the versions after a revision, which must not be below the compact revision.
    pub(crate) fn changes_after(&self, revision: i64) -> impl Iterator<Item = &Record> {
        self.log.from(revision + 1)
    }

    /// See [`watch::History::events_in_whole_revisions`](crate::watch::History).
    pub(crate) fn count_events(&self, from: i64, events: usize) -> usize {
        self.log.count_in_whole_revisions(from, events)
    }

    /// Converts a logged change to an event.
    fn event(&self, record: &Record) -> Event {
        let main = record.at().main;
        Event::of(record, || {
            let readable = main > self.compact_revision;
            let history = self.history(record.key()).filter(|_| readable)?;
            history.at(main - 1)?.key_value()
        })
    }

    /// Changes one key. `change` receives the current version, if the key exists, and returns the
    /// new one. Needs one descent of the tree for an existing key and two for a new one.
    fn change(&mut self, key: &[u8], change: impl FnOnce(Option<&Record>) -> Record) -> Change {
        let change = match self.keys.get_key_value_mut(&KeyRef::new(key)) {
            None => {
                let record = change(None);
                self.insert(vec![record.clone()]);
                Change {
                    record,
                    before: None,
                    prev: None,
                }
            }
            Some((key, versions)) => {
                let history = History::new((key, versions));
                let exists = |record: &&Record| !record.is_tombstone();
                let before = Some(history.newest()).filter(exists).cloned();
                probe!(KeyPutAgain if before.is_none());
                let record = change(before.as_ref());
                let prev = history.at(record.at().main - 1).filter(exists).cloned();
                versions.push(key, record.clone());
                Change {
                    record,
                    before,
                    prev,
                }
            }
        };
        self.size_bytes += version_bytes(&change.record);
        self.live_keys += usize::from(!change.record.is_tombstone());
        self.live_keys -= usize::from(change.before.is_some());
        change
    }

    /// Stores all versions of a new key, at least one, oldest first.
    fn insert(&mut self, versions: Vec<Record>) {
        let (key, versions) = entry(versions);
        self.keys.insert(key, versions);
    }

    /// Adds a key from a checkpoint with all of its versions, oldest first.
    pub(crate) fn restore_key(&mut self, versions: Vec<Record>) {
        self.size_bytes += versions.iter().map(version_bytes).sum::<u64>();
        let newest = versions.last();
        self.live_keys += usize::from(newest.is_some_and(|record| !record.is_tombstone()));
        self.insert(versions);
    }

    /// Rebuilds the event log of a restored store from all changes since the compact revision,
    /// inclusive, in order of revisions. Returns `false` if the changes have gaps or do not end at
    /// the store's revision, which means that the checkpoint is invalid.
    ///
    /// Only those of the compact revision may be incomplete, if they were imported: etcd removes some
    /// of them. The log then begins after them.
    #[must_use]
    pub(crate) fn restore_log(&mut self, changes: &[Record]) -> bool {
        let (at_compact, later) = changes
            .split_at(changes.partition_point(|change| change.at().main <= self.compact_revision));
        let subs = at_compact.iter().map(|change| change.at().sub);
        let is_complete = !at_compact.is_empty() && subs.eq(0..at_compact.len() as u32);
        let logged = if is_complete { changes } else { later };
        if !is_complete {
            if at_compact.iter().any(Record::is_tombstone) {
                return false;
            }
            self.log = EventLog::new(FIRST_CHANGE.max(self.compact_revision + 1));
        }
        let has_no_gaps = logged.iter().all(|change| self.log.push(change.clone()));
        has_no_gaps && self.log.end() == (self.revision + 1).max(FIRST_CHANGE)
    }
}

fn version_bytes(record: &Record) -> u64 {
    (record.as_ref().len() + VERSION_OVERHEAD_BYTES) as u64
}
