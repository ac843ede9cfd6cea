//! A hash of all applied entries and their outcomes, which members compare at equal log indexes.
//!
//! It begins with the entry that sets [`Version::RUNNING_HASH`](quorate_core::Version::RUNNING_HASH), or
//! with the first state of a cluster, and checkpoints keep it. It is a CRC, so two hashes that differ once
//! differ at all later indexes. What goes into it is part of the format: see `server/data/storage/FORMAT.md`.

use std::{
    borrow::Borrow,
    collections::VecDeque,
    sync::{Mutex, MutexGuard},
};

use crc32c::{crc32c, crc32c_append};
use quorate_core::{
    Applied, LeaseChange,
    kv::{Event, LeaseId},
};
use quorate_ids::{Index, Term};
use quorate_runtime::metrics::Counter;
use tokio::sync::Notify;

/// Number of recent log indexes whose hashes are kept: those of about two seconds at the highest rate.
const KEPT_MAX: usize = 1 << 16;

/// The running hash of a member after the entry with this index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashMark {
    /// The log index.
    pub index: Index,
    /// The hash.
    pub hash: u32,
}

/// The running hash of this member.
#[derive(Default)]
pub struct RunningHash {
    inner: Mutex<Inner>,
    /// Number of times that another member had another hash.
    pub mismatches: Counter,
    mismatched: Notify,
}

#[derive(Default)]
struct Inner {
    /// The hashes up to `last_index`. Empty until the cluster has the version.
    recent: VecDeque<u32>,
    last_index: Index,
    /// A mark of another member that this one has not reached yet.
    awaited: Option<HashMark>,
    /// The own mark where another member last had a different one.
    disputed: Option<HashMark>,
}

impl Inner {
    fn at(&self, index: Index) -> Option<HashMark> {
        let back = usize::try_from(self.last_index.get().checked_sub(index.get())?).ok()?;
        let hash = *self.recent.iter().nth_back(back)?;
        Some(HashMark { index, hash })
    }
}

impl RunningHash {
    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of this lock panics")
    }

    /// Continues with the hash of a checkpoint that ends at `index`, if it has one.
    pub fn restart(&self, index: Index, hash: Option<u32>) {
        *self.inner() = Inner {
            recent: hash.into_iter().collect(),
            last_index: index,
            ..Inner::default()
        };
    }

    /// Adds an entry. `digests` are those of its content and of its outcome; 0 for an entry of Raft itself.
    pub(super) fn add(&self, index: Index, term: Term, digests: [u32; 2]) {
        let mut inner = self.inner();
        let before = inner.recent.back().copied().unwrap_or(0);
        let [content, outcome] = digests.map(u64::from);
        if inner.recent.len() == KEPT_MAX {
            inner.recent.pop_front();
        }
        inner
            .recent
            .push_back(fold(before, [index.get(), term.get(), content, outcome]));
        inner.last_index = index;
        if let Some(other) = inner.awaited.take_if(|it| it.index <= index) {
            self.compare_with(&mut inner, other);
        }
    }

    /// The newest mark.
    pub fn latest(&self) -> Option<HashMark> {
        let inner = self.inner();
        inner.at(inner.last_index)
    }

    /// Returns the mark at this index, if it is a recent one.
    pub fn at(&self, index: Index) -> Option<HashMark> {
        self.inner().at(index)
    }

    /// Compares the mark of another member, now or when this one has reached its index.
    pub fn compare(&self, other: HashMark) {
        let mut inner = self.inner();
        if other.index <= inner.last_index {
            self.compare_with(&mut inner, other);
        } else if inner.awaited.is_none_or(|it| it.index > other.index) {
            inner.awaited = Some(other);
        }
    }

    fn compare_with(&self, inner: &mut Inner, other: HashMark) {
        if let Some(own) = inner.at(other.index).filter(|own| *own != other) {
            inner.disputed = Some(own);
            self.mismatches.increment();
            self.mismatched.notify_one();
        }
    }

    /// Waits until another member has had a different mark, and returns the own one. Only one task may wait.
    pub async fn disputed(&self) -> HashMark {
        loop {
            if let Some(own) = self.inner().disputed.take() {
                return own;
            }
            self.mismatched.notified().await;
        }
    }
}

