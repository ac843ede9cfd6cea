//! Replaces a leader whose process is gone, without waiting for the election timeout.
//!
//! When a process ends, its host closes the connections, and refuses new ones. A follower that sees
//! both considers the leader dead until it hears from it again, and asks the other voters for pre-votes.
//! A voter grants its pre-vote before the timeout only if it also considers the leader dead. So a proxy
//! that resets connections, or refuses those of a minority, cannot depose a healthy leader. A leader
//! that is merely silent is replaced after the timeout.
//!
//! All followers ask at about the same time. To avoid a split vote, only the one with the highest
//! [`Rank`] goes on.
//!
//! If the leader is in fact alive, the election is needless but safe. As in a transfer of leadership,
//! members vote even if they have heard from the leader recently. There is no leader lease: reads and
//! keep-alives are confirmed by a majority (see `raft/read_index.rs`).

use std::time::Duration;

use quorate_core::members::majority;
use quorate_ids::Term;
use quorate_probe::probe;
use quorate_runtime::{backoff::Backoff, clock::Instant};

use super::{
    Action, Leader, PreVote, Probe, Rank, context::Context, notices::Notice, timers::Timer,
};

/// The pauses before each dial, and between the requests for pre-votes. In the first one, a healthy leader replaces a
/// stream.
const PAUSES: Backoff = Backoff::new(Duration::from_millis(2), Duration::from_millis(100));

/// How long a candidate waits for further answers after the first one, and for a better one to give up the leader, in election timeouts.
const WAIT_ELECTIONS: f64 = 0.2;

#[derive(Default)]
pub(super) struct Failover(Option<Attempt>);

/// An attempt to replace the leader of `term`.
struct Attempt {
    term: Term,
    /// After this time, the usual election has begun.
    ends_at: Instant,
    pauses: Backoff,
    /// When the leader was given up. Until then, its port is dialed: it may close a moment after the connections.
    given_up_at: Option<Instant>,
    /// The rank with which this member has asked for pre-votes, and whether it then waited for better candidates.
    asked: Option<(Rank, bool)>,
}

impl Failover {
    pub(super) fn stream_closed(&mut self, cx: &mut Context, term: Term) {
        cx.contact.stream_closed(term);
        if !cx.contact.has_stream(term) && self.0.as_ref().is_none_or(|it| it.term <= term) {
            let attempt = self.0.insert(Attempt {
                term,
                ends_at: cx.now + cx.timeout(),
                pauses: PAUSES,
                given_up_at: None,
                asked: None,
            });
            cx.wake_in(Timer::Failover, attempt.pauses.advance());
        }
    }

    /// Returns the attempt and the leader that it suspects. Ends an attempt that has lost its reason.
    fn current(&mut self, cx: &Context) -> Option<(&mut Attempt, Leader)> {
        let leader = cx.facts.followed;
        self.0.take_if(|it| {
            let is_suspect = match it.given_up_at {
                None => !cx.contact.has_stream(it.term),
                Some(_) => cx.contact.is_gone(it.term) && cx.facts.voters.contains(&cx.id()),
            };
            !is_suspect
                || leader.is_none_or(|leader| leader.term != it.term)
                || cx.now >= it.ends_at
        });
        self.0.as_mut().zip(leader)
    }

    /// Sends the next probe after a pause.
    pub(super) fn advance(&mut self, cx: &mut Context, is_last_resort: bool) {
        let Some((attempt, leader)) = self.current(cx) else {
            return;
        };
        let Some(given_up_at) = attempt.given_up_at else {
            return cx.act(Action::Probe(Probe::Dial(leader)));
        };
        let (last, timeout) = (cx.facts.last, cx.timeout().mul_f64(WAIT_ELECTIONS));
        let own = Rank {
            last,
            has_fast_disk: !is_last_resort,
            member_id: cx.id(),
        };
        attempt.asked = Some((own, cx.now - given_up_at < timeout));
        let voters = cx.other_voters().map(|(id, _)| id);
        cx.act(Action::Probe(Probe::PreVotes {
            term: leader.term,
            last,
            voters: voters.filter(|id| *id != leader.id).collect(),
            timeout,
        }));
    }

    pub(super) fn dialed(&mut self, cx: &mut Context, dialed: Leader, is_refused: bool) {
        let is_awaited =
            |(it, leader): &(&mut Attempt, Leader)| *leader == dialed && it.given_up_at.is_none();
        let Some((attempt, leader)) = self.current(cx).filter(is_awaited) else {
            return;
        };
        if is_refused {
            cx.contact.give_up(leader.term);
            probe!(LeaderGone if cx.contact.is_gone(leader.term));
            (attempt.given_up_at, attempt.pauses) = (Some(cx.now), PAUSES);
            cx.wake_in(Timer::Failover, Duration::ZERO);
        } else {
            cx.wake_in(Timer::Failover, attempt.pauses.advance());
        }
    }

    pub(super) fn counted(&mut self, cx: &mut Context, term: Term, answers: &[PreVote]) {
        let Some((attempt, leader)) = self.current(cx).filter(|(it, _)| it.term == term) else {
            return;
        };
        let Some((own, waits_for_better)) = attempt.asked.take() else {
            return;
        };
        if may_campaign(own, answers, cx.facts.voters.len(), waits_for_better) {
            probe!(ElectionEarly);
            cx.act(Action::Log(Notice::LeaderGone(term)));
            cx.act(Action::CampaignEarly(leader));
            self.0 = None;
        } else {
            cx.wake_in(Timer::Failover, attempt.pauses.advance());
        }
    }
}

/// Whether a candidate has a majority of the voters, and no better rival. A voter that has not given up the leader yet
/// is a rival only while the candidate `waits_for_better`.
fn may_campaign(own: Rank, answers: &[PreVote], voters: usize, waits_for_better: bool) -> bool {
    let grants = 1 + answers.iter().filter(|answer| answer.is_granted).count();
    let mut rivals = answers
        .iter()
        .filter(|it| it.is_granted || waits_for_better);
    grants >= majority(voters) && rivals.all(|rival| rival.rank < own)
}

/// Another member's request for a pre-vote, with Raft's opinion of it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PreVoteRequest {
    /// The term for which the candidate asks.
    pub(crate) term: Term,
    pub(crate) own_term: Term,
    /// Whether the candidate has given up its leader.
    pub(crate) is_early: bool,
    pub(crate) has_shorter_log: bool,
    pub(crate) is_granted_by_raft: bool,
}

impl PreVoteRequest {
    pub(super) fn is_granted(&self, cx: &Context, now: Instant) -> bool {
        if self.is_early {
            let has_seen_it = cx.contact.is_gone(self.own_term);
            return has_seen_it && self.term > self.own_term && !self.has_shorter_log;
        }
        // After a restart, Raft grants pre-votes for the rest of the term; see `raft/workarounds.rs`.
        let heard_at = cx.contact.last_sign_of_life(self.own_term);
        self.is_granted_by_raft && heard_at.is_none_or(|at| now - at >= cx.timeout())
    }
}
