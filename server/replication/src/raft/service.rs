//! Handles Raft calls from other members.

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use quorate_proto::peer;
use quorate_storage::Progress;
use tonic::Status;

use super::{
    applier::Raft,
    contact::LeaderContact,
    convert,
    disks::Disks,
    failover,
    progress::Acknowledged,
    snapshot::{receive::Receiver, send::Transfers},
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
    pub(super) disks: Disks,
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

impl RaftService {
    /// Appends the entries of each request, and answers in order. A broken or malformed request
    /// stream ends the answers.
    pub(super) fn append(
        &self,
        requests: impl Stream<Item = Result<peer::AppendRequest, Status>> + Unpin + Send + 'static,
    ) -> BoxStream<'static, Result<peer::AppendResponse, Status>> {
        let parts = (requests, self.clone(), None);
        let requests = stream::unfold(parts, |(mut requests, service, open)| async move {
            let request = requests.next().await?.ok()?;
            let durable = request.leader_durable.map(convert::log_id_from_wire);
            service.disks.set_majority_us(request.majority_sync_us);
            let request = convert::append_from_wire(request).ok()?;
            let leader = request.vote.leader_id;
            let open = open.unwrap_or_else(|| service.contact.open(leader.term));
            service.contact.heard(leader.term);
            let progress = Progress {
                term: leader.term,
                last: durable.as_ref().map(convert::log_position),
            };
            service.acknowledged.note(leader.voted_for, progress);
            Some((request, (requests, service, Some(open))))
        });
        let answers = self.raft.stream_append(Box::pin(requests));
        let disks = self.disks.clone();
        let to_wire = move |answer: Result<_, _>| {
            Ok(peer::AppendResponse {
                sync_us: disks.own_us(),
                ..convert::appended_to_wire(answer.map_err(stopped)?)
            })
        };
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
        let answer = self.raft.vote(request).await.map_err(stopped)?;
        Ok(convert::vote_response_to_wire(&answer))
    }

    /// Handles a pre-vote request, which does not change this member's state.
    pub(super) async fn pre_vote(
        &self,
        request: peer::VoteRequest,
    ) -> Result<peer::VoteResponse, Status> {
        let is_early = request.leader_is_gone;
        let request = convert::vote_request_from_wire(request)?;
        let answer = self.raft.pre_vote(request.clone()).await;
        let mut answer = answer.map_err(stopped)?;
        if is_early {
            answer.vote_granted = failover::grants_early(&self.contact, &request, &answer);
        } else if request.last_log_id < answer.last_log_id {
            self.disks.note_shorter_candidate();
        }
        Ok(peer::VoteResponse {
            has_slow_disk: self.disks.is_slow(),
            ..convert::vote_response_to_wire(&answer)
        })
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
