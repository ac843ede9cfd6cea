//! Implements openraft's network traits with the peer protocol. Appends, votes and snapshots share
//! one connection to each peer.

use std::{future::Future, iter, sync::Arc, time::Duration};

use openraft::{
    OptionalSend, RaftNetworkFactory,
    alias::SnapshotOf,
    errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable},
    network::{Backoff, NetBackoff, NetSnapshot, NetTransferLeader, NetVote, RPCOption},
    raft::{
        SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse, VoteRequest, VoteResponse,
    },
};
use quorate_ids::MemberId;
use quorate_runtime::clock;
use tonic::Status;

use super::{
    convert,
    disks::Disks,
    log_store::LogStore,
    priorities::Priorities,
    progress::Acknowledged,
    reach::Reach,
    snapshot::{
        StoredSnapshot,
        send::{self, Broken, Transfers},
    },
    traffic::{Tap, TracedPeer},
    types::{TypeConfig, Vote},
};
use crate::{
    peers::{PeerMetrics, Peers},
    replica::Replica,
};

mod append;

/// Pause between two attempts to reach a peer.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Creates a [`Link`] to each peer.
#[derive(Clone)]
pub(super) struct Network {
    pub(super) peers: Arc<Peers>,
    pub(super) replica: Arc<Replica>,
    pub(super) transfers: Transfers,
    pub(super) tap: Tap,
    pub(super) acknowledged: Acknowledged,
    pub(super) disks: Disks,
    pub(super) reach: Reach,
    pub(super) priorities: Priorities,
    pub(super) log_store: LogStore,
    /// An append request that is not answered within this time fails its stream.
    pub(super) append_patience: Duration,
}

impl RaftNetworkFactory<TypeConfig> for Network {
    type Network = Link;

    async fn new_client(&mut self, target: MemberId, _node: &()) -> Link {
        Link {
            member_id: self.peers.member_id(),
            peer_id: target,
            replica: self.replica.clone(),
            metrics: self.peers.metrics().of(target),
            acknowledged: self.acknowledged.clone(),
            disks: self.disks.clone(),
            reach: self.reach.clone(),
            priorities: self.priorities.clone(),
            log_store: self.log_store.clone(),
            peer: TracedPeer::new(self.peers.clone(), target, self.tap.clone()),
            transfers: self.transfers.clone(),
            append_patience: self.append_patience,
            heartbeats: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: MemberId, node: &()) -> Link {
        let link = self.new_client(target, node).await;
        Link {
            heartbeats: Some(append::Heartbeats::default()),
            ..link
        }
    }
}

/// Client for one peer.
pub(super) struct Link {
    member_id: MemberId,
    peer_id: MemberId,
    replica: Arc<Replica>,
    metrics: Arc<PeerMetrics>,
    acknowledged: Acknowledged,
    disks: Disks,
    reach: Reach,
    priorities: Priorities,
    log_store: LogStore,
    peer: TracedPeer,
    transfers: Transfers,
    append_patience: Duration,
    /// Set if this client sends only heartbeats.
    heartbeats: Option<append::Heartbeats>,
}

type RpcError = RPCError<TypeConfig>;

impl Link {
    /// Counts a failed call.
    fn counted<T>(&self, answer: Result<T, RpcError>) -> Result<T, RpcError> {
        if answer.is_err() {
            self.metrics.failed();
        }
        answer
    }
}

/// The peer was unreachable or refused the request. openraft backs off.
fn unreachable(status: &Status) -> RpcError {
    RPCError::Unreachable(Unreachable::from_string(status.message()))
}

/// The peer did not answer in time. openraft retries immediately.
fn timed_out(what: &str) -> RpcError {
    RPCError::Network(NetworkError::from_string(format!(
        "{what}: no answer in time"
    )))
}

async fn within<T>(
    limit: Duration,
    what: &str,
    call: impl Future<Output = Result<T, Status>>,
) -> Result<T, RpcError> {
    match clock::timeout(limit, call).await {
        Ok(Ok(response)) => Ok(response),
        Ok(Err(status)) => Err(unreachable(&status)),
        Err(_) => Err(timed_out(what)),
    }
}

fn malformed(error: convert::Malformed) -> RpcError {
    unreachable(&error.into())
}

/// Returns the vote that a leader adopts when a peer refuses it with the vote of a later term.
///
/// That vote can be for the leader itself, if its directory was set back. openraft would adopt it, and go on
/// leading the earlier term. A vote for the peer deposes the leader, and elects nobody: in that term, the peer
/// has voted for another member.
fn deposing(higher: Vote, member_id: MemberId, peer_id: MemberId) -> Vote {
    match higher.leader_id.voted_for == member_id {
        true => Vote::new(higher.leader_id.term, peer_id),
        false => higher,
    }
}

/// After a timeout, the transfer may continue immediately. Other errors need a pause.
fn broken(error: Broken) -> RpcError {
    match error {
        Broken::Silent => timed_out("snapshot"),
        other => RPCError::Unreachable(Unreachable::from_string(other.to_string())),
    }
}

impl NetBackoff<TypeConfig> for Link {
    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(iter::repeat(RETRY_INTERVAL)))
    }
}

impl NetVote<TypeConfig> for Link {
    async fn vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = convert::vote_request_to_wire(&request);
        let (call, _pending) = (self.peer.vote(request), self.log_store.voting().begin());
        let response = self.counted(within(option.hard_ttl(), "vote", call).await)?;
        let response = convert::vote_response_from_wire(response).map_err(malformed)?;
        // The peer saves the vote in its answer before it answers, whether or not it grants the
        // request.
        let term = convert::term_of_vote(&response.vote);
        self.acknowledged.note_term(self.peer_id, term);
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = convert::vote_request_to_wire(&request);
        let call = self.peer.pre_vote(request);
        let response = self.counted(within(option.hard_ttl(), "pre-vote", call).await)?;
        convert::vote_response_from_wire(response).map_err(malformed)
    }
}

impl NetTransferLeader<TypeConfig> for Link {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let request = convert::transfer_to_wire(&request);
        let call = self.peer.transfer_leader(request);
        let response = within(option.hard_ttl(), "leader transfer", call).await?;
        if !response.declined.is_empty() {
            tracing::info!(reason = response.declined, "peer declined leadership");
        }
        Ok(Ok(()))
    }
}

impl NetSnapshot<TypeConfig> for Link {
    type SnapshotData = StoredSnapshot;

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<TypeConfig, StoredSnapshot>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let (began, running) = (clock::now(), self.metrics.snapshots_sent.begin());
        let send = send::send(&self.peer, vote, snapshot.snapshot, self.transfers.clone());
        let answer = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            sent = self.peer.audited(send) => sent,
        };
        let mut answer = answer.map_err(broken)?;
        if answer.leader_id.term > vote.leader_id.term {
            answer = deposing(answer, self.member_id, self.peer_id);
        }
        running.succeeded(began.elapsed());
        Ok(SnapshotResponse::new(answer))
    }
}
