//! Replaces a leader whose heartbeats arrive, but which cannot serve its followers.
//!
//! Each member dials the others, so a link can work in one direction only. Heartbeats keep the followers
//! from an election even then, so the leader has to give way:
//!
//! * If it gets no answers from a majority, it resigns.
//! * Followers need its peer port for writes and linearizable reads. They try that port regularly, and send
//!   the result with their answers. If those that reach it are no majority, it hands over, provided that
//!   the others can elect a leader without it.

use std::time::Duration;

use quorate_core::members::majority;
use quorate_ids::Term;
use quorate_probe::probe;
use quorate_runtime::clock::Instant;

use super::{Action, Leadership, Probe, context::Context, notices::Notice, timers::Timer};

/// Number of checks in each election timeout, by a leader and by a follower whose last attempt has failed.
pub(super) const CHECKS_PER_ELECTION: u32 = 2;

/// A follower reports the port when it has failed for an election timeout and this time, after which a
/// port that works again is dialed.
const REDIAL_TIME: Duration = Duration::from_secs(1);

/// A connection that hangs is replaced after this time. Until then, calls can fail although the port works, for
/// example after a partition. So the warning about the port waits this much longer than the report to the leader.
const STALE_CONNECTION_TIME: Duration = Duration::from_secs(6);

/// A leader resigns after this many further election timeouts without answers of a majority.
const SILENCE_ELECTIONS: u32 = 3;

/// Lets a leader resign if a majority does not answer.
#[derive(Default)]
pub(super) struct Quorum {
    /// The term in which this member has led at the last check.
    led_term: Option<Term>,
    silent_checks: u32,
}

impl Quorum {
    pub(super) fn check(&mut self, cx: &mut Context) {
        cx.wake_in(Timer::Quorum, cx.timeout() / CHECKS_PER_ELECTION);
        let term = cx.facts.leads.then_some(cx.facts.term);
        let lacks_majority = 1 + answering(cx) < majority(cx.facts.voters.len());
        let is_silent = term.is_some() && term == self.led_term && lacks_majority;
        self.silent_checks = if is_silent { self.silent_checks + 1 } else { 0 };
        self.led_term = term;
        let checks_max = SILENCE_ELECTIONS * CHECKS_PER_ELECTION;
        if self.silent_checks == checks_max {
            cx.act(Action::Log(Notice::MajoritySilent(cx.facts.term)));
        }
        // A leader whose disk hangs cannot resign, so this may be repeated for a long time.
        if self.silent_checks >= checks_max {
            probe!(LeaderResigns);
            cx.act(Action::Resign(cx.facts.term));
        }
    }
}

fn answering(cx: &Context) -> usize {
    cx.other_voters().filter(|(_, it)| it.answers(cx)).count()
}

/// Whether a majority cannot call this leader, and the others can elect a leader without its vote.
pub(super) fn needs_another_leader(cx: &Context) -> bool {
    let reaching = cx.other_voters().filter(|(_, it)| it.reaches_leader(cx));
    let needed = majority(cx.facts.voters.len());
    1 + reaching.count() < needed && answering(cx) >= needed
}

/// Lets a follower try the peer port of its leader.
#[derive(Default)]
pub(super) struct LeaderPort {
    /// When the last probe was sent, and the leadership at that time.
    probed: Option<(Instant, Leadership)>,
    /// The term in which all probes have failed, and since when.
    failing: Option<(Term, Instant)>,
    pub(super) is_cut_off: bool,
    has_warned: bool,
}

impl LeaderPort {
    pub(super) fn probe(&mut self, cx: &mut Context) {
        self.probed = Some((cx.now, cx.leadership()));
        let leader = cx.leader().filter(|id| *id != cx.id());
        cx.act(Action::Probe(Probe::Ports(leader)));
    }

    pub(super) fn probed(&mut self, cx: &mut Context, is_answered: bool) {
        let Some((began, leadership)) = self.probed.take() else {
            return;
        };
        let has_failed = !is_answered && cx.leadership() == leadership;
        let earlier = self.failing.filter(|(term, _)| *term == leadership.term);
        self.failing = has_failed.then(|| earlier.unwrap_or((leadership.term, began)));
        let timeout = cx.timeout();
        let failed_for = self.failing.map_or(Duration::ZERO, |(_, at)| began - at);
        self.is_cut_off = failed_for > timeout + REDIAL_TIME;
        let must_warn = failed_for > timeout + REDIAL_TIME + STALE_CONNECTION_TIME;
        if let Some(leader) = leadership.leader.filter(|_| must_warn && !self.has_warned) {
            cx.act(Action::Log(Notice::LeaderUnreachable(leader)));
        }
        self.has_warned = must_warn;
        let checks = if has_failed { CHECKS_PER_ELECTION } else { 1 };
        cx.wake_in(Timer::LeaderPort, timeout / checks);
    }
}

#[cfg(test)]
mod tests {
    use quorate_net::ChannelOptions;

    use super::STALE_CONNECTION_TIME;

    #[test]
    fn the_warning_waits_for_the_keep_alive_of_a_connection() {
        let options = ChannelOptions::default();
        let replaced_after = options.keep_alive_interval + options.keep_alive_timeout;
        assert_eq!(STALE_CONNECTION_TIME, replaced_after);
    }
}
