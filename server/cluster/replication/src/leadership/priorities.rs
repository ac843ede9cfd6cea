//! Lets the healthy voter with the highest `--leader-priority` lead.
//!
//! Followers send their priority and their health with their answers. The leader hands over to one with a
//! higher priority than its own, when that one has been healthy and caught up for a while;
//! [`Succession`] decides for how long. Elections know only whether a priority is 0: such a member holds
//! back like one with a [slow disk](super::disks).

use std::time::Duration;

use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer::Candidacy;
use quorate_runtime::clock::Instant;

use super::{
    Action,
    context::Context,
    hand_over,
    notices::Notice,
    succession::{self, Succession},
};

/// The leader examines its followers at intervals of this many election timeouts. One has caught up if
/// it has all entries that were committed at the previous examination.
pub(super) const EXAMINATION_ELECTIONS: f64 = 0.5;

#[derive(Default)]
pub(super) struct Priorities {
    is_fit: bool,
    pub(super) is_stopping: bool,
    pub(super) succession: Succession,
    examined: Option<Examination>,
}

#[derive(Clone, Copy)]
struct Examination {
    term: Term,
    at: Instant,
    committed: Index,
}

impl Priorities {
    /// What this member sends with its answers.
    pub(super) fn candidacy(&self, cx: &Context, now: Instant) -> Candidacy {
        let rest = self.succession.rest_left(now);
        Candidacy {
            priority: cx.options.priority,
            is_fit: self.is_fit && !self.is_stopping,
            rest_ms: u64::try_from(rest.as_millis()).unwrap_or(u64::MAX),
        }
    }

    /// Records what a follower says of itself.
    pub(super) fn reported(&mut self, cx: &mut Context, id: MemberId, sent: Candidacy) {
        cx.peer_mut(id)
            .candidate
            .reported(sent.priority, sent.is_fit);
        (self.succession).rest_for(cx, Duration::from_millis(sent.rest_ms));
    }

    /// Records whether this member could lead, and which of its followers could.
    pub(super) fn examine(&mut self, cx: &mut Context, is_fit: bool) {
        self.is_fit = is_fit;
        if let Some(leader) = cx.leader() {
            let (id, priority) = (cx.id(), cx.options.priority);
            cx.peer_mut(id).candidate.reported(priority, false);
            self.succession.led_by(cx, leader);
        }
        let Some(able) = self.able_followers(cx) else {
            return;
        };
        let before = self.succession.awaited(cx).map(|(id, _)| id);
        succession::examined(cx, &able);
        if let Some((id, wait)) = self.succession.awaited(cx)
            && before != Some(id)
        {
            cx.act(Action::Log(Notice::SuccessorAwaited(id, wait)));
        }
    }

    /// Returns the other voters that answer and have caught up, if an examination is due.
    fn able_followers(&mut self, cx: &Context) -> Option<Vec<MemberId>> {
        let (term, at, committed) = (cx.facts.term, cx.now, cx.facts.committed);
        let previous = self.examined.filter(|it| it.term == term);
        let interval = cx.timeout().mul_f64(EXAMINATION_ELECTIONS);
        if !cx.facts.leads || cx.is_within(previous.map(|it| it.at), interval) {
            return None;
        }
        self.examined = Some(Examination {
            term,
            at,
            committed,
        });
        let able = hand_over::followers(cx).filter(|it| {
            let has_caught_up = previous.is_some_and(|previous| it.stored >= previous.committed);
            it.is_in_touch && it.has_fast_disk && has_caught_up
        });
        Some(able.map(|it| it.id).collect())
    }
}
