//! The changes of one command, which form one main revision.

use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdSet;

use super::{
    Change, Store,
    record::{Content, Generation, Record, Revision},
};
use crate::{
    kv::{Event, KeyValue, LeaseId},
    lease::table::LeaseTable,
    probe,
    request::{DeleteRangeRequest, PutRequest, RangeRequest},
    response::{DeleteRangeResponse, PutResponse},
    selection::DeferredRange,
    values::{NewValues, StoredValue},
};

/// Changes the store and the keys of leases together. All checks must have been made before,
/// because nothing can fail here. [`Self::finish`] must be called even if nothing was changed.
pub(crate) struct Write<'a> {
    store: &'a mut Store,
    leases: &'a mut LeaseTable,
    /// The main revision of the changes. The store advances to it only if there are any.
    main: i64,
    events: Vec<Event>,
    /// Deletions get no event when there are this many events.
    events_max: usize,
    /// Number of changes, with or without an event.
    changes: u32,
    new_values: NewValues,
}

impl<'a> Write<'a> {
    pub(crate) fn begin(
        store: &'a mut Store,
        leases: &'a mut LeaseTable,
        events_max: usize,
    ) -> Self {
        let main = store.revision + 1;
        Self {
            store,
            leases,
            main,
            events: Vec::new(),
            events_max: events_max.max(1),
            changes: 0,
            new_values: Vec::new(),
        }
    }

    /// The revision that operations see: the new one after the first change.
    pub(crate) fn revision(&self) -> i64 {
        if self.events.is_empty() {
            self.store.revision
        } else {
            self.main
        }
    }

    /// Completes the revision and returns its events, and the values that have to be stored.
    pub(crate) fn finish(self) -> (Arc<[Event]>, NewValues) {
        if self.events.is_empty() {
            return Default::default();
        }
        self.store.revision = self.main;
        (self.events.into(), self.new_values)
    }

    /// Reads a range, including the changes made so far unless an older revision is requested. The
    /// revision must have been checked. Reads a large range later, if at all.
    pub(crate) fn range(&self, request: &RangeRequest) -> DeferredRange {
        DeferredRange::of(self.store, request, self.revision())
    }

    /// Puts a key with `value`, which is the current one for `ignore_value`. The lease must exist
    /// and, with `ignore_lease`, the key as well.
    pub(crate) fn put(&mut self, request: &PutRequest, value: &Bytes) -> PutResponse {
        let threshold = self.store.threshold;
        let change = self.change(&request.key, |before, at| {
            let mut generation = Generation {
                create_revision: at.main,
                version: 1,
            };
            if let Some(last) = before.and_then(Record::generation) {
                generation.create_revision = last.create_revision;
                generation.version = last.version + 1;
            }
            let lease = match before.filter(|_| request.ignore_lease) {
                Some(before) => before.lease(),
                None => request.lease,
            };
            let content = Content::of(value, at, threshold);
            Record::put(at, generation, lease, &request.key, content)
        });
        if let Some(stored) = StoredValue::of(&change.record) {
            self.new_values.push((stored, value.clone()));
        }
        let prev_kv = change.before.filter(|_| request.prev_kv);
        PutResponse {
            revision: self.main,
            prev_kv: prev_kv.as_ref().and_then(Record::key_value),
        }
    }

    /// Deletes the keys of a range, in key order.
    pub(crate) fn delete_range(&mut self, request: &DeleteRangeRequest) -> DeleteRangeResponse {
        let live: Vec<Record> = self.store.live(&request.range).cloned().collect();
        for record in &live {
            self.delete(record.key());
        }
        let prev_kvs: Vec<KeyValue> = if request.prev_kv {
            live.iter().filter_map(Record::key_value).collect()
        } else {
            Vec::new()
        };
        DeleteRangeResponse {
            revision: self.revision(),
            deleted: live.len() as i64,
            prev_kvs,
        }
    }

    /// Removes leases and deletes their keys, in key order. Returns the IDs of those that existed.
    pub(crate) fn revoke(&mut self, ids: &[LeaseId]) -> Vec<LeaseId> {
        // Look up all leases first: the processor can then wait for many cache misses at once,
        // unlike in the loop below.
        let there = ids.iter().filter(|id| self.leases.contains(**id)).count();
        let mut ended = Vec::with_capacity(there);
        let mut sets = Vec::with_capacity(there);
        for &id in ids {
            if let Some(lease) = self.leases.remove(id) {
                ended.push(id);
                sets.push(lease.keys);
            }
        }
        let mut keys = Vec::with_capacity(sets.iter().map(OrdSet::len).sum());
        keys.extend(sets.iter().flatten());
        keys.sort_unstable();
        probe!(LeaseDeletesKeys if keys.len() > 1);
        for key in keys {
            self.delete(key);
        }
        ended
    }

    /// Deletes a key that exists.
    fn delete(&mut self, key: &[u8]) {
        let change = self.change(key, |_, at| Record::tombstone(at, key));
        assert!(change.before.is_some(), "only keys that exist are deleted");
    }

    /// Changes a key in the store and in the leases' sets of keys, and records the event.
    fn change(
        &mut self,
        key: &[u8],
        change: impl FnOnce(Option<&Record>, Revision) -> Record,
    ) -> Change {
        let at = Revision {
            main: self.main,
            sub: self.changes,
        };
        self.changes = (at.sub.checked_add(1)).expect("a command makes < 2^32 changes");
        let change = self.store.change(key, |before| change(before, at));
        let lease_before = change.before.as_ref().and_then(Record::lease);
        let lease = change.record.lease();
        probe!(KeyChangesLease if lease.is_some() && lease_before.is_some() && lease != lease_before);
        self.leases.move_key(key, lease_before, lease);
        let follows = self.store.log.push(at, change.record.clone());
        assert!(follows, "changes are logged in order");
        if self.events.len() < self.events_max || !change.record.is_tombstone() {
            let prev = || change.prev.as_ref().and_then(Record::key_value);
            self.events.push(Event::of(&change.record, prev));
        }
        change
    }
}

impl Event {
    /// Creates the event of a version. A put that created the key has no previous key-value pair,
    /// even if the same revision deleted the key first.
    pub(crate) fn of(record: &Record, prev: impl FnOnce() -> Option<KeyValue>) -> Self {
        match record.key_value() {
            Some(kv) if kv.version == 1 => Self::Put { kv, prev: None },
            Some(kv) => Self::Put { kv, prev: prev() },
            None => Self::Delete {
                key: record.shared_key(),
                mod_revision: record.at().main,
                prev: prev(),
            },
        }
    }
}
