//! Requests from other members, apart from Raft's own.

use std::sync::Arc;

use futures_util::{Stream, StreamExt as _};
use quorate_core::{codec::decode_command, kv::LeaseId};
use quorate_ids::{ClusterId, Index, MemberId, Term};
use quorate_proto::{
    peer::{self, KeepAliveRequest, KeepAliveResponse},
    refusal::Refusal,
};
use quorate_replication::{
    raft::{Consensus, NotAccepted},
    replica::LeaseAnswer,
};
use quorate_runtime::task;
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::{
    leases::{KEEP_ALIVES_MAX, Leases},
    members::{Reconfiguration, changes},
    proposals::LeaderLog,
    reads::Reads,
    upkeep::{Comparison, CorruptionCheck},
};

/// Answers requests that followers have forwarded to this member, their leader.
pub struct PeerCalls {
    pub(super) consensus: Consensus,
    pub(super) log: Arc<LeaderLog>,
    pub(super) reads: Arc<Reads>,
    pub(super) leases: Arc<Leases>,
    pub(super) corruption_check: Arc<CorruptionCheck>,
    pub(super) comparison: Arc<Comparison>,
    pub(super) reconfiguration: Arc<Reconfiguration>,
    pub(super) cluster_id: ClusterId,
}

impl PeerCalls {
    /// Appends proposals, and answers with those that were refused. A malformed command ends the
    /// stream: in the log, it would stop every member that applies it, again after each restart.
    pub fn propose(
        &self,
        mut proposals: Streaming<peer::Proposal>,
    ) -> impl Stream<Item = Result<peer::ProposalRefused, Status>> + Send + use<> {
        // Needs no limit: each refusal is small and belongs to a proposal from a bounded queue.
        let (refusals, mut refused) = mpsc::unbounded_channel();
        let log = self.log.clone();
        task::spawn(async move {
            while let Ok(Some(peer::Proposal {
                request_id,
                command,
                term,
            })) = proposals.message().await
            {
                if let Err(error) = decode_command(&command) {
                    tracing::warn!(
                        code = "malformed-peer-command",
                        %error,
                        "another member has forwarded a malformed command"
                    );
                    let _ = refusals.send(Err(Status::invalid_argument(error.to_string())));
                    return;
                }
                let refusals = refusals.clone();
                let refuse = move |reason| {
                    // If the proposal was in the log, the follower learns its outcome by applying
                    // later entries.
                    if reason == NotAccepted::NotLeader {
                        let _ = refusals.send(Ok(peer::ProposalRefused { request_id }));
                    }
                };
                log.append(request_id, Term(term), command, refuse).await;
            }
        });
        futures_util::stream::poll_fn(move |cx| refused.poll_recv(cx))
    }

    /// Returns the index that a follower must have applied before a linearizable read.
    pub async fn read_index(&self, request: &peer::ReadIndexRequest) -> Result<Index, Status> {
        if self.consensus.leaders.current().leader != Some(self.consensus.member_id()) {
            return Err(Status::failed_precondition("not leader"));
        }
        let confirmed = self
            .consensus
            .reads
            .read_index_with(MemberId(request.member_id), Term(request.term));
        if let Some(index) = confirmed.await {
            return Ok(index);
        }
        self.reads
            .index()
            .await
            .map_err(|error| Status::unavailable(error.to_string()))
    }

    /// Renews leases, and answers in any order.
    pub fn keep_alive(
        &self,
        requests: Streaming<KeepAliveRequest>,
    ) -> impl Stream<Item = Result<KeepAliveResponse, Status>> + Send + use<> {
        let leases = self.leases.clone();
        // The first error ends the stream, because it means that the connection is broken.
        let requests = requests.take_while(|request| std::future::ready(request.is_ok()));
        let answer = move |request: Result<KeepAliveRequest, Status>| {
            let leases = leases.clone();
            async move {
                let KeepAliveRequest { number, lease_id } = request?;
                let answer = match LeaseId::new(lease_id) {
                    Some(id) => leases.keep_alive_here(id).await,
                    None => LeaseAnswer::Gone,
                };
                let answer = to_wire(answer).ok();
                Ok(KeepAliveResponse { number, answer })
            }
        };
        requests.map(answer).buffer_unordered(KEEP_ALIVES_MAX)
    }

    /// Changes the members.
    pub async fn change_members(
        &self,
        request: peer::ChangeMembersRequest,
    ) -> Result<peer::ChangeMembersResponse, Status> {
        changes::answer(&self.reconfiguration, self.cluster_id, request).await
    }

    /// Returns the members of the cluster.
    pub async fn members(&self) -> Result<peer::MembersResponse, Status> {
        let members = self.reconfiguration.members(&self.reads).await;
        let members = members.map_err(|error| match error {
            crate::NodeError::NoLeader => Refusal::NoLeader.into(),
            crate::NodeError::Timeout => Refusal::Timeout.into(),
            other => Status::unavailable(other.to_string()),
        })?;
        Ok(changes::to_wire(Some(self.cluster_id), &members))
    }

    /// Returns the hash of the keys at a revision, to be compared with that of another member.
    pub async fn hash_kv(&self, revision: i64) -> Result<peer::HashKvResponse, Status> {
        let hash = self.corruption_check.hash(revision).await;
        let hash = hash.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(peer::HashKvResponse {
            hash: hash.hash,
            compact_revision: hash.compact_revision,
        })
    }

    /// Returns the running hash at the index of the caller's.
    pub async fn running_hash(&self, other: peer::HashMark) -> peer::RunningHashResponse {
        let hash = self.comparison.answer(other.into()).await;
        peer::RunningHashResponse { hash }
    }

    /// Returns the remaining time of a lease.
    pub async fn time_to_live(&self, id: LeaseId) -> Result<peer::LeaseResponse, Status> {
        to_wire(self.leases.time_to_live_here(id).await)
    }
}

fn to_wire(answer: LeaseAnswer) -> Result<peer::LeaseResponse, Status> {
    match answer {
        LeaseAnswer::Unavailable | LeaseAnswer::Replicate => {
            Err(Status::failed_precondition("not leader"))
        }
        LeaseAnswer::Gone => Ok(peer::LeaseResponse { lease: None }),
        LeaseAnswer::Alive(times) => Ok(peer::LeaseResponse {
            lease: Some(peer::LeaseTimes {
                ttl_s: times.ttl_s,
                granted_ttl_s: times.granted_ttl_s,
            }),
        }),
    }
}
