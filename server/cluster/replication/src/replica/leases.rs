//! The deadlines of leases, which only the leader keeps.

use std::{
    ops::Bound,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_core::{
    Applied, LeaseChange, Response, View,
    command::Renewal,
    kv::LeaseId,
    lease::{KeepAlive, LeaseKeeper},
};
use quorate_ids::Term;
use quorate_runtime::{
    Changes,
    clock::{self, Instant},
};

use super::ClusterClock;

/// Maximum number of polls of the keeper at each check for expired leases. Each poll examines a
/// limited number of leases; together they suffice for a million leases that are kept alive for ten
/// seconds each.
const EXPIRY_POLLS_MAX: usize = 20;

/// How often renewals are proposed that were acknowledged from memory.
const RENEWAL_BATCH_INTERVAL: Duration = Duration::from_millis(500);

/// Maximum time between two timestamps in the log while there are leases, in milliseconds. Time
/// that is missing in the log extends the leases when the leader changes.
const STAMP_INTERVAL_MS: u64 = 1_000;

/// Lease state of the leader. A follower also records the leases of applied entries, but clears
/// them at its next check.
pub struct LeaderLeases {
    inner: Mutex<Inner>,
    /// Read and stopped only while `inner` is locked, so that the time of a keeper never decreases.
    clock: Arc<ClusterClock>,
    replicated: Changes,
}

#[derive(Default)]
struct Inner {
    keeper: Option<TermKeeper>,
    last_batch: Option<Instant>,
}

/// The keeper of one term.
struct TermKeeper {
    term: Term,
    keeper: LeaseKeeper,
    /// Where the leases begin that are not taken over from the state yet. While there are any, the
    /// keeper is incomplete, and this member may be a follower.
    missing: Option<Bound<LeaseId>>,
}

/// Remaining time of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeaseTimes {
    /// Remaining whole seconds; 0 in the last second.
    pub ttl_s: i64,
    /// Granted time to live, seconds.
    pub granted_ttl_s: i64,
}

/// Answer to a keep-alive or a query of the remaining time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseAnswer {
    /// The lease exists.
    Alive(LeaseTimes),
    /// The lease does not exist, or has expired.
    Gone,
    /// This member cannot answer now, for example because it is not the leader.
    Unavailable,
    /// The last replicated renewal is so old that a newer one must be replicated before the lease
    /// is extended. Otherwise the next leader would let the lease expire too early.
    Replicate,
}

