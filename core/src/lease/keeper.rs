//! Lease handling on the leader: answers keep-alives from memory, and decides which renewals and
//! expiries to propose. The keeper has no clock of its own: `now_ms` is always the leader's cluster
//! time, which never decreases.
//!
//! # Guarantees
//!
//! **No lease is offered for expiry before its time to live has passed since its last acknowledged
//! keep-alive, no matter which leader acknowledged it.** Every lease that is not kept alive any
//! more is eventually offered.
//!
//! With a single leader this is simple: a keep-alive at `t` moves the deadline to `t + ttl` or
//! later, and only leases past their deadline are offered. A change of leader adds two problems:
//! keep-alives are acknowledged before they are replicated, and each member has its own clock,
//! which may stop while a virtual machine is suspended.
//!
//! # Renewals unknown to the next leader
//!
//! The next leader has only the last *replicated* renewal, `r`. The last acknowledged one, `a`, may
//! be much newer. Both leaders use the same bound, [`slack_ms`]:
//!
//! * A leader acknowledges a keep-alive at `a` only if `a <= r + slack`, where `r` is a renewal
//!   that it has *applied*. Later keep-alives must wait until a newer renewal is applied
//!   ([`KeepAlive::Replicate`]). Applied renewals are committed, so every later leader has them.
//! * A new leader sets the deadline to `r + ttl + slack`, which is at least `a + ttl`.
//!
//! The slack is not needed if no renewal can be missing:
//!
//! * A lease granted in the leader's own term was not renewed by any other leader.
//! * A leader that transfers leadership or stops calls [`LeaseKeeper::close`], after which it
//!   acknowledges no keep-alives. It replicates the renewals that the next leader lacks
//!   ([`LeaseKeeper::poll_unsettled`]) and then
//!   [`Command::LeaseRenewalsFlushed`](crate::Command::LeaseRenewalsFlushed). If the leases are settled, the next
//!   leader adds no slack. It acknowledges no keep-alive from memory until it has applied a batch
//!   of renewals of its own, because that batch ends the settled state. The old leader does the
//!   same if no other member takes over.
//!
//! # Clocks
//!
//! Between [`LeaseKeeper::keep_alive`] and the answer to the client, the caller must confirm with a
//! majority that it is still the leader. Assume the keeper is called at real time `x` and cluster
//! time `a`. Every later leader is elected after `x`, and its cluster time starts at the last stamp
//! in its log. That stamp was made either before `x`, and is at most `a`, or after `x`, by a clock
//! that showed at most `a` at `x`. So when cluster time reaches `a + ttl` on any leader, at least
//! `ttl` has passed since `x`. Stopped clocks and time without a leader only delay the expiry. This
//! requires no bound on how long a member is suspended, only clocks that do not run fast.
//!
//! # Delay of expiry
//!
//! Leases always expire [`LEASE_GRACE_MS`] late, because clients count from the answer to their
//! request. After a leader has crashed, the slack is added. Each change of leader also adds the
//! time between the last stamp in the log and the start of the new leader's clock; therefore the
//! caller logs a stamp every second while there are leases.
//!
//! # Usage
//!
//! * Call [`LeaseKeeper::apply`] with every change in the leader's own term, and
//!   [`LeaseKeeper::take_over`] with the lease table of a state that has applied an entry of that
//!   term. Drop the keeper when leadership ends.
//! * Propose [`LeaseKeeper::poll_renewals`] every few hundred milliseconds, and immediately after a
//!   [`KeepAlive::Replicate`]. Report failures, and call [`LeaseKeeper::renewals_applied`] when a
//!   batch is applied.
//! * Propose [`LeaseKeeper::poll_expired`] in this leader's term, and report failures.

mod by_id;
mod lease;

use std::collections::{BTreeSet, VecDeque};

use self::{
    by_id::ById,
    lease::{Lease, ms, slack_ms},
};
use super::LeaseChange;
use crate::{
    command::Renewal,
    kv::LeaseId,
    limits::{LEASE_GRACE_MS, LEASE_HAND_OVER_MAX_MS, LEASE_POLL_SCAN_MAX},
    probe,
};

/// Leases ordered by a time.
type ByTime = BTreeSet<(u64, LeaseId)>;

/// Manages the leases on the leader. All operations take O(log n); polls take that for each lease
/// that they return or check.
#[derive(Debug, Default)]
pub struct LeaseKeeper {
    leases: ById,
    /// Leases that have not been offered for expiry, by the time of their next check. That is the
    /// deadline or earlier, so a keep-alive, which extends the deadline, need not update this list.
    due: ByTime,
    /// Leases that have been offered for expiry, by the time of the next offer.
    offered: ByTime,
    /// Leases with a keep-alive for the next batch, oldest first. Leases whose keep-alive needs no
    /// replication any more are skipped.
    queue: VecDeque<LeaseId>,
    memory: Memory,
}

