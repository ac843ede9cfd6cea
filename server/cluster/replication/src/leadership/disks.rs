//! Compares the disk of this member with those of the others.
//!
//! Followers send the time of their syncs with their answers. The leader finds the time in which a majority
//! syncs, and sends it with its requests. A member whose syncs take much longer for some seconds is
//! *slow*: it should not lead, and starts an election only if no other member wins one. A member that
//! each majority needs is never slow, and neither are members with equal disks.
//!
//! A hand-over does not help if the slowness follows the leader. For example, under a CPU limit, the busiest member
//! is throttled, and so its syncs seem to take long. Therefore a slow leader tells its successor how slow it was. The
//! successor counts as slow only if it is much slower than that, so hand-overs that do not help soon stop.

use std::time::Duration;

use quorate_core::members::majority;
use quorate_probe::probe;

use super::{Action, DiskFacts, context::Context, notices::Notice, timers::Timer};

/// A sync is slow if it takes this many times as long as those of a majority, and at least this time.
const SLOW_FACTOR: u32 = 4;
const SLOW_SYNC_MIN: Duration = Duration::from_millis(50);

/// A member becomes slow after this time with slow syncs, and recovers after the same time with others.
const EVIDENCE_NEEDED: Duration = Duration::from_secs(3);

/// Without any syncs, the recovery takes this many times as long.
const IDLE_FACTOR: u32 = 10;

/// A hand-over has helped if the syncs of the successor are fast for this time without a break.
const RELIEF_NEEDED: Duration = Duration::from_secs(5);

/// A log is stalled if one batch takes this long.
const STALL: Duration = Duration::from_secs(3);

/// What is wrong with the disk of this member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DiskTrouble {
    /// A write has not completed for this time.
    #[error("a write of the log has not completed for {0:.1?}")]
    Stalled(Duration),
    /// Syncs were slow for some seconds.
    #[error(
        "the last syncs of the log were slow: they took {own:.1?}, and {majority:.1?} on a majority"
    )]
    Slow {
        /// The latest time of this member.
        own: Duration,
        /// That of a majority.
        majority: Duration,
    },
    /// Syncs are fast again, but not for long enough to rely on that.
    #[error(
        "syncs of the log were slow a moment ago; the member is ready again when they stay fast"
    )]
    Recovering,
}

#[derive(Default)]
pub(super) struct Disks {
    /// The latest sync time of this member; zero if it is unknown.
    pub(super) own_sync: Duration,
    /// How long syncs were slow, less the time in which they were not.
    evidence: Duration,
    is_slow: bool,
    /// Set from the hand-over of a slow leader until it is known to have helped.
    predecessor: Option<SlowPredecessor>,
}

#[derive(Clone, Copy)]
struct SlowPredecessor {
    sync: Duration,
    /// For how long the syncs of this member have been fast.
    relief: Duration,
    /// Whether this member has logged that it is just as slow as the leader.
    has_warned: bool,
}

impl Disks {
    pub(super) fn leader_was_slow(&mut self, sync: Duration) {
        self.predecessor = Some(SlowPredecessor {
            sync,
            relief: Duration::ZERO,
            has_warned: false,
        });
    }

    /// The sync time of this member if it is slow, or that of its slow predecessor; otherwise zero.
    pub(super) fn slow_leader_sync(&self) -> Duration {
        let own = self.is_slow.then_some(self.own_sync);
        let inherited = self.predecessor.map(|it| it.sync);
        own.max(inherited).unwrap_or_default()
    }

    /// Whether this member leads, and is about as slow as its predecessor was. A log that hangs is never excused.
    fn is_slow_like_predecessor(&self, cx: &Context) -> bool {
        let limit = |it: SlowPredecessor| STALL.min(it.sync.saturating_mul(SLOW_FACTOR));
        cx.facts.leads && self.predecessor.is_some_and(|it| self.own_sync < limit(it))
    }

