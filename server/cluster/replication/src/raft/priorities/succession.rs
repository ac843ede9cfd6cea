//! When a member with a higher priority may take over. Has no clock and no I/O.
//!
//! It must have been able to lead for a *probation* without a break. Each time that it has lost its
//! leadership soon, other than to a higher priority, or has failed to take over, its probation becomes longer.
//! All members count this, so the count survives its restarts and changes of the leader.

use std::{collections::BTreeMap, time::Duration};

use quorate_ids::MemberId;
use quorate_runtime::clock::Instant;

use crate::raft::ranking::Merit;

/// Each failure makes the probation this many times as long, up to [`FAILURES_MAX`] times.
const FAILURE_FACTOR: u32 = 4;
const FAILURES_MAX: u32 = 3;

/// Failures are forgotten when their member has led for this many of the shortest probations.
const STABLE_PROBATIONS: u32 = 120;

/// Priorities rest for this many after the operator has moved the leadership.
const REST_PROBATIONS: u32 = 60;

pub(super) struct Succession {
    /// The shortest probation.
    probation: Duration,
    members: BTreeMap<MemberId, Candidate>,
    /// The last known leader, and since when it leads.
    leader: Option<(MemberId, Instant)>,
    rests_until: Instant,
}

#[derive(Default)]
struct Candidate {
    /// `None` before its first answer.
    priority: Option<u32>,
    is_fit: bool,
    able_since: Option<Instant>,
    failures: u32,
}

impl Succession {
    pub(super) fn new(probation: Duration) -> Self {
        Self {
            probation,
            members: BTreeMap::new(),
            leader: None,
            rests_until: Instant::START,
        }
    }

    /// Records what a follower says of itself.
    pub(super) fn reported(&mut self, member_id: MemberId, priority: u32, is_fit: bool) {
        let member = self.members.entry(member_id).or_default();
        (member.priority, member.is_fit) = (Some(priority), is_fit);
        member.able_since.take_if(|_| !is_fit);
    }

    /// Records which followers answer and have caught up.
    pub(super) fn examined(&mut self, able: &[MemberId], now: Instant) {
        for (id, member) in &mut self.members {
            let is_able = member.is_fit && able.contains(id);
            member.able_since = is_able.then(|| member.able_since.unwrap_or(now));
        }
    }

    /// Records the current leader.
    pub(super) fn led_by(&mut self, leader: MemberId, now: Instant) {
        let (previous, since) = *self.leader.get_or_insert((leader, now));
        let is_stable = now - since >= STABLE_PROBATIONS * self.probation;
        if is_stable {
            self.members.entry(previous).or_default().failures = 0;
        }
        if previous != leader {
            self.leader = Some((leader, now));
            self.examined(&[], now);
            let priorities = [previous, leader].map(|id| self.members.get(&id)?.priority);
            let has_yielded = matches!(priorities, [Some(from), Some(to)] if from < to);
            if !is_stable && !has_yielded {
                self.failed(previous);
            }
        }
    }

    pub(super) fn failed(&mut self, member_id: MemberId) {
        let member = self.members.entry(member_id).or_default();
        member.failures = FAILURES_MAX.min(member.failures + 1);
        member.able_since = None;
    }

    /// Lets priorities rest for `time`, but not longer than after a move by the operator.
    pub(super) fn rest_for(&mut self, time: Duration, now: Instant) {
        let until = now + time.min(REST_PROBATIONS * self.probation);
        self.rests_until = self.rests_until.max(until);
    }

    pub(super) fn rest_left(&self, now: Instant) -> Duration {
        self.rests_until - now
    }

    /// Returns the merit of a member in place of a leader with the priority `replaced`.
    pub(super) fn merit(&self, member_id: MemberId, replaced: u32, now: Instant) -> Merit {
        let Some(member) = self.members.get(&member_id).filter(|it| it.is_fit) else {
            return Merit::Unfit;
        };
        match member
            .priority
            .zip(self.probation_left(member, replaced, now))
        {
            None => Merit::Fit,
            Some((priority, Duration::ZERO)) => Merit::Proven(priority),
            Some((priority, _)) => Merit::OnProbation(priority),
        }
    }