/// Whether keep-alives may be acknowledged before they are replicated.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Memory {
    /// Keep-alives may be acknowledged from memory.
    #[default]
    Open,
    /// Keep-alives must be replicated until a batch of renewals is applied that was proposed after
    /// this cluster time. Until then the next leader may consider the leases settled.
    Settled { at_ms: u64 },
    /// No keep-alives are acknowledged, because a transfer of leadership began at this cluster
    /// time.
    Closed { at_ms: u64 },
}

/// How to answer a keep-alive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeepAlive {
    /// The lease was renewed for this time.
    Renewed {
        /// The granted time to live, seconds.
        ttl_s: i64,
    },
    /// The lease does not exist or is being expired. The caller must not answer a TTL of 0 before
    /// the lease is removed from the replicated state, because replicating the expiry may still
    /// fail.
    NotFound,
    /// The renewal must be replicated first. It is queued, and the lease does not expire meanwhile:
    /// propose the next batch immediately, and call again when it is applied.
    Replicate,
    /// Leadership is being transferred. The next leader will answer.
    Closed,
}

/// The remaining and the granted time to live of a lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remaining {
    /// Time until expiry, milliseconds; 0 while the lease is being expired, and never more than the
    /// granted time.
    pub ttl_ms: u64,
    /// The granted time to live, seconds.
    pub granted_ttl_s: i64,
}

impl LeaseKeeper {
    /// Number of leases, and of queued renewals.
    pub fn load(&self) -> (usize, usize) {
        (self.leases.len(), self.queue.len())
    }

    /// Adds the leases of earlier terms when this member becomes leader. They may come in parts, each
    /// from the newest state.
    ///
    /// `leases`: id, TTL in seconds and cluster time of the last replicated renewal. `are_settled`:
    /// whether the previous leader has replicated all renewals that it acknowledged.
    pub fn take_over(
        &mut self,
        leases: impl Iterator<Item = (LeaseId, i64, u64)>,
        are_settled: bool,
        now_ms: u64,
    ) {
        if are_settled {
            self.memory = Memory::Settled { at_ms: now_ms };
        }
        for (id, ttl_s, renewed_at_ms) in leases {
            if self.leases.get(id).is_some() {
                continue;
            }
            let ttl_ms = ms(ttl_s);
            let slack_ms = match are_settled {
                true => 0,
                false => slack_ms(ttl_ms),
            };
            let life_ms = ttl_ms.saturating_add(slack_ms);
            let deadline_ms = renewed_at_ms.saturating_add(life_ms).max(now_ms);
            self.remove(id);
            self.insert(id, Lease::new(ttl_s, renewed_at_ms, deadline_ms));
        }
        probe!(LeasesTakenOver if !self.due.is_empty());
    }

    /// Applies a change of the replicated table. Must be called for every change, in order.
    pub fn apply(&mut self, change: &LeaseChange, now_ms: u64) {
        match *change {
            LeaseChange::Granted { id, ttl_s, at_ms } => {
                self.remove(id);
                // The client counts from the answer to its grant, which is not sent before now.
                let deadline_ms = now_ms.max(at_ms).saturating_add(ms(ttl_s));
                self.insert(id, Lease::new(ttl_s, at_ms, deadline_ms));
            }
            LeaseChange::Renewed { id, renewed_at_ms } => {
                self.change(id, |lease| lease.replicated(renewed_at_ms));
            }
            LeaseChange::Ended { id } => self.remove(id),
        }
    }

    /// Handles a keep-alive. Before the client is answered, a majority must confirm, after this
    /// call, that this member is still the leader.
    pub fn keep_alive(&mut self, id: LeaseId, now_ms: u64) -> KeepAlive {
        if let Memory::Closed { at_ms } = self.memory {
            if now_ms < at_ms.saturating_add(LEASE_HAND_OVER_MAX_MS) {
                return KeepAlive::Closed;
            }
            // No other member has taken over.
            self.memory = Memory::Settled { at_ms: now_ms };
        }
        let from_memory = self.memory == Memory::Open;
        let answer = self.change(id, |lease| lease.keep_alive(now_ms, from_memory));
        probe!(KeepAliveTooLate if answer == Some(KeepAlive::NotFound));
        probe!(KeepAliveWaits if answer == Some(KeepAlive::Replicate));
        answer.unwrap_or(KeepAlive::NotFound)
    }

