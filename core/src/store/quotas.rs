//! The [quotas](crate::quota) of a store, and the sizes of their prefixes.

use std::{iter::successors, sync::Arc};

use bytes::Bytes;

use super::{Store, history::History, record::Record, size::version_bytes};
use crate::{
    command::Command,
    kv::KeyRange,
    limits::{QUOTA_PREFIX_BYTES_MAX, QUOTAS_MAX},
    probe,
    quota::{FullPrefix, Quota, QuotaChange, QuotaError, Usage},
};

/// Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(crate) struct Quotas {
    /// Ordered by prefix.
    entries: Arc<[Entry]>,
    /// One for each entry. They are apart, because a write copies them if a view is held.
    counts: Arc<Vec<Count>>,
}

#[derive(Debug)]
struct Entry {
    quota: Quota,
    /// The position of the longest other prefix with which this one begins.
    outer: Option<usize>,
}

#[derive(Clone, Debug)]
struct Count {
    bytes: u64,
    /// The versions of this key and of later ones are not included yet.
    next: Option<Bytes>,
}

impl Count {
    fn includes(&self, key: &[u8]) -> bool {
        self.next.as_ref().is_none_or(|next| key < &next[..])
    }
}

/// Returns the positions of the quotas that apply to a key, longest prefix first. The search begins at the
/// last entry that does not sort after the key. Following `outer` from there reaches all of them.
fn covering<'a>(entries: &'a [Entry], key: &'a [u8]) -> impl Iterator<Item = usize> + 'a {
    let last = entries.partition_point(|it| &it.quota.prefix[..] <= key);
    successors(last.checked_sub(1), |at| entries[*at].outer)
        .filter(move |at| key.starts_with(&entries[*at].quota.prefix))
}

/// Returns the position of the first version that counts if a history begins at `start`. A deletion counts only as
/// long as the version that it has ended: a compaction at its revision keeps it, but must make room.
fn first_counted(history: &History, start: usize) -> usize {
    let is_deletion = history.from(start).next().is_some_and(Record::is_tombstone);
    start + usize::from(is_deletion)
}

fn counted(history: &History) -> impl Iterator<Item = &Record> {
    history.from(first_counted(history, 0))
}

