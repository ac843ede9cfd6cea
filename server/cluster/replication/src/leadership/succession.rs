//! When a member with a higher priority may take over.
//!
//! It must have been able to lead for a *probation* without a break. Each time that it has lost its
//! leadership soon, other than to a higher priority, or has failed to take over, its probation becomes longer.
//! All members count this, so the count survives its restarts and changes of the leader.

use std::time::Duration;

use quorate_ids::MemberId;
use quorate_runtime::clock::Instant;

use super::{context::Context, ranking::Merit};

/// Each failure makes the probation this many times as long, up to [`FAILURES_MAX`] times.
const FAILURE_FACTOR: u32 = 4;
const FAILURES_MAX: u32 = 3;

/// Failures are forgotten when their member has led for this many of the shortest probations.
const STABLE_PROBATIONS: u32 = 120;

/// Priorities rest for this many after the operator has moved the leadership.
const REST_PROBATIONS: u32 = 60;

/// A member as a possible leader.
pub(super) struct Candidate {
    /// `None` before its first answer.
    priority: Option<u32>,
    is_fit: bool,
    able_since: Option<Instant>,
    failures: u32,
}

impl Candidate {
    pub(super) const UNKNOWN: Self = Self {
        priority: None,
        is_fit: false,
        able_since: None,
        failures: 0,
    };

    pub(super) fn reported(&mut self, priority: u32, is_fit: bool) {
        (self.priority, self.is_fit) = (Some(priority), is_fit);
        self.able_since.take_if(|_| !is_fit);
    }

    pub(super) fn failed(&mut self) {
        self.failures = FAILURES_MAX.min(self.failures + 1);
        self.able_since = None;
    }

    /// Returns its merit in place of this member.
    pub(super) fn merit(&self, cx: &Context) -> Merit {
        match self.priority.zip(self.probation_left(cx)) {
            _ if !self.is_fit => Merit::Unfit,
            None => Merit::Fit,
            Some((priority, Duration::ZERO)) => Merit::Proven(priority),
            Some((priority, _)) => Merit::OnProbation(priority),
        }
    }

    /// `None` unless the member is able. In place of priority 0, each probation is one step shorter.
    fn probation_left(&self, cx: &Context) -> Option<Duration> {
        let steps = (self.failures).checked_sub(u32::from(cx.options.priority == 0));
        let probation = steps.map_or(0, |it| FAILURE_FACTOR.pow(it)) * cx.options.probation;
        Some(probation.saturating_sub(cx.now - self.able_since?))
    }
}

/// Records which followers answer and have caught up.
pub(super) fn examined(cx: &mut Context, able: &[MemberId]) {
    for (id, peer) in &mut cx.peers {
        let member = &mut peer.candidate;
        let is_able = member.is_fit && able.contains(id);
        member.able_since = is_able.then(|| member.able_since.unwrap_or(cx.now));
    }
}

#[derive(Default)]
pub(super) struct Succession {
    /// The last known leader, and since when it leads.
    leader: Option<(MemberId, Instant)>,
    rests_until: Option<Instant>,
}

impl Succession {
    /// Records the current leader.
    pub(super) fn led_by(&mut self, cx: &mut Context, leader: MemberId) {
        let (previous, since) = *self.leader.get_or_insert((leader, cx.now));
        let is_stable = cx.now - since >= STABLE_PROBATIONS * cx.options.probation;
        if is_stable {
            cx.peer_mut(previous).candidate.failures = 0;
        }
        if previous != leader {
            self.leader = Some((leader, cx.now));
            examined(cx, &[]);
            let priorities = [previous, leader].map(|id| cx.peer(id).candidate.priority);
            let has_yielded = matches!(priorities, [Some(from), Some(to)] if from < to);
            if !is_stable && !has_yielded {
                cx.peer_mut(previous).candidate.failed();
            }
        }
    }

    /// Lets priorities rest for `time`, but not longer than after a move by the operator.
    pub(super) fn rest_for(&mut self, cx: &Context, time: Duration) {
        let until = cx.now + time.min(REST_PROBATIONS * cx.options.probation);
        self.rests_until = self.rests_until.max(Some(until));
    }

    pub(super) fn rest_left(&self, now: Instant) -> Duration {
        self.rests_until.map_or(Duration::ZERO, |until| until - now)
    }

    /// Whether the operator has chosen the leader a short time ago.
    pub(super) fn is_resting(&self, cx: &Context) -> bool {
        !self.rest_left(cx.now).is_zero()
    }

    /// Returns the able member with the highest priority above that of this one, and how long it has to wait.
    pub(super) fn awaited(&self, cx: &Context) -> Option<(MemberId, Duration)> {
        let members = cx.peers.iter().map(|(id, peer)| (*id, &peer.candidate));
        let own = Some(cx.options.priority);
        let able = members.filter(|(_, it)| it.priority > own && it.able_since.is_some());
        let (id, member) = able.max_by_key(|(_, it)| it.priority)?;
        Some((id, member.probation_left(cx)?.max(self.rest_left(cx.now))))
    }
}
