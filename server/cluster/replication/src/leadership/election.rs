//! Decides when this member campaigns.
//!
//! openraft's own timer knows nothing of the disk. A vote takes two syncs on the candidate, then two on the
//! voter, and the winner needs two more before its first message. On slow disks, each election would end
//! before its result is known. So no time counts here while this member saves a vote or waits for one,
//! and afterwards it gives the others as much time as it has needed itself.
//!
//! If a round trip takes longer than the random part of the timer, several members ask for pre-votes at the same
//! time, and all would split the vote. So a member that has granted a pre-vote to a better candidate *yields*: for one
//! election timeout, it neither campaigns nor counts its own pre-votes. It yields only once in a term, because the
//! better candidate may be unable to win, for example if it gets no answers.

use std::time::Duration;

use quorate_ids::Term;
use quorate_probe::probe;
use quorate_runtime::{backoff::Backoff, clock::Instant};

use super::{Action, Facts, context::Context, timers::Timer};

/// The random part of each wait, in election timeouts. The shorter it is, the sooner an election starts,
/// but the more often two members start one at the same time.
const SPREAD_ELECTIONS: f64 = 0.2;

/// The wait after the start, a vote or an attempt, in election timeouts.
const RETRY_ELECTIONS: f64 = 0.4;

/// That wait doubles with each further election that this member loses in a row, up to this factor.
/// A voter that is too slow for the shorter wait can then take part.
const RETRY_FACTOR_MAX: u32 = 8;

/// How often the conditions are checked, in election timeouts.
const TICK_ELECTIONS: f64 = 0.1;

/// A reluctant member campaigns after this many election timeouts without a leader, even if no other candidate has
/// failed.
const RESTRAINT_ELECTIONS: u32 = 2;

pub(super) struct Elections {
    /// The start, or the last attempt.
    tried_at: Instant,
    spread: Duration,
    /// The last term in which this member was a candidate, and in how many terms in a row.
    candidacies: (Term, u32),
    /// Whether a candidate had a shorter log than this member, since this member last had a leader.
    pub(super) has_seen_shorter_log: bool,
    /// The last term in which this member has yielded, and until when.
    yielded: Option<(Term, Instant)>,
}

impl Elections {
    pub(super) fn new(cx: &Context) -> Self {
        Self {
            tried_at: cx.now,
            spread: spread(cx),
            candidacies: (Term(0), 0),
            has_seen_shorter_log: false,
            yielded: None,
        }
    }

    /// Records that this member has granted a pre-vote to a better candidate.
    pub(super) fn yield_to_better(&mut self, cx: &Context) {
        let term = cx.facts.saved_term;
        if self.yielded.is_none_or(|it| it.0 < term) {
            self.yielded = Some((term, cx.now + cx.timeout()));
        }
    }

    /// Until when this member leaves the election to a better candidate. A vote in a later term ends that.
    pub(super) fn yields_until(&self, cx: &Context) -> Option<Instant> {
        let (term, until) = self.yielded?;
        (term == cx.facts.saved_term).then_some(until)
    }

    /// Whether the others seem unable to elect a leader without this member as the candidate.
    pub(super) fn is_needed(&self, cx: &Context, had_leader_at: Instant) -> bool {
        self.has_seen_shorter_log || cx.now - had_leader_at > RESTRAINT_ELECTIONS * cx.timeout()
    }

    /// A member that `holds_back` campaigns only if it is the only voter.
    pub(super) fn campaign_if_due(&mut self, cx: &mut Context, holds_back: bool) {
        let ((last_term, count), term) = (self.candidacies, cx.facts.saved_term);
        self.candidacies = match cx.facts.is_candidate {
            true => (term, count + u32::from(term != last_term)),
            false => (Term(0), 0),
        };
        let tick = cx.timeout().mul_f64(TICK_ELECTIONS);
        let time_left = self.due(cx, tick, holds_back).map(|due| due - cx.now);
        if time_left == Some(Duration::ZERO) {
            cx.act(Action::Campaign);
            (self.tried_at, self.spread) = (cx.now, spread(cx));
        }
        let time_left = time_left.filter(|it| !it.is_zero());
        cx.wake_in(Timer::Election, time_left.map_or(tick, |it| it.min(tick)));
    }

    /// Returns the time of the next attempt; `None` if this member must not campaign now.
    fn due(&self, cx: &Context, tick: Duration, holds_back: bool) -> Option<Instant> {
        let (facts, timeout) = (&cx.facts, cx.timeout());
        if facts.leads || facts.votes.pending > 0 || facts.has_diverged {
            return None;
        }
        let (saved_at, took) = facts.votes.saved.unwrap_or((self.tried_at, Duration::ZERO));
        if cx.is_sole_voter() {
            return Some(saved_at.max(self.tried_at) + tick);
        }
        if holds_back || facts.skips_first_election() {
            return None;
        }
        let first = timeout.mul_f64(RETRY_ELECTIONS) + self.spread;
        let defeats = self.candidacies.1.saturating_sub(1);
        let retry = Backoff::new(first, RETRY_FACTOR_MAX * first).after(defeats);
        let heard_at = cx.contact.heard_at(facts.saved_term);
        let due = (self.tried_at + retry)
            .max(saved_at + retry + took.min(timeout))
            .max(heard_at.map_or(self.tried_at, |at| at + timeout + self.spread))
            .max(self.yields_until(cx).unwrap_or(self.tried_at));
        probe!(ElectionAfterSlowVote if due <= cx.now && took > timeout / 2);
        Some(due)
    }
}

fn spread(cx: &Context) -> Duration {
    (cx.options.jitter)(cx.timeout().mul_f64(SPREAD_ELECTIONS))
}

impl Facts {
    /// Whether this member leaves the first election to the others, because they may be unable to call it.
    ///
    /// The first leader may have nobody to hand over to: an initial member that has not joined yet has no vote, and
    /// needs the leader's peer port to join. So a member campaigns only after a call has shown that its port works.
    pub(crate) fn skips_first_election(&self) -> bool {
        !self.has_had_leader && self.awaits_first_call
    }
}
