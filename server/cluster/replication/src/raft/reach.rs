//! Replaces a leader whose heartbeats arrive, but which cannot serve its followers.
//!
//! Each member dials the others, so a link can work in one direction only. Heartbeats keep the followers
//! from an election even then, so the leader has to give way:
//!
//! * If it gets no answers from a majority, it resigns.
//! * Followers need its peer port for writes and linearizable reads. They try that port regularly, and send
//!   the result with their answers. If those that reach it are no majority, it hands over, provided that
//!   the others can elect a leader without it.
//!
//! The first leader may have nobody to hand over to: an initial member that has not joined yet has no vote,
//! and needs the leader's peer port to join. So a member stands in the first election only after a call has
//! shown that its port works.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_core::{members::majority, probe};
use quorate_ids::{MemberId, Term};
use quorate_proto::peer::VersionRequest;
use quorate_runtime::clock::{self, Instant};
use tonic::Code;

use super::consensus::Consensus;
use crate::peers::{PeerClient, Peers};

/// Number of checks in each election timeout, by a leader and by a follower whose last attempt has failed.
const CHECKS_PER_ELECTION: u32 = 2;

/// A follower reports the port when it has failed for an election timeout and this time, after which a
/// port that works again is dialed.
const REDIAL_TIME: Duration = Duration::from_secs(1);

/// A leader resigns after this many further election timeouts without answers of a majority.
const SILENCE_ELECTIONS: u32 = 3;

/// For this many election timeouts after a hand-over, the former leader does not stand.
const RESTRAINT_ELECTIONS: u32 = 8;

/// If it is elected nevertheless, it hands over again only after this many election timeouts.
const PAUSE_ELECTIONS: u32 = 30;

/// Who reaches the leader. Clones share it.
#[derive(Clone, Default)]
pub(super) struct Reach(Arc<Inner>);

#[derive(Default)]
struct Inner {
    /// Whether this member cannot call its leader.
    is_cut_off: AtomicBool,
    leading: Mutex<Leading>,
}

#[derive(Default)]
struct Leading {
    /// When each member has last answered, and whether it was cut off.
    answers: BTreeMap<MemberId, (Instant, bool)>,
    handed_over_at: Option<Instant>,
}

/// The voters, as a leader sees them.
#[derive(Clone, Copy, Debug)]
struct Voters {
    all: usize,
    /// The others that answer.
    answering: usize,
    /// Those of them that reach the leader.
    reaching: usize,
}

impl Voters {
    fn is_silent(self) -> bool {
        1 + self.answering < majority(self.all)
    }

    fn need_another_leader(self) -> bool {
        1 + self.reaching < majority(self.all) && self.answering >= majority(self.all)
    }
}

impl Reach {
    fn leading(&self) -> MutexGuard<'_, Leading> {
        let leading = self.0.leading.lock();
        leading.expect("no holder of this lock panics")
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.0.is_cut_off.load(Relaxed)
    }

    /// Records the answer of a follower.
    pub(super) fn answered(&self, member_id: MemberId, is_cut_off: bool) {
        let answer = (clock::now(), is_cut_off);
        self.leading().answers.insert(member_id, answer);
    }

    /// Whether a follower has answered within `time`, and can call this member.
    pub(super) fn is_reached_by(&self, member_id: MemberId, time: Duration) -> bool {
        let answer = self.leading().answers.get(&member_id).copied();
        answer.is_some_and(|(at, is_cut_off)| at.elapsed() < time && !is_cut_off)
    }

    /// Whether this member should leave the next election to the others.
    pub(super) fn has_just_handed_over(&self, election_timeout: Duration) -> bool {
        self.has_handed_over_within(RESTRAINT_ELECTIONS * election_timeout)
    }

    fn has_handed_over_within(&self, time: Duration) -> bool {
        let at = self.leading().handed_over_at;
        at.is_some_and(|at| at.elapsed() < time)
    }
}

impl Consensus {
    /// Whether this member cannot call its leader, although it gets its messages.
    pub fn is_cut_off(&self) -> bool {
        self.reach.is_cut_off()
    }

    /// Whether a follower answers this leader, and can call it.
    pub fn is_reached_by(&self, member_id: MemberId) -> bool {
        self.reach.is_reached_by(member_id, self.election_timeout())
    }

    /// Whether this member leaves the first election to the others, because they may be unable to call it.
    pub(super) fn skips_first_election(&self, peers: &Peers) -> bool {
        !self.has_had_leader() && peers.awaits_first_call()
    }

