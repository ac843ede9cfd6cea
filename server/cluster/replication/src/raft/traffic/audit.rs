//! Lets the simulator check why a read or a keep-alive counts as confirmed. What is reported here is
//! collected apart from what Raft itself relies on.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
};

use quorate_ids::{MemberId, Term};
use quorate_probe::probe;
use quorate_proto::peer::{AppendRequest, AppendResponse, append_response};

use super::Tap;
use crate::raft::{RaftStatus, types::Membership};

/// A position in the order of the events of one member.
pub type Moment = u64;

/// Observes the confirmations of one member. Implementations must be fast and must not call back into
/// the server.
pub trait Audit: Send + Sync {
    /// Returns a later moment than each earlier call.
    fn moment(&self) -> Moment;

    /// Called when a peer has accepted the term of a request that this member `sent`.
    fn accepted(&self, peer_id: u64, term: u64, sent: Moment);

    /// Called when this member treats a read or a keep-alive as confirmed.
    fn confirmed(&self, confirmation: &Confirmation, basis: Basis);
}

/// The confirmation of a read or a keep-alive.
pub struct Confirmation {
    /// The member that needs it.
    pub member_id: u64,
    /// When it began.
    pub began: Moment,
    /// The voters at its beginning and at its end.
    pub voters: [Vec<u64>; 2],
}

/// What a member relies on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Basis {
    /// Nothing, because it is the only member.
    Alone,
    /// The answers to its requests as the leader.
    Leads {
        /// Its term.
        term: u64,
        /// The follower that asks for a read index, and the term in its request.
        asker: Option<(u64, u64)>,
    },
    /// The leader's answer to a request for a read index.
    Asked {
        /// When this request was sent.
        sent: Moment,
    },
}

impl Basis {
    /// The basis of a leader that no follower has asked.
    pub fn leads(term: Term) -> Self {
        Self::Leads {
            term: term.get(),
            asker: None,
        }
    }
}

/// A confirmation that has begun. Empty without an [`Audit`].
#[must_use]
pub struct Audited(Option<Box<Confirmation>>);

impl Audited {
    /// Replaces the initial voters, which came from Raft's metrics, with those in Raft's state. Metrics lag.
    pub(in crate::raft) fn begun_with(mut self, members: &Membership) -> Self {
        if let Some(confirmation) = &mut self.0 {
            let voters: Vec<u64> = members.voter_ids().map(MemberId::get).collect();
            probe!(ReadWithNewVoters if voters != confirmation.voters[0]);
            confirmation.voters[0] = voters;
        }
        self
    }
}

/// Reports the confirmations of this member to its [`Audit`], if it has one.
#[derive(Clone)]
pub struct Auditor {
    audit: Option<Arc<dyn Audit>>,
    status: RaftStatus,
}

impl Auditor {
    pub(in crate::raft) fn new(tap: &Tap, status: RaftStatus) -> Self {
        let audit = tap.audit.clone();
        Self { audit, status }
    }

    fn voters(&self) -> Vec<u64> {
        self.status
            .voters()
            .into_iter()
            .map(MemberId::get)
            .collect()
    }

    /// The present moment; 0 without an [`Audit`].
    pub fn moment(&self) -> Moment {
        self.audit.as_ref().map_or(0, |audit| audit.moment())
    }

    /// Call this when a read or a keep-alive begins to need a confirmation.
    pub fn begin(&self) -> Audited {
        Audited(self.audit.as_ref().map(|audit| {
            Box::new(Confirmation {
                member_id: self.status.member_id.get(),
                began: audit.moment(),
                voters: [self.voters(), Vec::new()],
            })
        }))
    }

    /// Call this when it has one.
    pub fn end(&self, audited: Audited, basis: Basis) {
        if let (Some(audit), Some(mut confirmation)) = (&self.audit, audited.0) {
            confirmation.voters[1] = self.voters();
            audit.confirmed(&confirmation, basis);
        }
    }
}

/// Reports the answers on one stream of append requests.
pub(super) struct AuditedStream {
    audit: Arc<dyn Audit>,
    peer_id: u64,
    /// Term and moment of the requests without an answer, oldest first.
    unanswered: Mutex<VecDeque<(u64, Moment)>>,
}

impl AuditedStream {
    pub(super) fn new(tap: &Tap, peer_id: u64) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            audit: tap.audit.clone()?,
            peer_id,
            unanswered: Mutex::default(),
        }))
    }

    pub(super) fn sent(&self, request: &AppendRequest) {
        let term = request.vote.as_ref().map_or(0, |vote| vote.term);
        self.unanswered().push_back((term, self.audit.moment()));
    }

    pub(super) fn arrived(&self, answer: &AppendResponse) {
        use append_response::Result::{Conflict, Matched};
        let request = self.unanswered().pop_front();
        if let (Some((term, sent)), Some(Matched(_) | Conflict(_))) = (request, &answer.result) {
            self.audit.accepted(self.peer_id, term, sent);
        }
    }

    fn unanswered(&self) -> MutexGuard<'_, VecDeque<(u64, Moment)>> {
        let unanswered = self.unanswered.lock();
        unanswered.expect("no holder of this lock panics")
    }
}
