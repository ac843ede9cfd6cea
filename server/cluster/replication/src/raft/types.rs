//! Type parameters of openraft.

use std::fmt;

use bytes::Bytes;
use openraft::{
    OptionalSend, RaftTypeConfig, alias,
    entry::RaftPayload,
    impls::{BoxedErrorSource, InlineBatch},
    raft::responder::Responder,
    vote::leader_id_std,
};
use quorate_ids::MemberId;

use super::runtime::Runtime;

/// openraft's type configuration: at most one leader per term, as in etcd, and proposals as opaque
/// bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct TypeConfig;

impl RaftTypeConfig for TypeConfig {
    type D = EncodedProposal;
    type R = ();
    type NodeId = MemberId;
    /// Names and URLs of members are in the replicated state.
    type Node = ();
    /// openraft's trait for terms cannot be implemented for a type of another crate.
    type Term = u64;
    type LeaderId = leader_id_std::LeaderId<u64, MemberId>;
    type Vote = openraft::Vote<Self::LeaderId>;
    type Membership = Membership;
    type MembershipEdit = openraft::ChangeMembers<MemberId, ()>;
    type Payload = Payload;
    type Entry = openraft::Entry<leader_id_std::CommittedLeaderId<u64>, Self::Payload>;
    type AsyncRuntime = Runtime;
    type Responder<T: OptionalSend + 'static> = Callback<T>;
    type Batch<T: OptionalSend + 'static> = InlineBatch<T>;
    type ErrorSource = BoxedErrorSource;
}

pub(super) type Entry = alias::EntryOf<TypeConfig>;
pub(super) type LogId = alias::LogIdOf<TypeConfig>;
pub(super) type Vote = alias::VoteOf<TypeConfig>;
pub(super) type Membership = openraft::Membership<MemberId, ()>;
pub(super) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(super) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;
pub(super) type CommittedLeaderId = alias::CommittedLeaderIdOf<TypeConfig>;

/// An encoded [`quorate_core::command::Proposal`].
#[derive(Clone, PartialEq, Eq)]
pub(super) struct EncodedProposal(pub(super) Bytes);

impl fmt::Debug for EncodedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl fmt::Display for EncodedProposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} B", self.0.len())
    }
}

/// The content of a log entry. A new leader begins with an empty one.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Payload {
    /// The new configuration, if the proposal changes the members.
    pub(super) membership: Option<Box<Membership>>,
    pub(super) proposal: Option<EncodedProposal>,
}

impl fmt::Display for Payload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.membership, &self.proposal) {
            (Some(membership), _) => fmt::Display::fmt(membership, f),
            (None, Some(proposal)) => fmt::Display::fmt(proposal, f),
            (None, None) => f.write_str("blank"),
        }
    }
}

impl RaftPayload for Payload {
    type D = EncodedProposal;
    type Membership = Membership;

    fn blank() -> Self {
        Self::default()
    }

    fn with_normal(self, proposal: EncodedProposal) -> Self {
        let proposal = Some(proposal);
        Self { proposal, ..self }
    }

    fn with_membership(self, membership: Membership) -> Self {
        let membership = Some(Box::new(membership));
        Self { membership, ..self }
    }

    fn get_membership(&self) -> Option<Membership> {
        self.membership.as_deref().cloned()
    }
}

/// Receives the result of a write, without a task that waits for it.
pub(super) struct Callback<T>(Box<dyn FnOnce(T) + Send>);

impl<T> Callback<T> {
    pub(super) fn new(f: impl FnOnce(T) + Send + 'static) -> Self {
        Self(Box::new(f))
    }
}

impl<T> Responder<TypeConfig, T> for Callback<T>
where
    T: OptionalSend + 'static,
{
    fn on_complete(self, result: T) {
        (self.0)(result);
    }
}