    /// Tries the peer port of the leader until Raft stops.
    pub(super) async fn try_leader(self, peers: Arc<Peers>) {
        let timeout = self.election_timeout();
        let mut failing: Option<(Term, Instant)> = None;
        while !self.leaders.is_stopped() {
            clock::sleep(failing.map_or(timeout, |_| timeout / CHECKS_PER_ELECTION)).await;
            peers
                .others()
                .into_iter()
                .for_each(PeerClient::prepare_transfers);
            let (now, began) = (self.leadership(), clock::now());
            let leader = now.leader.filter(|id| *id != self.member_id());
            let has_failed = match leader.and_then(|id| peers.get(id)) {
                Some(leader) => !answers(&leader, timeout).await && self.leadership() == now,
                None => false,
            };
            let earlier = failing.filter(|(term, _)| *term == now.term);
            failing = has_failed.then(|| earlier.unwrap_or((now.term, began)));
            let is_cut_off = failing.is_some_and(|(_, at)| began - at > timeout + REDIAL_TIME);
            if !self.reach.0.is_cut_off.swap(is_cut_off, Relaxed) && is_cut_off {
                tracing::warn!(
                    code = "leader-unreachable",
                    leader = leader.map(|id| format!("{id:x}")),
                    "the peer port of the leader cannot be reached, although its messages arrive, so \
                     writes and linearizable reads fail here; check its peer URL, and any proxy or \
                     firewall in front of it"
                );
            }
        }
    }

    /// Resigns whenever this member leads without answers of a majority. Runs until Raft stops.
    pub(super) async fn check_quorum(self) {
        // Checks are counted instead of time, because a process that was paused has not listened.
        let (mut last_term, mut silent_checks) = (None, 0);
        while !self.leaders.is_stopped() {
            clock::sleep(self.election_timeout() / CHECKS_PER_ELECTION).await;
            let term = self.leading_term();
            let is_silent = term.is_some() && term == last_term && self.voters().is_silent();
            (last_term, silent_checks) = (term, if is_silent { silent_checks + 1 } else { 0 });
            if let Some(term) = term
                && silent_checks >= SILENCE_ELECTIONS * CHECKS_PER_ELECTION
            {
                probe!(LeaderResigns);
                tracing::info!(
                    term = term.get(),
                    "a majority does not answer; giving up the leadership"
                );
                self.resign(term).await;
            }
        }
    }

    /// Whether this leader should hand over, because a majority cannot call it.
    pub(super) fn is_unreachable(&self) -> bool {
        self.voters().need_another_leader()
            && !self
                .reach
                .has_handed_over_within(PAUSE_ELECTIONS * self.election_timeout())
    }

    /// Records that this member hands over for that reason.
    pub fn note_unreachable(&self) {
        probe!(LeaderUnreachable);
        self.reach.leading().handed_over_at = Some(clock::now());
    }

    fn voters(&self) -> Voters {
        let (voters, mut leading) = (self.leaders.voters(), self.reach.leading());
        let answers = &mut leading.answers;
        answers.retain(|_, (at, _)| at.elapsed() < self.election_timeout());
        let answers = voters.iter().filter_map(|id| answers.get(id));
        Voters {
            all: voters.len(),
            answering: answers.clone().count(),
            reaching: answers.filter(|(_, is_cut_off)| !is_cut_off).count(),
        }
    }
}

/// Whether a member answers a call, even if with a refusal.
async fn answers(member: &PeerClient, limit: Duration) -> bool {
    let mut rpc = member.rpc();
    match clock::timeout(limit, rpc.version(VersionRequest {})).await {
        Ok(Err(status)) => status.code() != Code::Unavailable,
        answer => answer.is_ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_leader_hands_over_only_if_the_others_can_do_better() {
        let judge = |all, answering, reaching| {
            let voters = Voters {
                all,
                answering,
                reaching,
            };
            (voters.is_silent(), voters.need_another_leader())
        };
        let (stays, resigns, hands_over) = ((false, false), (true, false), (false, true));
        assert_eq!(judge(1, 0, 0), stays);
        assert_eq!(judge(2, 0, 0), resigns);
        assert_eq!(judge(2, 1, 0), stays, "the other one needs its vote");
        assert_eq!(judge(3, 2, 0), hands_over);
        assert_eq!(judge(3, 2, 1), stays);
        assert_eq!(judge(3, 1, 0), stays, "the other one needs its vote");
        assert_eq!(judge(4, 3, 1), hands_over);
        assert_eq!(judge(5, 3, 1), hands_over);
        assert_eq!(judge(5, 4, 2), stays);
        assert_eq!(judge(5, 1, 1), resigns);
    }
}
