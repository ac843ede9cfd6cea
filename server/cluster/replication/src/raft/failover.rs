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
//! keep-alives are confirmed by a majority (see [`read_index`](super::read_index)).

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures_util::future::join_all;
use openraft::{
    async_runtime::watch::WatchReceiver as _,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
};
use quorate_core::{members::majority, probe};
use quorate_ids::{MemberId, Term};
use quorate_proto::peer;
use quorate_runtime::clock;

use super::{
    consensus::Consensus,
    contact::LeaderContact,
    convert,
    traffic::TracedPeer,
    types::{LogId, TypeConfig, Vote},
};
use crate::peers::Peers;

/// Pause before the first dial, in which a healthy leader replaces a stream, and between the first
/// requests for pre-votes. It doubles with each attempt.
const PAUSE_MIN: Duration = Duration::from_millis(2);
const PAUSE_MAX: Duration = Duration::from_millis(100);

/// How long a candidate waits for answers, and for a better one to give up the leader, in election
/// timeouts.
const PATIENCE_ELECTIONS: f64 = 0.2;

/// Watches the leader of this member.
pub(super) struct Failover {
    pub(super) consensus: Consensus,
    pub(super) contact: LeaderContact,
    pub(super) peers: Arc<Peers>,
}

/// The order of candidates. The one with the longest log can get every vote.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    last: Option<LogId>,
    /// Priority 0 counts as a slow disk.
    has_fast_disk: bool,
    member_id: MemberId,
}

/// The answer of a voter to a pre-vote.
#[derive(Clone, Copy)]
struct Answer {
    rank: Rank,
    is_granted: bool,
}

impl Failover {
    /// Runs until Raft stops.
    pub(super) async fn run(self) {
        while !self.consensus.leaders.is_stopped() {
            let limit = self.consensus.election_timeout();
            let ended = clock::timeout(limit, self.contact.disconnected()).await;
            if ended.is_ok()
                && let Some(leader) = self.leader()
            {
                // After this time, the usual election has begun.
                let _ = clock::timeout(limit, self.replace_if_gone(leader)).await;
            }
        }
    }

    /// Returns the vote that has elected the leader, if this member follows one.
    fn leader(&self) -> Option<Vote> {
        let vote = self.consensus.leaders.server_metrics.borrow_watched().vote;
        let follows = vote.committed && vote.leader_id.voted_for != self.consensus.member_id();
        (follows && !self.consensus.leaders.is_stopped()).then_some(vote)
    }

    async fn replace_if_gone(&self, leader: Vote) {
        let (term, leader_id) = (convert::term_of_vote(&leader), leader.leader_id.voted_for);
        // The port may close a moment after the connections.
        for pause in pauses() {
            clock::sleep(pause).await;
            let is_suspect = self.leader() == Some(leader) && self.contact.is_disconnected(term);
            let Some(peer) = self.peers.get(leader_id).filter(|_| is_suspect) else {
                return;
            };
            if peer.is_refused().await {
                break;
            }
        }
        self.contact.give_up(term);
        probe!(LeaderGone if self.contact.is_gone(term));
        self.campaign(leader).await;
    }

    /// Asks for pre-votes until this member starts an election, or there is a leader.
    async fn campaign(&self, leader: Vote) {
        let (term, began) = (convert::term_of_vote(&leader), clock::now());
        let is_gone = || self.leader() == Some(leader) && self.contact.is_gone(term);
        let member_id = self.consensus.member_id();
        for pause in pauses() {
            let voters: BTreeSet<MemberId> = self.consensus.leaders.voters().into_iter().collect();
            if !is_gone() || !voters.contains(&member_id) {
                return;
            }
            let last = self.consensus.progress().last;
            let own = Rank {
                last: last.map(convert::position_to_log_id),
                has_fast_disk: !self.consensus.disks.is_slow()
                    && !self.consensus.priorities.is_last_resort(),
                member_id,
            };
            let is_patient = began.elapsed() < self.patience();
            let absent = [member_id, leader.leader_id.voted_for];
            let others = voters.iter().filter(|id| !absent.contains(id));
            let answers = join_all(others.map(|id| self.ask(*id, term, own))).await;
            let answers: Vec<Answer> = answers.into_iter().flatten().collect();
            if is_gone() && may_stand(own, &answers, voters.len(), is_patient) {
                probe!(ElectionEarly);
                tracing::info!(
                    term = term.get(),
                    "the process of the leader is gone; starting an election"
                );
                // Raft ignores this if the vote has changed. It fails only if Raft has stopped.
                let request = TransferLeaderRequest::new(leader, member_id, None);
                let _ = self.consensus.raft.handle_transfer_leader(request).await;
                return;
            }
            clock::sleep(pause).await;
        }
    }