    /// Reports that a batch of renewals, which this leader proposed at `stamp_ms`, has been
    /// applied. The batch may be empty.
    pub fn renewals_applied(&mut self, stamp_ms: u64) {
        if matches!(self.memory, Memory::Settled { at_ms } if at_ms < stamp_ms) {
            self.memory = Memory::Open;
        }
    }

    /// Stops acknowledging keep-alives for [`LEASE_HAND_OVER_MAX_MS`], because leadership is about
    /// to be transferred. Call this again before each step of settling the leases, to restart that
    /// time.
    pub fn close(&mut self, now_ms: u64) {
        self.memory = Memory::Closed { at_ms: now_ms };
    }

    /// Returns at most `max` renewals that the next leader would lack. Call this after
    /// [`Self::close`], and again when the renewals are applied; if there are none, the leases are
    /// settled. Checks every lease.
    pub fn poll_unsettled(&self, max: usize) -> Vec<Renewal> {
        let Memory::Closed { at_ms } = self.memory else {
            return Vec::new();
        };
        let unsettled = self.due.iter().filter_map(|&(_, id)| {
            let renewed_at_ms = self.leases.get(id)?.unsettled(at_ms)?;
            Some(Renewal { id, renewed_at_ms })
        });
        unsettled.take(max).collect()
    }

    /// Returns the remaining time to live of a lease, or `None` if there is no such lease.
    pub fn time_to_live(&self, id: LeaseId, now_ms: u64) -> Option<Remaining> {
        let lease = self.leases.get(id)?;
        Some(Remaining {
            ttl_ms: lease.left_ms(now_ms),
            granted_ttl_s: lease.ttl_s,
        })
    }

    /// Returns at most `max` leases to propose for expiry, those with the earliest deadlines first.
    /// A lease is returned [`LEASE_GRACE_MS`] after its deadline, and can be kept alive until then.
    /// If it still exists [`LEASE_EXPIRE_RETRY_MS`](crate::limits::LEASE_EXPIRE_RETRY_MS) later, it
    /// is returned again.
    ///
    /// A call stops after checking [`LEASE_POLL_SCAN_MAX`] leases that are not due yet. If
    /// [`Self::next_deadline_ms`] is not later than `now_ms` afterwards, another call may return
    /// more.
    pub fn poll_expired(&mut self, now_ms: u64, max: usize) -> Vec<LeaseId> {
        let now_ms = now_ms.saturating_sub(LEASE_GRACE_MS);
        // These lookups are independent of each other, so their cache misses overlap. The loop
        // below, which looks up one lease after the other, then finds them in the cache.
        let listed = self.due.iter().take_while(|(at_ms, _)| *at_ms <= now_ms);
        let leases = listed.take(max).filter_map(|(_, id)| self.leases.get(*id));
        let due = leases.filter(|lease| lease.offer_ms() <= now_ms).count();
        let mut expired = Vec::with_capacity(due);
        let mut looks = 0;
        while expired.len() < max && looks < LEASE_POLL_SCAN_MAX {
            // Leases that were offered before have earlier deadlines than the others.
            let is_due = |listed: &&(u64, LeaseId)| listed.0 <= now_ms;
            let list = match self.offered.first().filter(is_due) {
                Some(_) => &mut self.offered,
                None => &mut self.due,
            };
            let Some(&(_, id)) = list.first().filter(is_due) else {
                break;
            };
            list.pop_first();
            let looked_at = self.change(id, |lease| lease.look(now_ms));
            let (is_offered, listed_again_ms) = looked_at.expect("a listed lease exists");
            if is_offered {
                self.offered.insert((listed_again_ms, id));
                expired.push(id);
            } else {
                self.due.insert((listed_again_ms, id));
                looks += 1;
            }
        }
        expired
    }

    /// Reports that the expiry of these leases, returned by [`Self::poll_expired`], may not have
    /// been replicated. The first poll after `now_ms` offers them again. A leader whose majority
    /// answers slowly accepts proposals only part of the time, so a pause could miss every chance.
    pub fn expiries_failed(&mut self, ids: &[LeaseId], now_ms: u64) {
        let again_ms = now_ms.saturating_add(1).saturating_sub(LEASE_GRACE_MS);
        for &id in ids {
            let lease = self.leases.get_mut(id).filter(|lease| lease.is_offered());
            let Some(lease) = lease else { continue };
            self.offered.remove(&(lease.listed_ms, id));
            lease.offer_again(again_ms);
            self.offered.insert((lease.listed_ms, id));
        }
    }

    /// Returns at most `max` renewals to propose as one batch, oldest first. Each is in flight
    /// until it is applied or reported as failed.
    pub fn poll_renewals(&mut self, max: usize) -> Vec<Renewal> {
        let mut batch = Vec::new();
        while batch.len() < max
            && let Some(id) = self.queue.pop_front()
        {
            let renewed_at_ms = self.change(id, Lease::take).flatten();
            batch.extend(renewed_at_ms.map(|renewed_at_ms| Renewal { id, renewed_at_ms }));
        }
        batch
    }