    /// Forgets the predecessor once its hand-over has helped. `is_slow` is `None` while the log is idle.
    fn judge_hand_over(&mut self, is_slow: Option<bool>) {
        if let Some(predecessor) = &mut self.predecessor {
            predecessor.relief = match is_slow {
                Some(true) => Duration::ZERO,
                Some(false) => predecessor.relief + DiskFacts::INTERVAL,
                None => predecessor.relief + DiskFacts::INTERVAL / IDLE_FACTOR,
            };
        }
        self.predecessor.take_if(|it| it.relief >= RELIEF_NEEDED);
    }

    pub(super) fn is_slow(&self) -> bool {
        self.is_slow
    }

    /// Whether this member is slow, and a majority is still faster.
    pub(super) fn is_outpaced(&self, cx: &Context) -> bool {
        self.is_slow && is_slow_sync(cx, self.own_sync)
    }

    pub(super) fn compare(&mut self, cx: &mut Context) {
        let (tick, sync) = (DiskFacts::INTERVAL, cx.facts.disk.sync);
        cx.wake_in(Timer::Disks, tick);
        if let Some(sync) = sync {
            self.own_sync = sync.max(Duration::from_micros(1));
        }
        if cx.facts.leads {
            cx.majority_sync = self.majority_sync(cx);
        }
        let is_slow_now = sync.map(|sync| is_slow_sync(cx, sync));
        self.judge_hand_over(is_slow_now);
        self.evidence = match is_slow_now {
            Some(true) => EVIDENCE_NEEDED.min(self.evidence + tick),
            Some(false) => self.evidence.saturating_sub(tick),
            None => self.evidence.saturating_sub(tick / IDLE_FACTOR),
        };
        let was_slow = self.is_slow;
        self.is_slow = self.evidence == EVIDENCE_NEEDED || was_slow && !self.evidence.is_zero();
        if self.is_slow && !was_slow && self.is_slow_like_predecessor(cx) {
            self.is_slow = false;
            if let Some(predecessor) = self.predecessor.as_mut().filter(|it| !it.has_warned) {
                predecessor.has_warned = true;
                cx.act(Action::Log(Notice::SlownessFollowsLeader(self.own_sync)));
            }
        }
        probe!(DiskSlow if self.is_slow && !was_slow);
        let trouble = DiskTrouble::of(cx.facts.disk.waiting, self.slowness(cx));
        match (was_slow, self.is_slow, trouble) {
            // A lack of space was logged already.
            (false, true, Some(trouble)) if !cx.facts.disk.is_full => {
                cx.act(Action::Log(Notice::DiskSlow(trouble)));
            }
            (true, false, _) => cx.act(Action::Log(Notice::DiskRecovered)),
            _ => {}
        }
    }

    /// Returns the time within which a majority of the voters syncs; zero if too few times are known.
    fn majority_sync(&self, cx: &Context) -> Duration {
        let voters = &cx.facts.voters;
        let others = cx.other_voters().filter_map(|(_, it)| it.current_sync(cx));
        let own = voters.contains(&cx.id()).then_some(self.own_sync);
        let mut times: Vec<Duration> = others.chain(own).filter(|it| !it.is_zero()).collect();
        times.sort_unstable();
        let time = times.get(majority(voters.len()) - 1);
        time.copied().unwrap_or_default()
    }

    pub(super) fn slowness(&self, cx: &Context) -> Option<DiskTrouble> {
        let (own, majority) = (self.own_sync, cx.majority_sync);
        self.is_slow.then(|| match own >= SLOW_SYNC_MIN {
            true => DiskTrouble::Slow { own, majority },
            false => DiskTrouble::Recovering,
        })
    }
}

impl DiskTrouble {
    /// A current write that has been `waiting` for too long outweighs any `slowness`.
    pub(crate) fn of(waiting: Duration, slowness: Option<Self>) -> Option<Self> {
        (waiting >= STALL)
            .then_some(Self::Stalled(waiting))
            .or(slowness)
    }
}

pub(super) fn is_slow_sync(cx: &Context, time: Duration) -> bool {
    let majority = cx.majority_sync;
    !majority.is_zero() && time >= SLOW_SYNC_MIN.max(majority.saturating_mul(SLOW_FACTOR))
}
