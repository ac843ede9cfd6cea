//! Changes of the members.
//!
//! A change is one log entry with a proposal, which changes the replicated state, and with Raft's new
//! configuration, which follows from the new state. Two consecutive configurations differ by at most
//! one voter, so that their majorities overlap (Ongaro's dissertation, section 4.1).

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    time::Duration,
};

use openraft::{
    async_runtime::watch::WatchReceiver as _,
    errors::{ChangeMembershipError, ClientWriteError, RaftError},
    raft::Precondition,
};
use quorate_core::{
    command::Proposal,
    members::{Member, Members, Role},
};
use quorate_ids::{Index, MemberId, Term};
use quorate_runtime::BoxFuture;

use super::{
    consensus::Consensus,
    convert,
    runtime::Instant,
    types::{EncodedProposal, LogId, Membership, Payload},
};

/// The last change of the members that is in the log.
#[derive(Clone, Copy, Debug)]
pub struct LastChange(Option<LogId>);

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

impl Consensus {
    /// Returns the last change of the members. It may not be committed yet.
    pub fn last_member_change(&self) -> LastChange {
        let metrics = self.leaders.server_metrics.borrow_watched();
        LastChange(*metrics.membership_config.log_id())
    }

    /// Changes the members if this member leads in `term`. `proposal` contains the command, and
    /// `members` is its result, computed from a state that includes `last`. Returns the log index of
    /// the change after this member has applied it.
    pub fn change_members(
        &self,
        term: Term,
        last: LastChange,
        proposal: Proposal,
        members: Members,
    ) -> BoxFuture<'_, Result<Index, NotChanged>> {
        Box::pin(async move {
            if self.leaders.is_stopped() {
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

    /// If this member leads, returns the log index up to which a member has stored the log; 0 if it is
    /// unknown.
    pub fn replicated(&self, member_id: MemberId) -> Index {
        let metrics = self.leaders.data_metrics.borrow_watched();
        let known = metrics
            .replication
            .as_ref()
            .and_then(|all| all.get(&member_id));
        known
            .and_then(Option::as_ref)
            .map_or(Index(0), convert::entry_index)
    }

    /// If this member leads, returns for each other member the age of the newest request that it has answered.
    pub fn silences(&self) -> BTreeMap<MemberId, Duration> {
        let metrics = self.leaders.data_metrics.borrow_watched();
        let now = <Instant as openraft_rt::Instant>::now();
        let heard = metrics.heartbeat.iter().flatten();
        let others = heard.filter(|(id, _)| **id != self.member_id());
        others
            .filter_map(|(id, at)| Some((*id, now - **at.as_ref()?)))
            .collect()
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
