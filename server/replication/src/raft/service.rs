//! Handles Raft calls from other members.

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use openraft::raft::VoteResponse;
use quorate_proto::peer;
use quorate_storage::Progress;
use tonic::Status;

use super::{
    applier::Raft,
    contact::LeaderContact,
    convert,
    progress::Acknowledged,
    snapshot::{receive::Receiver, send::Transfers},
    types::TypeConfig,
};
use crate::peers::PeersMetrics;

/// Handles Raft calls from other members.
#[derive(Clone)]
pub(super) struct RaftService {
    pub(super) raft: Raft,
    pub(super) snapshots: Receiver,
    pub(super) transfers: Transfers,
    pub(super) contact: LeaderContact,
    pub(super) acknowledged: Acknowledged,
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

fn answered(
    response: Result<VoteResponse<TypeConfig>, impl std::fmt::Display>,
) -> Result<peer::VoteResponse, Status> {
    Ok(convert::vote_response_to_wire(&response.map_err(stopped)?))
}

impl RaftService {
    /// Appends the entries of each request, and answers in order. A broken or malformed request
    /// stream ends the answers.
    pub(super) fn append(
        &self,
        requests: impl Stream<Item = Result<peer::AppendRequest, Status>> + Unpin + Send + 'static,
    ) -> BoxStream<'static, Result<peer::AppendResponse, Status>> {
        let parts = (requests, self.clone());
        let requests = stream::unfold(parts, |(mut requests, service)| async move {
            let request = requests.next().await?.ok()?;
            let durable = request.leader_durable.map(convert::log_id_from_wire);
            let request = convert::append_from_wire(request).ok()?;
            let leader = request.vote.leader_id;
            service.contact.heard(leader.term);
            let progress = Progress {
                term: leader.term,
                last: durable.as_ref().map(convert::log_position),
            };
            service.acknowledged.note(leader.voted_for, progress);
            Some((request, (requests, service)))
        });
        let answers = self.raft.stream_append(Box::pin(requests));
        let to_wire = |answer: Result<_, _>| answer.map(convert::appended_to_wire).map_err(stopped);
        Box::pin(answers.map(to_wire))
    }

    /// Handles a request for this member's vote.
    pub(super) async fn vote(
        &self,
        request: peer::VoteRequest,
    ) -> Result<peer::VoteResponse, Status> {
        let request = convert::vote_request_from_wire(request)?;
        let candidate = request.vote.leader_id;
        self.acknowledged
            .note_term(candidate.voted_for, candidate.term);
        answered(self.raft.vote(request).await)
    }

    /// Handles a pre-vote request, which does not change this member's state.
    pub(super) async fn pre_vote(
        &self,
        request: peer::VoteRequest,
    ) -> Result<peer::VoteResponse, Status> {
        let request = convert::vote_request_from_wire(request)?;
        answered(self.raft.pre_vote(request).await)
    }

    /// Handles a transfer of leadership to this member, which then starts an election at once, or
    /// to another one.
    pub(super) async fn transfer_leader(
        &self,
        request: peer::TransferLeaderRequest,
    ) -> Result<peer::TransferLeaderResponse, Status> {
        let request = convert::transfer_from_wire(request)?;
        let answer = self
            .raft
            .handle_transfer_leader(request)
            .await
            .map_err(stopped)?;
        let declined = answer
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        Ok(peer::TransferLeaderResponse { declined })
    }

    /// Receives a checkpoint into a file and installs it.
    pub(super) fn snapshot<S>(
        &self,
        peers: PeersMetrics,
        parts: S,
    ) -> impl Stream<Item = Result<peer::SnapshotResponse, Status>> + Send + use<S>
    where
        S: Stream<Item = Result<peer::SnapshotRequest, Status>> + Unpin + Send + 'static,
    {
        let mut answers = self.snapshots.serve(self.raft.clone(), peers, parts);
        stream::poll_fn(move |cx| answers.poll_recv(cx))
    }
}