/// Returns the digest of what an entry has changed. It does not depend on where a value is stored, or on how
/// far a compaction has come.
pub(super) fn outcome_digest(applied: &Applied, events: impl Iterator<Item: Borrow<Event>>) -> u32 {
    let (revision, is_ok) = (applied.revision.cast_unsigned(), applied.result.is_ok());
    let digest = fold(0, [revision, applied.time_ms, is_ok.into()]);
    let digest = events.fold(digest, |digest, event| fold_event(digest, event.borrow()));
    applied.lease_changes.iter().fold(digest, fold_lease_change)
}

fn fold_event(digest: u32, event: &Event) -> u32 {
    let digest = crc32c_append(digest, event.key());
    let Event::Put { kv, .. } = event else {
        return fold(digest, [0]);
    };
    let value = kv
        .reference()
        .map_or_else(|| crc32c(&kv.value), |it| it.checksum);
    let lease = kv.lease.map_or(0, LeaseId::get);
    let [version, created, lease] = [kv.version, kv.create_revision, lease].map(i64::cast_unsigned);
    fold(digest, [version, created, lease, value.into()])
}

fn fold_lease_change(digest: u32, change: &LeaseChange) -> u32 {
    let (id, kind, number) = match *change {
        LeaseChange::Granted { id, ttl_s, .. } => (id, 1, ttl_s.cast_unsigned()),
        LeaseChange::Renewed { id, renewed_at_ms } => (id, 2, renewed_at_ms),
        LeaseChange::Ended { id } => (id, 3, 0),
    };
    fold(digest, [kind, id.get().cast_unsigned(), number])
}

fn fold<const N: usize>(digest: u32, numbers: [u64; N]) -> u32 {
    crc32c_append(digest, numbers.map(u64::to_le_bytes).as_flattened())
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use futures_util::FutureExt as _;
    use quorate_core::{Command, Entry, StateMachine, Valid, auth::Author, request::PutRequest};

    use super::*;

    fn with_outcomes(outcomes: &[u32]) -> RunningHash {
        let hash = RunningHash::default();
        for (index, outcome) in (1..).zip(outcomes) {
            hash.add(Index(index), Term(1), [7, *outcome]);
        }
        hash
    }

    #[test]
    fn a_difference_is_found_at_any_later_index_by_the_member_that_is_ahead_or_behind() {
        let (ahead, behind) = (with_outcomes(&[1, 2, 3, 4]), with_outcomes(&[1, 9, 3]));
        ahead.compare(behind.at(Index(1)).unwrap());
        behind.compare(ahead.latest().unwrap());
        assert_eq!(ahead.disputed().now_or_never(), None);
        assert_eq!(behind.disputed().now_or_never(), None);
        ahead.compare(behind.latest().unwrap());
        assert_eq!(ahead.disputed().now_or_never(), ahead.at(Index(3)));
        behind.add(Index(4), Term(1), [7, 4]);
        assert_eq!(behind.disputed().now_or_never(), behind.at(Index(4)));
    }

    #[test]
    fn a_checkpoint_continues_the_hash() {
        let (whole, restored) = (with_outcomes(&[1, 2, 3]), RunningHash::default());
        restored.restart(Index(2), whole.at(Index(2)).map(|it| it.hash));
        restored.add(Index(3), Term(1), [7, 3]);
        assert_eq!(
            (restored.latest(), restored.at(Index(1))),
            (whole.latest(), None)
        );
    }

    #[test]
    fn members_of_all_releases_compute_the_same_hash() {
        let id = LeaseId::new(9).unwrap();
        let put = PutRequest {
            lease: Some(id),
            ..PutRequest::new("k", "v")
        };
        let put = Command::Put(Valid::<PutRequest>::check(put).unwrap());
        let (grant, revoke) = (
            Command::LeaseGrant { id, ttl_s: 5 },
            Command::LeaseRevoke { id },
        );
        let (mut machine, hash) = (StateMachine::new(), RunningHash::default());
        for (index, command) in (1..).zip([grant, put.clone(), revoke, put]) {
            let applied = machine.apply(Entry {
                index,
                term: 2,
                time_ms: 10 * index,
                author: Author::Member,
                command,
            });
            hash.add(
                Index(index),
                Term(2),
                [7, outcome_digest(&applied, applied.events.iter())],
            );
        }
        assert_eq!(hash.latest().unwrap().hash, 0x0054_019c);
    }

    #[test]
    fn only_recent_hashes_are_kept() {
        let hash = with_outcomes(&vec![1; KEPT_MAX + 1]);
        assert!(hash.at(Index(1)).is_none() && hash.at(Index(2)).is_some());
    }
}
