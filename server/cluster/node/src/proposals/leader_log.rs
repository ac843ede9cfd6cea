//! Appends commands to this member's log while it leads.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use quorate_core::{Command, auth::Author, codec::encode_command, command::Proposal};
use quorate_ids::Term;
use quorate_probe::probe;
use quorate_replication::{
    raft::{Consensus, NotAccepted},
    replica::{Lost, Replica, Requester},
};
use quorate_runtime::clock;

use crate::Setup;

/// The log of this member, for commands of its own and of its followers.
pub(crate) struct LeaderLog {
    replica: Arc<Replica>,
    consensus: Consensus,
    request_timeout: Duration,
}

impl LeaderLog {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            request_timeout: setup.options.limits.request_timeout,
        }
    }

    fn new_request_id(&self) -> u64 {
        self.replica.proposals.new_id()
    }

    /// Appends an encoded command if this member leads in `term`. Calls `refused` if it was not
    /// accepted.
    pub(crate) async fn append(
        &self,
        request_id: u64,
        term: Term,
        command: Bytes,
        refused: impl FnOnce(NotAccepted) + Send + 'static,
    ) {
        if self.consensus.status.leading_term() != Some(term) {
            probe!(ProposalRefused);
            refused(NotAccepted::NotLeader);
            return;
        }
        self.stamp(request_id, term, command, refused).await;
    }

    /// Proposes a command of the leader itself, without waiting until it is applied. Calls
    /// `refused` if it was not accepted.
    pub(crate) async fn propose(
        &self,
        term: Term,
        command: &Command,
        refused: impl FnOnce(NotAccepted) + Send + 'static,
    ) {
        self.stamp(self.new_request_id(), term, self.encode(command), refused)
            .await;
    }

    /// Like [`Self::propose`], but waits until this member has applied the command. Returns `None`
    /// if it was refused or its outcome is unknown.
    pub(crate) async fn apply(&self, term: Term, command: &Command) -> Option<()> {
        let request_id = self.new_request_id();
        let deadline = clock::now() + self.request_timeout;
        let heard = self
            .replica
            .proposals
            .wait(request_id, term, deadline, Requester::default());
        let replica = self.replica.clone();
        let refused = move |_| replica.proposals.lost(request_id, Lost::Unknown);
        self.stamp(request_id, term, self.encode(command), refused)
            .await;
        heard.await.ok()?.ok().map(drop)
    }

    /// Adds a timestamp to an encoded command and proposes it.
    async fn stamp(
        &self,
        request_id: u64,
        term: Term,
        command: Bytes,
        refused: impl FnOnce(NotAccepted) + Send + 'static,
    ) {
        let proposal = self.stamped(request_id, term, command);
        self.consensus.propose(&proposal, term, refused).await;
    }

    /// Returns a proposal of the leader itself, which the caller appends.
    pub(crate) fn proposal(&self, term: Term, command: &Command) -> Proposal {
        self.stamped(self.new_request_id(), term, self.encode(command))
    }

    fn stamped(&self, request_id: u64, term: Term, command: Bytes) -> Proposal {
        Proposal {
            request_id,
            time_ms: self.replica.clock.stamp_ms(term),
            command,
        }
    }

    fn encode(&self, command: &Command) -> Bytes {
        debug_assert!(
            self.replica.with_state(|state| state.supports(command)),
            "all members can apply what the leader proposes"
        );
        let mut encoded = Vec::new();
        encode_command(&Author::Member, command, &mut encoded);
        encoded.into()
    }
}