    /// Reports that a batch may not have been replicated. Renewals that have not been applied since
    /// are queued again.
    pub fn renewals_failed(&mut self, batch: &[Renewal]) {
        probe!(RenewalsPutBack if !batch.is_empty());
        for renewal in batch {
            self.change(renewal.id, |lease| lease.put_back(renewal.renewed_at_ms));
        }
    }

    /// When to call [`Self::poll_expired`] next. No lease is due earlier. That call may return
    /// nothing if leases have been kept alive.
    pub fn next_deadline_ms(&self) -> Option<u64> {
        let first = [&self.offered, &self.due].into_iter();
        let first_ms = first.filter_map(|list| Some(list.first()?.0)).min();
        first_ms.map(|first_ms| first_ms.saturating_add(LEASE_GRACE_MS))
    }

    /// Checks that each lease is listed exactly once, in the right list, under the right time and
    /// not too late, and that the lists have no other entries.
    ///
    /// # Errors
    /// The violated invariant.
    pub fn invariant_lists(&self) -> Result<(), &'static str> {
        if self.due.len() + self.offered.len() != self.leases.len() {
            return Err("not every lease is listed exactly once");
        }
        let queue: BTreeSet<LeaseId> = self.queue.iter().copied().collect();
        for (list, are_offered) in [(&self.due, false), (&self.offered, true)] {
            for (at_ms, id) in list {
                let lease = self.leases.get(*id);
                let lease = lease.filter(|lease| lease.listed_ms == *at_ms);
                let lease = lease.ok_or("a lease is listed under the wrong time")?;
                if lease.is_offered() != are_offered || lease.listed_ms > lease.offer_ms() {
                    return Err("a lease is in the wrong list or listed too late");
                }
                if lease.is_queued() && !queue.contains(id) {
                    return Err("a renewal is neither in a batch nor queued");
                }
            }
        }
        Ok(())
    }

    fn insert(&mut self, id: LeaseId, lease: Lease) {
        self.due.insert((lease.listed_ms, id));
        self.leases.insert(id, lease);
    }

    fn remove(&mut self, id: LeaseId) {
        if let Some(lease) = self.leases.remove(id) {
            let list = match lease.is_offered() {
                true => &mut self.offered,
                false => &mut self.due,
            };
            list.remove(&(lease.listed_ms, id));
        }
    }

    /// Changes a lease, if it exists, and queues it if it now has a renewal for the next batch.
    /// Nothing else adds leases to the queue.
    fn change<R>(&mut self, id: LeaseId, change: impl FnOnce(&mut Lease) -> R) -> Option<R> {
        let lease = self.leases.get_mut(id)?;
        let was_queued = lease.is_queued();
        let result = change(lease);
        if lease.is_queued() && !was_queued {
            self.queue.push_back(id);
        }
        Some(result)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Three leases, one of which has a queued keep-alive.
    fn keeper() -> LeaseKeeper {
        let ids = [1, 2, 3].map(|id| LeaseId::new(id).expect("not 0"));
        let leases = ids.map(|id| (id, 10, 0));
        let mut keeper = LeaseKeeper::default();
        keeper.take_over(leases.into_iter(), false, 0);
        keeper.keep_alive(ids[0], 4_000);
        assert_eq!(keeper.invariant_lists(), Ok(()));
        keeper
    }

    #[test]
    fn invariant_detects_a_missing_entry_in_each_list() {
        let losses: [fn(&mut LeaseKeeper) -> bool; 2] = [
            |keeper| keeper.due.pop_first().is_some(),
            |keeper| keeper.queue.pop_front().is_some(),
        ];
        for lose in losses {
            let mut keeper = keeper();
            assert!(lose(&mut keeper));
            assert!(keeper.invariant_lists().is_err());
        }
        let mut keeper = keeper();
        assert_eq!(keeper.poll_expired(100_000, 1).len(), 1);
        assert_eq!(keeper.invariant_lists(), Ok(()));
        assert!(keeper.offered.pop_first().is_some());
        assert!(keeper.invariant_lists().is_err());
    }

    #[test]
    fn invariant_detects_a_lease_that_is_listed_too_late() {
        let mut keeper = keeper();
        let (due_ms, id) = keeper.due.pop_first().expect("three leases");
        keeper.due.insert((due_ms + 10_000, id));
        keeper.change(id, |lease| lease.listed_ms = due_ms + 10_000);
        assert_eq!(
            keeper.invariant_lists(),
            Err("a lease is in the wrong list or listed too late")
        );
    }
}
