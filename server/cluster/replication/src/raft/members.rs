//! Changes of the members.
//!
//! A change is one log entry with a proposal, which changes the replicated state, and with Raft's new
//! configuration, which follows from the new state. Two consecutive configurations differ by at most
//! one voter, so that their majorities overlap (Ongaro's dissertation, section 4.1).

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

use openraft::{
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
    raft::Precondition,
};
use quorate_core::{
    command::Proposal,
    members::{Member, Members, Role, majority},
};
use quorate_ids::{Index, MemberId, Term};
use quorate_runtime::BoxFuture;

use super::{
    applier::Raft,
    convert,
    status::RaftStatus,
    types::{EncodedProposal, LogId, Membership, Payload},
};

/// The last change of the members that is in the log.
#[derive(Clone, Copy, Debug)]
pub struct LastChange(pub(super) Option<LogId>);

impl LastChange {
    /// Log index of the change.
    pub fn index(&self) -> Index {
        self.0.as_ref().map_or(Index(0), convert::entry_index)
    }
}

/// Why a change of the members was not made.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotChanged {
    /// This member is not the leader of the term. The change is in no log.
    NotLeader,
    /// The members have changed since [`LastChange`], another change is in progress, or the leader
    /// has not committed an entry yet. The change is in no log.
    Busy,
    /// The leader was replaced. The change may still be made.
    UnknownOutcome,
}

/// Appends changes of the members.
#[derive(Clone)]
pub struct MemberChanges {
    pub(super) raft: Raft,
    pub(super) status: RaftStatus,
}

impl MemberChanges {
    /// Changes the members if this member leads in `term`. `proposal` contains the command, and
    /// `members` is its result, computed from a state that includes `last`. Returns the log index of
    /// the change after this member has applied it.
    pub fn append(
        &self,
        term: Term,
        last: LastChange,
        proposal: Proposal,
        members: Members,
    ) -> BoxFuture<'_, Result<Index, NotChanged>> {
        Box::pin(async move {
            if self.status.is_stopped() {
                return Err(NotChanged::NotLeader);
            }
            let configuration = configuration(members.iter()).map_err(|_| NotChanged::Busy)?;
            let payload = Payload {
                membership: None,
                proposal: Some(EncodedProposal(proposal.encode())),
            };
            let conditions = [
                Precondition::LastMembershipLogId {
                    last_membership_log_id: last.0,
                },
                Precondition::CommittedLeaderId {
                    committed_leader_id: convert::log_id(term, 0).leader_id,
                },
            ];
            let changed = self
                .raft
                .append_membership(configuration, payload, conditions);
            match changed.await {
                Ok(response) => Ok(convert::entry_index(&response.log_id)),
                Err(RaftError::APIError(error)) => Err(match error {
                    ClientWriteError::ForwardToLeader(_) => NotChanged::NotLeader,
                    ClientWriteError::LogEntryDiscarded(_) => NotChanged::UnknownOutcome,
                    ClientWriteError::PreconditionFailed(_)
                    | ClientWriteError::ChangeMembershipError(
                        ChangeMembershipError::InProgress(_)
                        | ChangeMembershipError::UncommittedLeaderLog(_),
                    ) => NotChanged::Busy,
                    ClientWriteError::ChangeMembershipError(error) => {
                        tracing::error!(
                            code = "raft-failed",
                            %error,
                            "Raft refuses a membership change"
                        );
                        NotChanged::Busy
                    }
                }),
                Err(RaftError::Fatal(_)) => Err(NotChanged::UnknownOutcome),
            }
        })
    }
}

/// Returns Raft's configuration for these members.
pub(super) fn configuration<'a>(
    members: impl IntoIterator<Item = &'a Member>,
) -> io::Result<Membership> {
    let (mut voters, mut all) = (BTreeSet::new(), BTreeMap::new());
    for member in members {
        all.insert(MemberId(member.id), ());
        if member.role == Role::Voter {
            voters.insert(MemberId(member.id));
        }
    }
    Membership::new(vec![voters], all).map_err(io::Error::other)
}

/// Whether the members that count are a majority of the voters. Learners never count.
pub(super) fn is_majority(members: &Membership, counts: impl Fn(MemberId) -> bool) -> bool {
    members.get_joint_config().iter().all(|voters| {
        let votes = voters.iter().filter(|id| counts(**id)).count();
        votes >= majority(voters.len())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn learners_neither_make_nor_prevent_a_majority() {
        let voters = vec![(1..=3).map(MemberId).collect()];
        let members = Membership::new_with_defaults(voters, (1..=5).map(MemberId));
        let counts = |ids: &[u64]| is_majority(&members, |id| ids.contains(&id.get()));
        assert!(counts(&[2, 3]));
        assert!(!counts(&[3, 4, 5]));
    }
}