impl Quotas {
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&Quota, Usage)> {
        let usage = |count: &Count| Usage {
            bytes: count.bytes,
            is_complete: count.next.is_none(),
        };
        let quotas = self.entries.iter().map(|it| &it.quota);
        quotas.zip(self.counts.iter().map(usage))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    pub(crate) fn apply(&mut self, change: &QuotaChange) -> Result<(), QuotaError> {
        match change {
            &QuotaChange::Set {
                ref prefix,
                limit_bytes,
            } => {
                let before = self.find(prefix).ok().map(|at| &self.entries[at].quota);
                let quota = Quota {
                    // It must not keep the buffer of the entry alive.
                    prefix: Bytes::copy_from_slice(prefix),
                    limit_bytes,
                    is_full: before.is_some_and(|it| it.is_full && limit_bytes <= it.limit_bytes),
                };
                self.set(quota.clone(), Some(quota.prefix))?;
            }
            QuotaChange::Delete { prefix } => {
                let at = self.find(prefix).map_err(|_| QuotaError::NotFound)?;
                self.edit(|quotas| drop(quotas.remove(at)));
                Arc::make_mut(&mut self.counts).remove(at);
            }
            QuotaChange::Mark(mark) => {
                if let Ok(at) = self.find(&mark.prefix)
                    && self.entries[at].quota.limit_bytes == mark.limit_bytes
                {
                    probe!(PrefixHasRoom if !mark.is_full);
                    self.edit(|quotas| quotas[at].is_full = mark.is_full);
                }
            }
        }
        Ok(())
    }

    /// Adds a quota to a store without keys. Returns `false` if it is invalid, or not greater than all others.
    #[must_use]
    pub(crate) fn restore(&mut self, quota: Quota) -> bool {
        self.find(&quota.prefix) == Err(self.entries.len()) && self.set(quota, None).is_ok()
    }

    /// `next` is the first key to count if the quota is new.
    fn set(&mut self, quota: Quota, next: Option<Bytes>) -> Result<(), QuotaError> {
        if !(1..=QUOTA_PREFIX_BYTES_MAX).contains(&quota.prefix.len()) {
            return Err(QuotaError::InvalidPrefix);
        }
        if quota.limit_bytes == 0 {
            return Err(QuotaError::ZeroLimit);
        }
        match self.find(&quota.prefix) {
            Ok(at) => self.edit(|quotas| quotas[at] = quota),
            Err(_) if self.entries.len() >= QUOTAS_MAX => return Err(QuotaError::TooMany),
            Err(at) => {
                self.edit(|quotas| quotas.insert(at, quota));
                Arc::make_mut(&mut self.counts).insert(at, Count { bytes: 0, next });
            }
        }
        Ok(())
    }

    fn find(&self, prefix: &Bytes) -> Result<usize, usize> {
        (self.entries).binary_search_by(|it| it.quota.prefix.cmp(prefix))
    }

    fn edit(&mut self, edit: impl FnOnce(&mut Vec<Quota>)) {
        let mut quotas = self.entries.iter().map(|it| it.quota.clone()).collect();
        edit(&mut quotas);
        let mut entries = Vec::with_capacity(quotas.len());
        for quota in quotas {
            let outer = covering(&entries, &quota.prefix).next();
            entries.push(Entry { quota, outer });
        }
        self.entries = entries.into();
    }

    /// Checks a key that `command` is about to put.
    pub(crate) fn check(&self, command: &Command, key: &[u8]) -> Result<(), QuotaError> {
        let mut quotas = covering(&self.entries, key).map(|at| &self.entries[at].quota);
        let Some(full) = quotas.find(|it| it.is_full) else {
            return Ok(());
        };
        probe!(PrefixFull);
        let earlier = command.puts().into_iter().take_while(|it| it.key != key);
        Err(QuotaError::Full(FullPrefix {
            put: u32::try_from(earlier.count()).unwrap_or(u32::MAX),
            bytes: u32::try_from(full.prefix.len()).unwrap_or(u32::MAX),
        }))
    }

    pub(super) fn add(&mut self, record: &Record) {
        self.change(record, |sum, part| *sum += part);
    }

    pub(super) fn add_history(&mut self, history: &History) {
        counted(history).for_each(|it| self.add(it));
    }

    /// Called before the `count` oldest versions of a history are removed.
    pub(super) fn remove_oldest(&mut self, history: &History, count: usize) {
        if self.is_empty() {
            return;
        }
        let removed = first_counted(history, count) - first_counted(history, 0);
        for record in counted(history).take(removed) {
            self.change(record, |sum, part| *sum -= part);
        }
    }

    fn change(&mut self, record: &Record, change: impl Fn(&mut u64, u64)) {
        for at in covering(&self.entries, record.key()) {
            if self.counts[at].includes(record.key()) {
                let count = &mut Arc::make_mut(&mut self.counts)[at];
                change(&mut count.bytes, version_bytes(record));
            }
        }
    }
}

impl Store {
    /// See [`StateMachine::count_step`](crate::StateMachine::count_step).
    pub(crate) fn count_step(&mut self, versions_max: usize) -> bool {
        let mut counts = self.quotas.counts.iter().enumerate();
        let Some((at, from)) = counts.find_map(|(at, it)| Some((at, it.next.clone()?))) else {
            return false;
        };
        let prefix = &self.quotas.entries[at].quota.prefix;
        let histories = self.keys.range(&from, None);
        let (mut bytes, mut versions, mut next) = (0, 0, None);
        for history in histories.take_while(|it| it.newest().key().starts_with(prefix)) {
            if versions >= versions_max.max(1) {
                next = Some(Bytes::copy_from_slice(history.newest().key()));
                break;
            }
            bytes += counted(history).map(version_bytes).sum::<u64>();
            versions += history.len();
        }
        probe!(PrefixCountedInSteps if next.is_some());
        let counts = Arc::make_mut(&mut self.quotas.counts);
        counts[at].bytes += bytes;
        counts[at].next = next;
        counts.iter().any(|it| it.next.is_some())
    }

    /// Checks that each count has exactly the versions before its next key.
    pub(super) fn invariant_quotas(&self) {
        let Quotas { entries, counts } = &self.quotas;
        assert_eq!(entries.len(), counts.len());
        for (entry, count) in entries.iter().zip(counts.iter()) {
            let histories = self.histories(&KeyRange::with_prefix(&entry.quota.prefix));
            let included = histories.filter(|it| count.includes(it.newest().key()));
            let bytes: u64 = included.flat_map(counted).map(version_bytes).sum();
            assert_eq!(count.bytes, bytes, "{entry:?}");
        }
    }
}
