//! Relates operations to log entries, and leases to the keys they had at these entries.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::kv::{Event, LeaseId};

use crate::history::{History, LeaseChange, Operation, Request, What};

/// The parts of the log that permission checks need.
#[derive(Default)]
pub(super) struct Log {
    /// The log index at which each revision was created.
    index_of: BTreeMap<i64, u64>,
    /// The log index at which each lease ended, with the deleted keys.
    ends: BTreeMap<i64, (u64, Vec<Bytes>)>,
    /// For puts with a lease, by revision: the other keys of the lease at that time.
    attached: BTreeMap<i64, Vec<Bytes>>,
}

impl Log {
    pub(super) fn of(history: &History, operations: &[Operation<'_>]) -> Self {
        let mut wanted: BTreeMap<i64, LeaseId> = BTreeMap::new();
        for operation in operations {
            if let (Request::Put(put), Some((_, response))) =
                (operation.request, operation.acknowledged())
                && let Some(lease) = put.lease
            {
                wanted.insert(response.revision, lease);
            }
        }
        let mut entries: BTreeMap<u64, (i64, &[Event], &[LeaseChange])> = BTreeMap::new();
        for entry in history.records() {
            if let What::Committed {
                index,
                revision,
                events,
                leases,
                ..
            } = &entry.what
            {
                entries.entry(*index).or_insert((*revision, events, leases));
            }
        }
        let mut log = Self::default();
        let mut lease_of: BTreeMap<&Bytes, LeaseId> = BTreeMap::new();
        for (index, (revision, events, leases)) in entries {
            if let Some(lease) = wanted.get(&revision).filter(|_| !events.is_empty()) {
                let has = lease_of.iter().filter(|(_, of)| *of == lease);
                let has = has.map(|(key, _)| Bytes::clone(key)).collect();
                log.attached.insert(revision, has);
            }
            log.note(index, revision, events, leases);
            for event in events {
                match event {
                    Event::Put { kv, .. } if kv.lease.is_some() => {
                        lease_of.extend(kv.lease.map(|lease| (&kv.key, lease)));
                    }
                    event => _ = lease_of.remove(event.key()),
                }
            }
        }
        log
    }

    fn note(&mut self, index: u64, revision: i64, events: &[Event], leases: &[LeaseChange]) {
        if !events.is_empty() {
            self.index_of.insert(revision, index);
        }
        for change in leases {
            if let LeaseChange::Ended { lease } = change {
                let keys = events.iter().map(|event| event.key().clone()).collect();
                self.ends.insert(*lease, (index, keys));
            }
        }
    }

    /// The log index at which a revision was created.
    pub(super) fn index_of(&self, revision: i64) -> Option<u64> {
        self.index_of.get(&revision).copied()
    }

    /// The log index of a successful write that changed keys.
    pub(super) fn entry_of(&self, operation: &Operation<'_>) -> Option<u64> {
        let (_, response) = operation.acknowledged().filter(|_| operation.wrote())?;
        self.index_of(response.revision)
    }

    /// The log index at which a lease ended, with the deleted keys.
    pub(super) fn end_of(&self, lease: i64) -> Option<(u64, &[Bytes])> {
        self.ends
            .get(&lease)
            .map(|(index, keys)| (*index, &keys[..]))
    }

    /// The keys that were attached to the lease of a put before that put created `revision`.
    pub(super) fn attached(&self, revision: i64) -> &[Bytes] {
        self.attached.get(&revision).map_or(&[], Vec::as_slice)
    }
}