    fn patience(&self) -> Duration {
        let election = self.consensus.election_timeout();
        election.mul_f64(PATIENCE_ELECTIONS)
    }

    async fn ask(&self, member_id: MemberId, term: Term, own: Rank) -> Option<Answer> {
        let request = VoteRequest::new(Vote::new(term.next().get(), own.member_id), own.last);
        let request = peer::VoteRequest {
            leader_is_gone: true,
            ..convert::vote_request_to_wire(&request)
        };
        let voter = TracedPeer::new(self.peers.clone(), member_id, self.consensus.tap.clone());
        let answer = clock::timeout(self.patience(), voter.pre_vote(request)).await;
        let answer = answer.ok()?.ok()?;
        let rank = Rank {
            last: answer.last_log_id.map(convert::log_id_from_wire),
            has_fast_disk: !answer.has_slow_disk,
            member_id,
        };
        let is_granted = answer.granted;
        Some(Answer { rank, is_granted })
    }
}

fn pauses() -> impl Iterator<Item = Duration> {
    std::iter::successors(Some(PAUSE_MIN), |pause| Some(PAUSE_MAX.min(*pause * 2)))
}

/// Whether a candidate has a majority of the voters, and need not wait for a better one. One that has
/// not given up the leader yet is waited for only while the candidate is patient.
fn may_stand(own: Rank, answers: &[Answer], voters: usize, is_patient: bool) -> bool {
    let grants = 1 + answers.iter().filter(|answer| answer.is_granted).count();
    let mut rivals = answers.iter().filter(|it| it.is_granted || is_patient);
    grants >= majority(voters) && rivals.all(|rival| rival.rank < own)
}

/// Whether a candidate that has given up its leader gets the pre-vote of this member, whose state is in
/// Raft's `answer`.
pub(super) fn grants_early(
    contact: &LeaderContact,
    request: &VoteRequest<TypeConfig>,
    answer: &VoteResponse<TypeConfig>,
) -> bool {
    let term = convert::term_of_vote(&answer.vote);
    let has_seen_it = contact.is_gone(term);
    has_seen_it
        && convert::term_of_vote(&request.vote) > term
        && request.last_log_id >= answer.last_log_id
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rank(member_id: u64, index: u64) -> Rank {
        Rank {
            last: Some(convert::log_id(Term(2), index)),
            has_fast_disk: true,
            member_id: MemberId(member_id),
        }
    }

    fn answer(rank: Rank, is_granted: bool) -> Answer {
        Answer { rank, is_granted }
    }

    #[test]
    fn a_majority_must_have_given_up_the_leader() {
        let answers = [answer(rank(1, 7), true), answer(rank(2, 7), false)];
        let stands = |voters| may_stand(rank(3, 7), &answers, voters, false);
        assert_eq!([3, 4, 5].map(stands), [true, false, false]);
        assert!(!may_stand(rank(3, 7), &[], 2, false));
    }

    #[test]
    fn only_one_of_two_candidates_stands() {
        let slow = Rank {
            has_fast_disk: false,
            ..rank(2, 7)
        };
        for (worse, better) in [
            (rank(1, 7), rank(2, 7)),
            (rank(2, 6), rank(1, 7)),
            (slow, rank(1, 7)),
            (rank(3, 6), slow),
        ] {
            for is_patient in [true, false] {
                let grant = answer(better, worse.last == better.last);
                assert!(!may_stand(worse, &[grant], 3, is_patient));
                assert!(may_stand(better, &[answer(worse, true)], 3, is_patient));
            }
        }
    }

    #[test]
    fn a_better_member_that_keeps_its_leader_is_not_waited_for_long() {
        let answers = [1, 2, 4].map(|id| answer(rank(id, 7), id != 4));
        assert!(!may_stand(rank(3, 7), &answers, 5, true));
        assert!(may_stand(rank(3, 7), &answers, 5, false));
    }
}
