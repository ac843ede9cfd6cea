//! Implements openraft's network traits with the peer protocol.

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
use quorate_proto::peer;
use quorate_runtime::{backoff::jitter, clock};
use quorate_storage::Storage;
use tonic::Status;

use super::{
    config::ConsensusOptions,
    confirmations::Confirmations,
    convert,
    leaders::SharedMachine,
    log_store::LogStore,
    progress::Acknowledged,
    purge::Purges,
    snapshot::{
        StoredSnapshot,
        send::{self, Broken, Transfers},
    },
    traffic::{Tap, TracedPeer},
    types::{TypeConfig, Vote},
    workarounds::deposing,
};
use crate::{
    leadership::{Event, Machine, Options},
    peers::{PeerMetrics, Peers},
    replica::Replica,
};

mod append;
mod heartbeats;
mod lent;

/// Pause between two attempts to reach a peer.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// What both ends of the calls between members need. It exists before Raft does.
pub(super) struct Network {
    pub(super) peers: Arc<Peers>,
    pub(super) replica: Arc<Replica>,
    pub(super) log_store: LogStore,
    pub(super) machine: Arc<SharedMachine>,
    pub(super) acknowledged: Acknowledged,
    pub(super) confirmations: Confirmations,
    pub(super) transfers: Transfers,
    pub(super) purges: Purges,
    pub(super) tap: Tap,
    pub(super) election_timeout: Duration,
}

impl Network {
    pub(super) fn new(
        options: &ConsensusOptions,
        storage: &Storage,
        log_store: LogStore,
        replica: Arc<Replica>,
        peers: Arc<Peers>,
        tap: Tap,
    ) -> Arc<Self> {
        let rules = Options {
            member_id: options.member_id,
            heartbeat_interval: options.heartbeat_interval,
            election_timeout: options.election_timeout,
            priority: options.leader_priority,
            probation: options.leader_probation,
            jitter,
        };
        Arc::new(Self {
            peers,
            replica,
            machine: SharedMachine::new(Machine::new(rules, clock::now())),
            acknowledged: Acknowledged::shown_by(log_store.saved_vote()),
            log_store,
            confirmations: Confirmations::default(),
            transfers: Transfers::new(storage.state_files()),
            purges: Purges::default(),
            tap,
            election_timeout: options.election_timeout,
        })
    }
}

/// Creates a [`Link`] to each peer.
pub(super) struct LinkFactory(pub(super) Arc<Network>);

impl RaftNetworkFactory<TypeConfig> for LinkFactory {
    type Network = Link;

    async fn new_client(&mut self, target: MemberId, _node: &()) -> Link {
        let network = self.0.clone();
        Link {
            peer_id: target,
            metrics: network.peers.metrics().of(target),
            peer: TracedPeer::new(network.peers.clone(), target, network.tap.clone()),
            network,
            heartbeats: None,
        }
    }

    async fn new_heartbeat_client(&mut self, target: MemberId, node: &()) -> Link {
        let link = self.new_client(target, node).await;
        Link {
            heartbeats: Some(heartbeats::Heartbeats::default()),
            ..link
        }
    }
}

/// Client for one peer.
pub(super) struct Link {
    network: Arc<Network>,
    peer_id: MemberId,
    metrics: Arc<PeerMetrics>,
    peer: TracedPeer,
    /// Set if this client sends only heartbeats.
    heartbeats: Option<heartbeats::Heartbeats>,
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
        let (call, _pending) = (
            self.peer.vote(request),
            self.network.log_store.voting().begin(),
        );
        let response = self.counted(within(option.hard_ttl(), "vote", call).await)?;
        let response = convert::vote_response_from_wire(response).map_err(malformed)?;
        // The peer saves the vote in its answer before it answers, whether or not it grants the
        // request.
        let term = convert::term_of_vote(&response.vote);
        self.network.acknowledged.note_term(self.peer_id, term);
        Ok(response)
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RpcError> {
        let request = convert::vote_request_to_wire(&request);
        let call = self.peer.pre_vote(request);
        let mut response = self.counted(within(option.hard_ttl(), "pre-vote", call).await)?;
        response.granted &= !self.network.machine.lock().yields(clock::now());
        convert::vote_response_from_wire(response).map_err(malformed)
    }
}

impl NetTransferLeader<TypeConfig> for Link {
    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RpcError> {
        let request = peer::TransferLeaderRequest {
            slow_sync_us: convert::micros(self.network.machine.lock().slow_leader_sync()),
            ..convert::transfer_to_wire(&request)
        };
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
        let machine = &self.network.machine;
        if !machine.lock().may_send_snapshot(self.peer_id, clock::now()) {
            // openraft asks again, with the checkpoint that is the newest by then.
            return Err(RpcError::Unreachable(Unreachable::from_string("snapshots pause")).into());
        }
        let (began, running) = (clock::now(), self.metrics.snapshots_sent.begin());
        let send = send::send(
            &self.peer,
            vote,
            snapshot.snapshot,
            self.network.log_store.term_edges.all(),
            self.network.transfers.clone(),
        );
        let answer = tokio::select! {
            biased;
            closed = cancel => return Err(StreamingError::Closed(closed)),
            sent = self.peer.audited(send) => sent,
        };
        if !answer.as_ref().is_err_and(Broken::is_interruption) {
            machine.record(Event::SnapshotSent(self.peer_id));
        }
        let mut answer = answer.map_err(broken)?;
        if answer.leader_id.term > vote.leader_id.term {
            answer = deposing(answer, self.network.peers.member_id(), self.peer_id);
        }
        running.succeeded(began.elapsed());
        Ok(SnapshotResponse::new(answer))
    }
}
