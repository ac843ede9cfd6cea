//! Compares the disk of this member with those of the others.
//!
//! Followers send the time of their syncs with their answers. The leader finds the time in which a majority
//! syncs, and sends it with its requests. A member whose syncs take much longer for some seconds is
//! *slow*: it should not lead, and starts an election only if no other member wins one. A member that
//! each majority needs is never slow, and neither are members with equal disks.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_core::{members::majority, probe};
use quorate_ids::MemberId;
use quorate_runtime::clock;

use super::{consensus::Consensus, stalls::stall_limit};

/// How often the disks are compared.
const TICK: Duration = Duration::from_millis(200);

/// A sync is slow if it takes this many times as long as those of a majority, and at least this time.
const SLOW_FACTOR: u32 = 4;
const SLOW_SYNC_MIN: Duration = Duration::from_millis(50);

/// A member becomes slow after this time with slow syncs, and recovers after the same time with others.
const EVIDENCE_NEEDED: Duration = Duration::from_secs(3);

/// Without any syncs, the recovery takes this many times as long.
const IDLE_FACTOR: u32 = 10;

/// A log is stalled if one batch takes this long.
const STALL: Duration = Duration::from_secs(3);

/// A slow member starts elections after this many election timeouts without a leader, even if no
/// other candidate has failed.
const RESTRAINT_ELECTIONS: u32 = 2;

/// What is wrong with the disk of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskTrouble {
    /// A write has not completed for this time.
    #[error("a write of the log has not completed for {0:.1?}")]
    Stalled(Duration),
    /// Syncs were slow for some seconds.
    #[error("syncs of the log are slow: they take {own:.1?}, and {majority:.1?} on a majority")]
    Slow {
        /// The latest time of this member.
        own: Duration,
        /// That of a majority.
        majority: Duration,
    },
}

/// The latest sync times, in microseconds; 0 means unknown. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Disks(Arc<Times>);

#[derive(Default)]
struct Times {
    own_us: AtomicU64,
    majority_us: AtomicU64,
    reported_us: Mutex<BTreeMap<MemberId, u64>>,
    is_slow: AtomicBool,
    /// Whether a candidate had a shorter log than this member, since it last had a leader.
    has_seen_shorter: AtomicBool,
    /// Whether this member leaves elections to the others.
    is_restrained: AtomicBool,
}

impl Disks {
    pub(super) fn own_us(&self) -> u64 {
        self.0.own_us.load(Relaxed)
    }

    pub(super) fn majority_us(&self) -> u64 {
        self.0.majority_us.load(Relaxed)
    }

    pub(super) fn set_majority_us(&self, us: u64) {
        self.0.majority_us.store(us, Relaxed);
    }

    /// Records the time that a follower has sent.
    pub(super) fn report(&self, member_id: MemberId, us: u64) {
        self.reported_us().insert(member_id, us);
    }

    pub(super) fn is_slow(&self) -> bool {
        self.0.is_slow.load(Relaxed)
    }

    /// Whether this member is slow, and a majority is still faster.
    pub(super) fn is_outpaced(&self) -> bool {
        self.is_slow() && is_slow_sync(self.own_us(), self.majority_us())
    }

    pub(super) fn may_stand(&self) -> bool {
        !self.0.is_restrained.load(Relaxed)
    }

    /// Records that a candidate cannot get the vote of this member, which may then have to stand itself.
    pub(super) fn note_shorter_candidate(&self) {
        self.0.has_seen_shorter.store(true, Relaxed);
    }

    /// Whether the last time that a follower has sent is slow.
    pub(super) fn lags(&self, member_id: MemberId) -> bool {
        let reported = self.reported_us().get(&member_id).copied();
        reported.is_some_and(|us| is_slow_sync(us, self.majority_us()))
    }

    fn reported_us(&self) -> MutexGuard<'_, BTreeMap<MemberId, u64>> {
        let reported = self.0.reported_us.lock();
        reported.expect("no holder of this lock panics")
    }
}

fn is_slow_sync(us: u64, majority_us: u64) -> bool {
    let [time, majority] = [us, majority_us].map(Duration::from_micros);
    !majority.is_zero() && time >= SLOW_SYNC_MIN.max(majority.saturating_mul(SLOW_FACTOR))
}

/// Returns the time within which a majority of the voters syncs, from the known times; 0 if there are
/// too few.
fn majority_time(mut times_us: Vec<u64>, voters: usize) -> u64 {
    times_us.retain(|us| *us != 0);
    times_us.sort_unstable();
    times_us.get(majority(voters) - 1).copied().unwrap_or(0)
}

/// How long syncs were slow, less the time in which they were not.
#[derive(Default)]
struct Evidence {
    time: Duration,
    is_slow: bool,
}

impl Evidence {
    /// Adds one tick. `is_slow` is `None` if there were no syncs.
    fn add(&mut self, is_slow: Option<bool>) {
        self.time = match is_slow {
            Some(true) => EVIDENCE_NEEDED.min(self.time + TICK),
            Some(false) => self.time.saturating_sub(TICK),
            None => self.time.saturating_sub(TICK / IDLE_FACTOR),
        };
        self.is_slow = self.time == EVIDENCE_NEEDED || self.is_slow && !self.time.is_zero();
    }
}

