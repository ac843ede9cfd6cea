//! The steps of a hand-over. [`Ranking`] decides whether there is one.

use std::time::Duration;

use quorate_ids::{Index, MemberId, Term};
use quorate_probe::probe;
use quorate_runtime::clock::Instant;

use super::{
    Action, Fitness, HandOver, Links, Probe, Reason,
    context::Context,
    disks::is_slow_sync,
    notices::Notice,
    priorities::EXAMINATION_ELECTIONS,
    ranking::{Follower, Ranking},
};

/// Pause after the links between the voters have prevented a hand-over.
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

/// For this many election timeouts after it has given way as unreachable, the former leader does not campaign.
const GIVING_WAY_ELECTIONS: u32 = 8;

/// If it is elected nevertheless, it gives way again only after this many election timeouts.
const PAUSE_ELECTIONS: u32 = 30;

#[derive(Default)]
pub(super) struct HandOvers {
    pub(super) fitness: Fitness,
    step: Step,
    /// When this member has last handed over because it was unreachable.
    gave_way_at: Option<Instant>,
    /// The last term in which this member has started to transfer its leadership, for any reason.
    pub(super) transferred_term: Option<Term>,
}

#[derive(Clone, Copy, Default)]
enum Step {
    #[default]
    Idle,
    /// The preferred member has to store the committed entries first. Its disk may have begun to hang since the last
    /// examination, and a transfer that fails stops all writes until an election.
    CatchingUp {
        to: MemberId,
        index: Index,
        until: Instant,
    },
    /// The voters are asked for their links, because the choice depends on them.
    Surveying,
    PausingUntil(Instant),
    Transferring(HandOver),
}

impl HandOvers {
    pub(super) fn has_just_given_way(&self, cx: &Context) -> bool {
        cx.is_within(self.gave_way_at, GIVING_WAY_ELECTIONS * cx.timeout())
    }

    pub(super) fn is_fit(&self, cx: &Context) -> bool {
        self.fitness.is_fit && !self.has_just_given_way(cx)
    }

    pub(super) fn awaits_catch_up(&self) -> bool {
        matches!(self.step, Step::CatchingUp { .. })
    }

    fn choose(&self, cx: &Context, own_reasons: &[Reason], links: &Links) -> Option<HandOver> {
        let mut reasons = [own_reasons, &self.fitness.reasons_to_hand_over].concat();
        if cx.is_within(self.gave_way_at, PAUSE_ELECTIONS * cx.timeout()) {
            reasons.retain(|reason| *reason != Reason::Unreachable);
        }
        choose(cx, &reasons, links)
    }

    /// Begins a hand-over if another member would lead better.
    pub(super) fn consider(&mut self, cx: &mut Context, own_reasons: &[Reason]) {
        let is_free = match self.step {
            Step::Idle => true,
            Step::PausingUntil(until) => cx.now >= until,
            _ => false,
        };
        match self
            .choose(cx, own_reasons, &Links::new())
            .filter(|_| is_free)
        {
            None => {}
            Some(HandOver {
                reason: Reason::Priority,
                to,
            }) => {
                let until = cx.now + cx.timeout().mul_f64(EXAMINATION_ELECTIONS);
                let index = cx.facts.committed;
                self.step = Step::CatchingUp { to, index, until };
                self.check_catch_up(cx);
            }
            Some(HandOver {
                reason: Reason::NoCommit,
                ..
            }) => self.survey(cx),
            Some(hand_over) => self.transfer(cx, hand_over),
        }
    }

    pub(super) fn check_catch_up(&mut self, cx: &mut Context) {
        match self.step {
            Step::CatchingUp { until, .. } if cx.now > until => self.step = Step::Idle,
            Step::CatchingUp { to, index, .. } if cx.peer(to).replication.stored >= index => {
                self.survey(cx);
            }
            _ => {}
        }
    }

    fn survey(&mut self, cx: &mut Context) {
        self.step = Step::Surveying;
        let voters = cx.other_voters().map(|(id, _)| id).collect();
        cx.act(Action::Probe(Probe::Links(voters)));
    }

    pub(super) fn surveyed(&mut self, cx: &mut Context, own_reasons: &[Reason], links: &Links) {
        match self.choose(cx, own_reasons, links) {
            Some(hand_over) => self.transfer(cx, hand_over),
            None => self.step = Step::PausingUntil(cx.now + SURVEY_PAUSE.min(cx.timeout())),
        }
    }

    fn transfer(&mut self, cx: &mut Context, hand_over: HandOver) {
        probe!(PreferredTakesOver if hand_over.reason == Reason::Priority);
        if hand_over.reason == Reason::Unreachable {
            probe!(LeaderUnreachable);
            self.gave_way_at = Some(cx.now);
        }
        self.step = Step::Transferring(hand_over);
        cx.act(Action::Transfer(hand_over));
    }

    pub(super) fn ended(&mut self, cx: &mut Context, has_failed: bool) {
        if let Step::Transferring(HandOver { reason, to }) = self.step {
            self.step = Step::Idle;
            if has_failed && reason == Reason::Priority {
                cx.peer_mut(to).candidate.failed();
            }
        }
    }

    /// Ends the term if this leader has started a transfer, but all other voters were removed just before. Raft cannot
    /// cancel a transfer, and accepts no proposals until a later term. As the only voter, the member then campaigns.
    pub(super) fn end_impossible_transfer(&mut self, cx: &mut Context) {
        let term = cx.facts.term;
        if cx.is_sole_voter() && self.transferred_term.take_if(|it| *it == term).is_some() {
            probe!(TransferImpossible);
            cx.act(Action::Log(Notice::TransferImpossible(term)));
            cx.act(Action::Resign(term));
        }
    }
}

/// If this member leads, returns the most urgent of the `reasons` for which a follower would do, and that follower.
pub(super) fn choose(cx: &Context, reasons: &[Reason], links: &Links) -> Option<HandOver> {
    let ranking = Ranking {
        leader_id: cx.id(),
        priority: cx.options.priority,
        followers: &followers(cx).collect::<Vec<_>>(),
        links,
    };
    let (reason, to) = ranking.successor(reasons).filter(|_| cx.facts.leads)?;
    Some(HandOver { reason, to })
}

pub(super) fn followers(cx: &Context) -> impl Iterator<Item = Follower> {
    cx.other_voters().map(|(id, peer)| Follower {
        id,
        is_in_touch: peer.is_in_touch(cx),
        serves: peer.reaches_leader(cx),
        has_fast_disk: !peer.current_sync(cx).is_some_and(|it| is_slow_sync(cx, it)),
        merit: peer.candidate.merit(cx),
        stored: peer.replication.stored,
        silence: (peer.replication.acknowledged_at).map_or(Duration::MAX, |at| cx.now - at),
    })
}
