//! Compares the disk of this member with those of the others.
//!
//! Followers send the time of their syncs with their answers. The leader finds the time in which a majority
//! syncs, and sends it with its requests. A member whose syncs take much longer for some seconds is
//! *slow*: it should not lead, and starts an election only if no other member wins one. A member that
//! each majority needs is never slow, and neither are members with equal disks.

use std::time::Duration;

use quorate_core::{members::majority, probe};

use super::{Action, DiskFacts, context::Context, notices::Notice, timers::Timer};

/// A sync is slow if it takes this many times as long as those of a majority, and at least this time.
const SLOW_FACTOR: u32 = 4;
const SLOW_SYNC_MIN: Duration = Duration::from_millis(50);

/// A member becomes slow after this time with slow syncs, and recovers after the same time with others.
const EVIDENCE_NEEDED: Duration = Duration::from_secs(3);

/// Without any syncs, the recovery takes this many times as long.
const IDLE_FACTOR: u32 = 10;

/// A log is stalled if one batch takes this long.
const STALL: Duration = Duration::from_secs(3);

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

#[derive(Default)]
pub(super) struct Disks {
    /// The latest sync time of this member; zero if it is unknown.
    pub(super) own_sync: Duration,
    /// How long syncs were slow, less the time in which they were not.
    evidence: Duration,
    is_slow: bool,
}

impl Disks {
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
        self.evidence = match sync.map(|sync| is_slow_sync(cx, sync)) {
            Some(true) => EVIDENCE_NEEDED.min(self.evidence + tick),
            Some(false) => self.evidence.saturating_sub(tick),
            None => self.evidence.saturating_sub(tick / IDLE_FACTOR),
        };
        let was_slow = self.is_slow;
        self.is_slow = self.evidence == EVIDENCE_NEEDED || was_slow && !self.evidence.is_zero();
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
        self.is_slow.then_some(DiskTrouble::Slow { own, majority })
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