    /// Returns the able member with the highest priority above this one, and how long it has to wait.
    pub(super) fn awaited(&self, priority: u32, now: Instant) -> Option<(MemberId, Duration)> {
        let members = self.members.iter();
        let able =
            members.filter(|(_, it)| it.priority > Some(priority) && it.able_since.is_some());
        let (id, member) = able.max_by_key(|(_, it)| it.priority)?;
        let left = self.probation_left(member, priority, now)?;
        Some((*id, left.max(self.rest_left(now))))
    }

    /// `None` unless the member is able. In place of priority 0, each probation is one step shorter.
    fn probation_left(&self, member: &Candidate, replaced: u32, now: Instant) -> Option<Duration> {
        let steps = member.failures.checked_sub(u32::from(replaced == 0));
        let probation = steps.map_or(0, |it| FAILURE_FACTOR.pow(it)) * self.probation;
        Some(probation.saturating_sub(now - member.able_since?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: MemberId = MemberId(1);
    const PREFERRED: MemberId = MemberId(2);
    const OTHER: MemberId = MemberId(3);

    fn at(seconds: u64) -> Instant {
        Instant::START + Duration::from_secs(seconds)
    }

    fn leading() -> Succession {
        let mut succession = Succession::new(Duration::from_secs(5));
        succession.led_by(OWN, at(0));
        succession.reported(PREFERRED, 3, true);
        succession.reported(OTHER, 1, true);
        succession
    }

    /// Returns the seconds until the preferred member takes over, if it is able from `from` on.
    fn wait(succession: &mut Succession, from: u64) -> Option<u64> {
        (0..1_000).find(|waited| {
            succession.examined(&[PREFERRED, OTHER], at(from + waited));
            succession.merit(PREFERRED, 1, at(from + waited)) == Merit::Proven(3)
        })
    }

    #[test]
    fn only_priority_0_is_replaced_without_a_probation() {
        let mut succession = leading();
        succession.examined(&[PREFERRED, OTHER], at(0));
        let merit = |priority, seconds| succession.merit(PREFERRED, priority, at(seconds));
        assert_eq!(merit(1, 4), Merit::OnProbation(3));
        assert_eq!([merit(2, 5), merit(0, 0)], [Merit::Proven(3); 2]);
    }

    #[test]
    fn one_restart_keeps_priority_0_leading_only_briefly() {
        let mut succession = leading();
        succession.failed(PREFERRED);
        succession.examined(&[PREFERRED], at(0));
        let merits = [4, 5].map(|seconds| succession.merit(PREFERRED, 0, at(seconds)));
        assert_eq!(merits, [Merit::OnProbation(3), Merit::Proven(3)]);
    }

    #[test]
    fn yielding_to_a_higher_priority_is_no_failure() {
        let mut succession = leading();
        succession.led_by(OTHER, at(1));
        succession.led_by(PREFERRED, at(2));
        succession.examined(&[OTHER], at(3));
        assert_eq!(succession.awaited(0, at(3)), Some((OTHER, Duration::ZERO)));
    }

    #[test]
    fn any_break_begins_the_probation_again() {
        let mut succession = leading();
        assert_eq!(wait(&mut succession, 0), Some(5));
        succession.examined(&[OTHER], at(6));
        assert_eq!(wait(&mut succession, 7), Some(5));
        succession.reported(PREFERRED, 3, false);
        assert_eq!(wait(&mut succession, 13), None);
    }

    #[test]
    fn a_member_that_keeps_failing_waits_longer_until_it_has_led_for_long() {
        let (mut succession, mut now) = (leading(), 0);
        let waits = [30, 30, 30, 599, 600, 0].map(|leads_for| {
            let waited = wait(&mut succession, now).unwrap();
            succession.led_by(PREFERRED, at(now + waited));
            now += waited + leads_for;
            succession.led_by(OWN, at(now));
            waited
        });
        assert_eq!(waits, [5, 20, 80, 320, 320, 5]);
    }

    #[test]
    fn a_rest_is_limited_and_never_shortened() {
        let mut succession = leading();
        succession.rest_for(Duration::MAX, at(10));
        succession.rest_for(Duration::from_secs(1), at(20));
        let left = [20, 310].map(|seconds| succession.rest_left(at(seconds)).as_secs());
        assert_eq!(left, [290, 0]);
    }
}