impl LeaderLeases {
    pub(super) fn new(clock: Arc<ClusterClock>) -> Self {
        Self {
            inner: Mutex::default(),
            clock,
            replicated: Changes::default(),
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of this lock panics")
    }

    /// See [`Replica::validate`](super::Replica::validate).
    pub(super) fn validate(&self) {
        let inner = self.inner();
        let keeper = inner.keeper.as_ref();
        let holds = keeper.map_or(Ok(()), |held| held.keeper.invariant_lists());
        assert_eq!(holds, Ok(()), "invariants of the lease keeper");
    }

    /// Number of leases in the keeper, and of renewals that are not proposed yet.
    pub fn load(&self) -> (usize, usize) {
        let inner = self.inner();
        let keeper = inner.keeper.as_ref();
        keeper.map_or((0, 0), |held| held.keeper.load())
    }

    /// Updates the keeper after an entry of `term` was applied.
    pub(super) fn applied(&self, term: Term, applied: &Applied) {
        let is_batch = matches!(applied.result, Ok(Response::LeaseRenew));
        if applied.lease_changes.is_empty() && !is_batch {
            return;
        }
        let mut inner = self.inner();
        let now_ms = self.clock.now_ms(term);
        let keeper = &mut inner.held_in(term).keeper;
        for change in &applied.lease_changes {
            keeper.apply(change, now_ms);
        }
        if is_batch {
            keeper.renewals_applied(applied.time_ms);
        }
        drop(inner);
        let is_end = |change: &LeaseChange| matches!(change, LeaseChange::Ended { .. });
        if is_batch || applied.lease_changes.iter().any(is_end) {
            self.replicated.announce();
        }
    }

    /// Returns a future that completes when renewals or the end of a lease are applied after this
    /// call.
    pub fn replicated(&self) -> impl Future<Output = ()> {
        self.replicated.next()
    }

    /// Queues renewals again because their proposal was refused.
    pub fn renewals_failed(&self, term: Term, batch: &[Renewal]) {
        if let Some(keeper) = self.inner().keeper_in(term) {
            keeper.renewals_failed(batch);
        }
    }

    /// Schedules expiries again because their proposal was refused.
    pub fn expiries_failed(&self, term: Term, ids: &[LeaseId]) {
        let mut inner = self.inner();
        let now_ms = self.clock.now_ms(term);
        if let Some(keeper) = inner.keeper_in(term) {
            keeper.expiries_failed(ids, now_ms);
        }
    }

    /// Clears everything, because this member does not lead, or its state was replaced.
    pub fn forget(&self) {
        let mut inner = self.inner();
        *inner = Inner::default();
        self.clock.stop();
    }

    /// Takes over up to `most` more leases of the state for `term`. Returns whether all are taken over.
    pub fn take_over(
        &self,
        term: Term,
        most: usize,
        newest: impl FnOnce() -> Option<View>,
    ) -> bool {
        let mut inner = self.inner();
        let held = inner.held_in(term);
        let Some(from) = held.missing else {
            return true;
        };
        // Under the lock, so that the keeper learns of the end of each lease in this view.
        let (now_ms, Some(view)) = (self.clock.now_ms(term), newest()) else {
            return false;
        };
        let (mut leases, are_settled) = (view.leases_from(from), view.lease_renewals_flushed());
        held.keeper
            .take_over(leases.by_ref().take(most), are_settled, now_ms);
        held.missing = leases.next().map(|(id, ..)| Bound::Included(id));
        held.missing.is_none()
    }

    /// Renews a lease in the keeper. The client may be answered only after a majority has
    /// confirmed, later than this call, that this member still leads in `term`.
    pub fn keep_alive(&self, term: Term, id: LeaseId) -> LeaseAnswer {
        let mut inner = self.inner();
        let now_ms = self.clock.now_ms(term);
        let Some(keeper) = inner.keeper_in(term) else {
            return LeaseAnswer::Unavailable;
        };
        match keeper.keep_alive(id, now_ms) {
            KeepAlive::Renewed { ttl_s } => LeaseAnswer::Alive(LeaseTimes {
                ttl_s,
                granted_ttl_s: ttl_s,
            }),
            KeepAlive::NotFound => LeaseAnswer::Gone,
            KeepAlive::Replicate => LeaseAnswer::Replicate,
            KeepAlive::Closed => LeaseAnswer::Unavailable,
        }
    }

    pub fn time_to_live(&self, term: Term, id: LeaseId) -> LeaseAnswer {
        let mut inner = self.inner();
        let now_ms = self.clock.now_ms(term);
        let Some(keeper) = inner.keeper_in(term) else {
            return LeaseAnswer::Unavailable;
        };
        match keeper.time_to_live(id, now_ms) {
            Some(left) => LeaseAnswer::Alive(LeaseTimes {
                // A part of the time has always passed, even if it is less than a millisecond.
                ttl_s: i64::try_from(left.ttl_ms.saturating_sub(1) / 1000).unwrap_or(i64::MAX),
                granted_ttl_s: left.granted_ttl_s,
            }),
            None => LeaseAnswer::Gone,
        }
    }

    /// Returns up to `most` leases whose expiry is to be proposed now.
    pub fn expired(&self, term: Term, most: usize) -> Vec<LeaseId> {
        // A poll that finds no lease may not have examined all of them. The lock is released
        // between polls.
        for _ in 0..EXPIRY_POLLS_MAX {
            let mut inner = self.inner();
            let now_ms = self.clock.now_ms(term);
            let Some(keeper) = inner.keeper_in(term) else {
                break;
            };
            let ids = keeper.poll_expired(now_ms, most);
            let next_ms = keeper.next_deadline_ms();
            if !ids.is_empty() || next_ms.is_none_or(|next_ms| next_ms > now_ms) {
                return ids;
            }
        }
        Vec::new()
    }

    /// Returns the next batch of renewals to propose, if there are any.
    pub fn renewals(&self, term: Term, most: usize) -> Option<Vec<Renewal>> {
        let batch = self.inner().keeper_in(term)?.poll_renewals(most);
        (!batch.is_empty()).then_some(batch)
    }

    /// Whether the regular batch of renewals is due. If so, this restarts the interval.
    pub fn batch_due(&self) -> bool {
        let mut inner = self.inner();
        let due = inner
            .last_batch
            .is_none_or(|last| last.elapsed() >= RENEWAL_BATCH_INTERVAL);
        if due {
            inner.last_batch = Some(clock::now());
        }
        due
    }

    /// Whether there are leases, and no entry has had a timestamp for [`STAMP_INTERVAL_MS`].
    pub fn stamp_due(&self, term: Term) -> bool {
        let mut inner = self.inner();
        let silent_ms = self.clock.unstamped_ms(term);
        let keeper = inner.keeper_in(term);
        keeper.is_some_and(|keeper| keeper.load().0 > 0) && silent_ms >= STAMP_INTERVAL_MS
    }

    /// Stops acknowledging keep-alives, and returns up to `most` renewals that the next leader
    /// would lack. Call this again after they are applied, until there are none left. Returns
    /// `None` if this member has not taken over the leases.
    pub fn close(&self, term: Term, most: usize) -> Option<Vec<Renewal>> {
        let mut inner = self.inner();
        let now_ms = self.clock.now_ms(term);
        let keeper = inner.keeper_in(term)?;
        keeper.close(now_ms);
        Some(keeper.poll_unsettled(most))
    }
}

impl Inner {
    /// Returns the keeper if this member has taken over the leases in `term`.
    fn keeper_in(&mut self, term: Term) -> Option<&mut LeaseKeeper> {
        let held = self.keeper.as_mut()?;
        (held.term == term && held.missing.is_none()).then_some(&mut held.keeper)
    }

    /// Returns the keeper of `term`, and creates it if necessary.
    fn held_in(&mut self, term: Term) -> &mut TermKeeper {
        let held = self.keeper.take().filter(|held| held.term == term);
        let held = held.unwrap_or_else(|| TermKeeper {
            term,
            keeper: LeaseKeeper::default(),
            missing: Some(Bound::Unbounded),
        });
        self.keeper.insert(held)
    }
}
