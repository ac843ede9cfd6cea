//! Forwards proposals from a follower to the leader.

use std::sync::Arc;

use futures_util::Stream;
use quorate_ids::MemberId;
use quorate_proto::peer::{Proposal, ProposalRefused};
use quorate_replication::{
    peers::PeerClient,
    replica::{Lost, Replica},
};
use tokio::sync::mpsc::error::TrySendError;
use tonic::{Response, Status, Streaming};

use crate::{
    Setup,
    leader_streams::{Call, LeaderStream, LeaderStreams},
};

pub(super) struct Forwarder {
    replica: Arc<Replica>,
    streams: LeaderStreams<Propose>,
}

impl Forwarder {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            streams: LeaderStreams::new(setup.peers.clone()),
        }
    }

    /// Length of the longest queue.
    pub(super) fn longest(&self) -> usize {
        self.streams.busiest(LeaderStream::queued)
    }

    /// Queues a proposal for `leader`. Its request is answered when this member applies the entry,
    /// or ends here if the proposal is refused.
    pub(super) fn forward(&self, leader: MemberId, proposal: Proposal) {
        let request_id = proposal.request_id;
        let stream = self.streams.to(leader, || Propose(self.replica.clone()));
        let lost = match stream.send(proposal) {
            Ok(()) => return,
            Err(TrySendError::Full(_)) => Lost::Overloaded,
            Err(TrySendError::Closed(_)) => Lost::NotProposed,
        };
        self.replica.proposals.lost(request_id, lost);
    }
}

/// A stream of proposals. The leader answers only those that it refuses.
struct Propose(Arc<Replica>);

impl Call for Propose {
    type Request = Proposal;
    type Response = ProposalRefused;

    const NAME: &str = "proposals";

    async fn start(
        leader: &PeerClient,
        requests: impl Stream<Item = Proposal> + Send + 'static,
    ) -> Result<Response<Streaming<ProposalRefused>>, Status> {
        leader.transfer_rpc().propose(requests).await
    }

    fn receive(&self, refused: ProposalRefused) {
        self.0.proposals.lost(refused.request_id, Lost::NotProposed);
    }

    /// Proposals that were sent may be in the leader's log, so their requests continue to wait.
    fn end(&self, unsent: impl Iterator<Item = Proposal>) {
        for Proposal { request_id, .. } in unsent {
            self.0.proposals.lost(request_id, Lost::NotProposed);
        }
    }
}
