//! Raft's calls from other members.

use std::sync::{Arc, OnceLock};

use futures_util::{Stream, StreamExt as _};
use quorate_ids::MemberId;
use quorate_proto::peer::{
    AppendRequest, AppendResponse, CommittedRequest, CommittedResponse, SnapshotRequest,
    SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
};
use quorate_runtime::BoxFuture;
use tonic::{Request, Status, Streaming};

use super::{End, Tap, text};
use crate::{
    peers::{PeerMetrics, PeersMetrics},
    raft::{committed, service::RaftService},
};

/// Handles Raft calls from other members, and traces their messages.
#[derive(Clone)]
pub struct TracedService {
    service: RaftService,
    tap: Tap,
    peers: PeersMetrics,
}

impl TracedService {
    pub(in crate::raft) fn new(service: RaftService) -> Self {
        Self {
            tap: service.network.tap.clone(),
            peers: service.network.peers.metrics().clone(),
            service,
        }
    }

    /// Receives the only traced request of a call.
    fn receive<T>(&self, request: Request<T>) -> (End, T) {
        let call = self.tap.answer(request.metadata());
        call.arrived();
        (call, request.into_inner())
    }

    /// Appends the entries of each request, and answers in order.
    pub fn append(
        &self,
        request: Request<Streaming<AppendRequest>>,
    ) -> impl Stream<Item = Result<AppendResponse, Status>> + Send + use<> {
        let call = self.tap.answer(request.metadata());
        let arriving = call.clone();
        // The leader, which is known with the first request.
        let leader = Arc::<OnceLock<Arc<PeerMetrics>>>::default();
        let (peers, sender) = (self.peers.clone(), leader.clone());
        let requests = request.into_inner().inspect(move |request| {
            if let Ok(request) = request {
                arriving.arrived();
                let id = request.vote.as_ref().map_or(0, |vote| vote.voted_for);
                sender
                    .get_or_init(|| peers.of(MemberId(id)))
                    .received(request);
            }
        });
        self.service.append(requests).inspect(move |answer| {
            if let Ok(answer) = answer {
                if let Some(leader) = leader.get() {
                    leader.sent(answer);
                }
                call.sent(|| text::appended(answer));
            }
        })
    }

    /// Handles a request for this member's vote.
    pub fn vote(
        &self,
        request: Request<VoteRequest>,
    ) -> BoxFuture<'_, Result<VoteResponse, Status>> {
        Box::pin(async move {
            let (call, request) = self.receive(request);
            let answer = self.service.vote(request).await?;
            call.sent(|| text::voted("vote", &answer));
            Ok(answer)
        })
    }

    /// Handles a pre-vote request, which does not change this member's state.
    pub fn pre_vote(
        &self,
        request: Request<VoteRequest>,
    ) -> BoxFuture<'_, Result<VoteResponse, Status>> {
        Box::pin(async move {
            let (call, request) = self.receive(request);
            let answer = self.service.pre_vote(request).await?;
            call.sent(|| text::voted("pre-vote", &answer));
            Ok(answer)
        })
    }

    /// Handles a transfer of leadership to this member or to another one.
    pub fn transfer_leader(
        &self,
        request: Request<TransferLeaderRequest>,
    ) -> BoxFuture<'_, Result<TransferLeaderResponse, Status>> {
        Box::pin(async move {
            let (call, request) = self.receive(request);
            let answer = self.service.transfer_leader(request).await?;
            call.sent(|| "hand-over-answer".to_owned());
            Ok(answer)
        })
    }

    /// Receives a checkpoint into a file and installs it. Only its head is traced.
    pub fn snapshot(
        &self,
        request: Request<Streaming<SnapshotRequest>>,
    ) -> impl Stream<Item = Result<SnapshotResponse, Status>> + Send + use<> {
        let (_, parts) = self.receive(request);
        self.service.snapshot(self.peers.clone(), parts)
    }

    /// Sends the newest checkpoint to a member that asks for it. This is not a message of Raft.
    pub fn fetch_snapshot(
        &self,
        answers: Streaming<SnapshotResponse>,
    ) -> impl Stream<Item = Result<SnapshotRequest, Status>> + Send + use<> {
        self.service.network.transfers.serve(answers).map(Ok)
    }

    /// Returns the committed entry that is nearest to an index. This is not a message of Raft, either.
    pub fn committed(
        &self,
        request: CommittedRequest,
    ) -> BoxFuture<'_, Result<CommittedResponse, Status>> {
        Box::pin(async move {
            let nearest = self
                .service
                .network
                .log_store
                .committed_near(request.index)
                .await?;
            Ok(committed::answer(nearest.as_ref()))
        })
    }
}
