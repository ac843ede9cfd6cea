//! What must be applied before a linearizable read (Ongaro, "Consensus: Bridging Theory and
//! Practice", §6.4).
//!
//! The leader's commit index covers all acknowledged writes if no newer leader was elected before the
//! read began. This is certain if a majority has still been in the leader's term since then. Usually,
//! heartbeats show this. But a follower sends its term with its request, so none are needed if both
//! members together are a majority, as in a cluster of three.

use openraft::{ReadPolicy, errors::RaftError};
use quorate_runtime::BoxFuture;

use super::{consensus::Consensus, convert, types::Membership};

/// Log position that must be applied before a linearizable read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadIndex {
    /// Term of the leader that has confirmed the position.
    pub term: u64,
    /// Log index.
    pub index: u64,
}

/// Why there is no read index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadIndexError {
    /// This member is not the leader, or a majority has not confirmed its leadership in time.
    NotLeader,
    /// Raft has stopped.
    Stopped,
}

impl Consensus {
    /// Returns the index that must be applied before a linearizable read. After this call began, a
    /// majority has confirmed that this member leads.
    pub fn read_index(&self) -> BoxFuture<'_, Result<ReadIndex, ReadIndexError>> {
        Box::pin(async move {
            if self.leaders.is_stopped() {
                return Err(ReadIndexError::Stopped);
            }
            match self.raft.get_read_linearizer(ReadPolicy::ReadIndex).await {
                Ok(linearizer) => {
                    // Its term is that of the confirmed leader.
                    let log_id = linearizer.read_log_id().log_id();
                    let (term, index) = (convert::term_of(log_id), convert::entry_index(log_id));
                    Ok(ReadIndex { term, index })
                }
                Err(RaftError::APIError(_)) => Err(ReadIndexError::NotLeader),
                Err(RaftError::Fatal(_)) => Err(ReadIndexError::Stopped),
            }
        })
    }

    /// Returns the term of the durable vote. This member has not helped to elect a leader of a later
    /// term, nor acknowledged its entries.
    pub fn saved_term(&self) -> u64 {
        let vote = self.log_store.saved_vote();
        vote.map_or(0, |vote| vote.leader_id.term)
    }

    /// Returns the index for the reads of a follower, if no other member has to be asked. `term` must
    /// be its [`Self::saved_term`] at some time after these reads began.
    pub fn read_index_with(&self, follower: u64, term: u64) -> BoxFuture<'_, Option<u64>> {
        let both = [self.member_id(), follower];
        Box::pin(async move {
            if self.leaders.is_stopped() {
                return None;
            }
            let index = self.raft.with_raft_state(move |state| {
                let leads =
                    state.server_state.is_leader() && state.vote_ref().leader_id.term == term;
                // A new leader may not know yet what its predecessors have committed.
                let committed = state.local_committed();
                let committed = committed.filter(|it| convert::term_of(it) == term)?;
                let members = state.membership_state.effective().membership();
                (leads && is_majority(members, both)).then(|| convert::entry_index(committed))
            });
            index.await.ok()?
        })
    }
}

fn is_majority(membership: &Membership, both: [u64; 2]) -> bool {
    membership.get_joint_config().iter().all(|voters| {
        let votes = voters.iter().filter(|id| both.contains(id)).count();
        votes > voters.len() / 2
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_voters_are_a_majority_of_up_to_three() {
        let of = |voters| Membership::new_with_defaults(vec![(1..=voters).collect()], 1..=9);
        let found = [1, 2, 3, 4, 5].map(|voters| is_majority(&of(voters), [1, 2]));
        assert_eq!(found, [true, true, true, false, false]);
        assert!(!is_majority(&of(3), [1, 9]), "a learner has no vote");
        assert!(!is_majority(&of(3), [1, 1]), "a member has one vote");
    }
}