impl Consensus {
    /// Compares the disks until Raft stops.
    pub(super) async fn compare_disks(self) {
        let (times, mut evidence) = (&self.disks.0, Evidence::default());
        let mut led_at = clock::now();
        while !self.leaders.is_stopped() {
            clock::sleep(TICK).await;
            let own = self.log_store.pace().sync_time(TICK);
            let own_us = own.map(|time| u64::try_from(time.as_micros()).unwrap_or(u64::MAX));
            if let Some(own_us) = own_us {
                times.own_us.store(own_us.max(1), Relaxed);
            }
            if self.leading_term().is_some() {
                self.disks.set_majority_us(self.majority_sync_us());
            }
            let majority_us = self.disks.majority_us();
            evidence.add(own_us.map(|us| is_slow_sync(us, majority_us)));
            if times.is_slow.swap(evidence.is_slow, Relaxed) != evidence.is_slow {
                self.report_disk();
            }
            if self.leadership().leader.is_some() {
                led_at = clock::now();
                times.has_seen_shorter.store(false, Relaxed);
            }
            let is_needed = times.has_seen_shorter.load(Relaxed)
                || led_at.elapsed() > RESTRAINT_ELECTIONS * self.election_timeout();
            let is_stalled = self.stalls().apply >= stall_limit(self.election_timeout());
            let is_reluctant = evidence.is_slow || is_stalled || self.priorities.is_last_resort();
            let is_restrained = is_reluctant && !is_needed;
            times.is_restrained.store(is_restrained, Relaxed);
        }
    }

    /// Only voters that have answered recently count. While the queue of its log is full, the leader
    /// itself sends nothing.
    fn majority_sync_us(&self) -> u64 {
        let (voters, silences) = (self.leaders.voters(), self.silences());
        let silence_max = self.election_timeout() / 2 + self.log_store.pace().slowest();
        let mut reported = self.disks.reported_us();
        reported.retain(|id, _| silences.get(id).is_some_and(|it| *it < silence_max));
        let time = |id: &MemberId| match *id == self.member_id() {
            true => Some(self.disks.own_us()),
            false => reported.get(id).copied(),
        };
        majority_time(voters.iter().filter_map(time).collect(), voters.len())
    }

    fn report_disk(&self) {
        probe!(DiskSlow if self.disks.is_slow());
        match self.disk_trouble().filter(|_| self.disks.is_slow()) {
            // The lack of space was logged.
            Some(_) if self.checkpoints.space().is_out() => {}
            Some(trouble) => tracing::warn!(
                code = "disk-slow",
                %trouble,
                "the disk is much slower than those of the other members, so this member avoids \
                 leadership; check the disk, and what else uses it"
            ),
            None => tracing::info!("the disk no longer counts as slow"),
        }
    }

    /// Returns what is wrong with the disk of this member, if anything.
    pub fn disk_trouble(&self) -> Option<DiskTrouble> {
        let waiting = self.log_store.pace().waiting();
        if waiting >= STALL {
            return Some(DiskTrouble::Stalled(waiting));
        }
        self.disks.is_slow().then(|| DiskTrouble::Slow {
            own: Duration::from_micros(self.disks.own_us()),
            majority: Duration::from_micros(self.disks.majority_us()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_that_a_faster_majority_can_do_without_is_slow() {
        let is_first_slow = |times_ms: &[u64], voters| {
            let times: Vec<u64> = times_ms.iter().map(|ms| ms * 1_000).collect();
            is_slow_sync(times[0], majority_time(times, voters))
        };
        assert!(is_first_slow(&[200, 1, 50], 3));
        assert!(is_first_slow(&[200, 1, 1, 1, 900], 5));
        assert!(!is_first_slow(&[200, 1, 51], 3), "not much slower");
        assert!(!is_first_slow(&[49, 1, 1], 3), "fast enough");
        assert!(!is_first_slow(&[200, 200, 200], 3));
        assert!(!is_first_slow(&[200, 1], 3), "one member is down");
        assert!(!is_first_slow(&[200, 1, 0], 3), "an older release");
        assert!(!is_first_slow(&[200, 1], 2));
        assert!(!is_first_slow(&[200], 1));
    }

    #[test]
    fn a_member_changes_its_state_only_after_some_seconds() {
        let mut evidence = Evidence::default();
        let mut ticks_until_change = |is_slow| {
            let before = evidence.is_slow;
            (1..1_000).find(|_| {
                evidence.add(is_slow);
                evidence.is_slow != before
            })
        };
        assert_eq!(ticks_until_change(Some(true)), Some(15));
        assert_eq!(ticks_until_change(Some(true)), None);
        assert_eq!(ticks_until_change(Some(false)), Some(15));
        assert_eq!(ticks_until_change(Some(true)), Some(15));
        assert_eq!(ticks_until_change(None), Some(150));
    }
}
