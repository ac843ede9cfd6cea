//! What must be applied before a linearizable read (Ongaro, "Consensus: Bridging Theory and
//! Practice", §6.4).
//!
//! The leader's commit index covers all acknowledged writes if no newer leader was elected before the
//! read began. This is certain if a majority was still in the leader's term afterwards. A member
//! shows this in one of two ways:
//!
//! * It answers a request that was sent after the read began. [`confirmations`](super::confirmations) counts these.
//! * It asks for the read index itself, with its term. So no heartbeat is needed if both members
//!   together are a majority, as in a cluster of three.

use std::{sync::Arc, time::Duration};

use openraft::{ReadPolicy, errors::RaftError};
use quorate_ids::{Index, MemberId, Term};
use quorate_runtime::{BoxFuture, clock};

use super::{
    applier::Raft,
    confirmations::Round,
    convert,
    members::is_majority,
    network::Network,
    status::RaftStatus,
    traffic::{Auditor, Basis},
    types::{LogId, Membership},
};

/// A change of the voters can complete a majority without a further answer. This is how soon a read notices that.
const VOTERS_TICK: Duration = Duration::from_millis(100);

/// Log position that must be applied before a linearizable read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadIndex {
    /// Term of the leader that has confirmed the position.
    pub term: Term,
    /// Log index.
    pub index: Index,
}

/// Why there is no read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadIndexError {
    /// This member is not the leader, or a majority has not confirmed its leadership in time.
    NotLeader,
    /// Raft has stopped.
    Stopped,
}

/// Finds read indexes on the leader.
#[derive(Clone)]
pub struct ReadIndexes {
    pub(super) raft: Raft,
    pub(super) status: RaftStatus,
    pub(super) network: Arc<Network>,
    pub(super) auditor: Auditor,
}

impl ReadIndexes {
    /// Returns the index that must be applied before a linearizable read. After this call began, a
    /// majority has confirmed that this member leads. The caller must limit the time: if this member is replaced
    /// meanwhile, the call may never return.
    pub fn read_index(&self) -> BoxFuture<'_, Result<ReadIndex, ReadIndexError>> {
        Box::pin(async move {
            if self.status.is_stopped() {
                return Err(ReadIndexError::Stopped);
            }
            let round = self.network.confirmations.begin();
            // This sends the heartbeats. openraft also counts late answers, so its result alone confirms nothing.
            match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
                Ok(linearizer) => {
                    // Its term is that of the confirmed leader.
                    let log_id = *linearizer.read_log_id().log_id();
                    let (term, index) = (convert::term_of(&log_id), convert::entry_index(&log_id));
                    self.confirmed(term, round).await;
                    Ok(ReadIndex { term, index })
                }
                Err(RaftError::APIError(_)) => Err(ReadIndexError::NotLeader),
                Err(RaftError::Fatal(_)) => Err(ReadIndexError::Stopped),
            }
        })
    }

    /// Waits until a majority has accepted requests of this term that were sent after the round began.
    async fn confirmed(&self, term: Term, round: Round) {
        let confirmations = &self.network.confirmations;
        let counts =
            |id| id == self.status.member_id || confirmations.has_confirmed(id, term, round);
        let is_confirmed = || self.status.is_majority(counts);
        while clock::timeout(VOTERS_TICK, confirmations.until(is_confirmed))
            .await
            .is_err()
        {}
    }

    /// Returns the index for the reads of a follower, if no other member has to be asked. `term` must
    /// be its [saved term](super::LogStore::saved_term) at some time after these reads began.
    pub fn read_index_with(&self, follower: MemberId, term: Term) -> BoxFuture<'_, Option<Index>> {
        let both = [self.status.member_id, follower];
        Box::pin(async move {
            if self.status.is_stopped() {
                return None;
            }
            let audited = self.auditor.begin();
            let confirmed = self.raft.with_raft_state(move |state| {
                let leads = state.server_state.is_leader();
                let leader = Leader {
                    term: leads.then_some(convert::term_of_vote(state.vote_ref()))?,
                    committed: *state.local_committed()?,
                    members: state.membership_state.effective().membership(),
                };
                let index = leader.read_index(both, term)?;
                Some((leader.term, index, audited.begun_with(leader.members)))
            });
            let (led_term, index, audited) = confirmed.await.ok()??;
            let basis = Basis::Leads {
                term: led_term.get(),
                asker: Some((follower.get(), term.get())),
            };
            self.auditor.end(audited, basis);
            Some(index)
        })
    }
}

/// The state of a leader at one moment.
struct Leader<'a> {
    term: Term,
    committed: LogId,
    members: &'a Membership,
}

impl Leader<'_> {
    /// Returns the read index if `both`, the leader and a follower, are enough to confirm it.
    fn read_index(&self, both: [MemberId; 2], follower_term: Term) -> Option<Index> {
        // A new leader may not know yet what its predecessors have committed.
        let is_current = convert::term_of(&self.committed) == self.term;
        let is_majority = is_majority(self.members, |id| both.contains(&id));
        let is_confirmed = is_current && is_majority && follower_term == self.term;
        is_confirmed.then(|| convert::entry_index(&self.committed))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether member 1, the leader of term 5, can answer a follower at once.
    fn confirms(voters: u64, committed_term: u64, follower: u64, follower_term: u64) -> bool {
        let leader = Leader {
            term: Term(5),
            committed: convert::log_id(Term(committed_term), 7),
            members: &Membership::new_with_defaults(
                vec![(1..=voters).map(MemberId).collect()],
                (1..=9).map(MemberId),
            ),
        };
        leader
            .read_index([1, follower].map(MemberId), Term(follower_term))
            .is_some()
    }

    #[test]
    fn two_voters_are_a_majority_of_up_to_three() {
        let found = [1, 2, 3, 4, 5].map(|voters| confirms(voters, 5, 2, 5));
        assert_eq!(found, [true, true, true, false, false]);
        assert!(!confirms(3, 5, 9, 5), "a learner has no vote");
        assert!(!confirms(3, 5, 1, 5), "a member has one vote");
    }

    #[test]
    fn the_follower_and_the_last_commit_must_be_of_the_leaders_term() {
        assert!(!confirms(3, 5, 2, 6), "it may have elected a new leader");
        assert!(!confirms(3, 5, 0, 0), "the request names no term");
        assert!(!confirms(3, 4, 2, 5), "more may have been committed");
    }
}
