//! Lease requests that only the leader can answer. Other members forward them to it.

mod keep_alives;
mod upkeep;

use std::{future::Future, sync::Arc, time::Duration};

use quorate_core::kv::LeaseId;
use quorate_ids::MemberId;
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_replication::{
    peers::Peers,
    raft::Consensus,
    replica::{LeaseAnswer, LeaseTimes, Replica},
};
use quorate_runtime::{Signal, clock};

use self::keep_alives::{KeepAliveStreams, from_wire};
pub(super) use self::{keep_alives::KEEP_ALIVES_MAX, upkeep::LeaseUpkeep};
use super::{NodeError, NodeMetrics, RETRY_INTERVAL, Setup, reads::Reads};

/// Renews leases and tells their remaining time.
pub(super) struct Leases {
    replica: Arc<Replica>,
    consensus: Consensus,
    reads: Arc<Reads>,
    upkeep: Arc<LeaseUpkeep>,
    peers: Arc<Peers>,
    streams: KeepAliveStreams,
    request_timeout: Duration,
    stopping: Signal,
    metrics: Arc<NodeMetrics>,
}

impl Leases {
    pub(super) fn new(setup: &Setup, reads: Arc<Reads>, upkeep: Arc<LeaseUpkeep>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            reads,
            upkeep,
            peers: setup.peers.clone(),
            streams: KeepAliveStreams::new(setup.peers.clone()),
            request_timeout: setup.options.limits.request_timeout,
            stopping: setup.stopping.clone(),
            metrics: setup.metrics.clone(),
        }
    }

    /// Number of keep-alives that wait for a leader.
    pub(super) fn forwarded(&self) -> usize {
        self.streams.longest()
    }

    /// See [`Node::lease_keep_alive`](super::Node::lease_keep_alive).
    pub(super) async fn keep_alive(&self, id: LeaseId) -> Result<Option<LeaseTimes>, NodeError> {
        self.ask_leader(|leader| async move {
            if leader == self.consensus.member_id() {
                return self.keep_alive_here(id).await;
            }
            self.streams.renew(leader, id).await
        })
        .await
    }

    /// See [`Node::lease_time_to_live`](super::Node::lease_time_to_live).
    pub(super) async fn time_to_live(&self, id: LeaseId) -> Result<Option<LeaseTimes>, NodeError> {
        self.ask_leader(|leader| async move {
            if leader == self.consensus.member_id() {
                return self.time_to_live_here(id).await;
            }
            let Some(peer) = self.peers.get(leader) else {
                return LeaseAnswer::Unavailable;
            };
            let request = peer::LeaseRequest { id: id.get() };
            match peer.rpc().lease_time_to_live(request).await {
                Ok(response) => from_wire(response.into_inner()),
                Err(_) => LeaseAnswer::Unavailable,
            }
        })
        .await
    }

    /// Renews a lease on this member, which must be the leader.
    pub(super) async fn keep_alive_here(&self, id: LeaseId) -> LeaseAnswer {
        let ask = async {
            let mut is_newest = false;
            loop {
                let replicated = self.replica.leases.replicated();
                let Some(term) = self.consensus.status.leading_term() else {
                    return LeaseAnswer::Unavailable;
                };
                match self.replica.leases.keep_alive(term, id) {
                    // Leadership must be confirmed after the renewal. If it was confirmed before,
                    // another leader may already have let the lease expire.
                    LeaseAnswer::Alive(times) => {
                        return match self.reads.confirm_leadership().await {
                            Some(confirmed) if confirmed == term => {
                                self.metrics.leases_renewed.increment();
                                LeaseAnswer::Alive(times)
                            }
                            _ => LeaseAnswer::Unavailable,
                        };
                    }
                    LeaseAnswer::Replicate => Box::pin(self.upkeep.propose_renewals(term)).await,
                    // The lease has expired, but its keys remain readable until the expiry is
                    // replicated, which may fail. Like etcd, do not report the lease as gone before
                    // that.
                    LeaseAnswer::Gone if self.replica.with_state(|state| state.has_lease(id)) => {
                        probe!(KeepAliveAwaitsExpiry);
                    }
                    // The lease may have been granted by an entry that this member has not applied
                    // yet: a leader with a slow disk may be the last member to apply what it has
                    // committed.
                    LeaseAnswer::Gone if !is_newest => {
                        if Box::pin(self.reads.barrier()).await.is_err() {
                            return LeaseAnswer::Unavailable;
                        }
                        probe!(LeaseAppliedLate if self.replica.with_state(|it| it.has_lease(id)));
                        is_newest = true;
                        continue;
                    }
                    answer => return answer,
                }
                // If the proposal was refused, try again.
                let _ = Box::pin(clock::timeout(RETRY_INTERVAL, replicated)).await;
            }
        };
        clock::timeout(self.request_timeout, ask)
            .await
            .unwrap_or(LeaseAnswer::Unavailable)
    }

    /// Returns the remaining time of a lease. This member must be the leader.
    pub(super) async fn time_to_live_here(&self, id: LeaseId) -> LeaseAnswer {
        let ask = async {
            // Only a member that has applied all committed entries can tell that a lease does not
            // exist.
            self.reads.barrier().await.ok()?;
            let term = self.consensus.status.leading_term()?;
            Some(self.replica.leases.time_to_live(term, id))
        };
        let answer = clock::timeout(self.request_timeout, ask).await;
        answer.ok().flatten().unwrap_or(LeaseAnswer::Unavailable)
    }

    async fn ask_leader<F, A>(&self, ask: F) -> Result<Option<LeaseTimes>, NodeError>
    where
        F: Fn(MemberId) -> A,
        A: Future<Output = LeaseAnswer>,
    {
        let attempts = async {
            loop {
                if self.stopping.is_raised() {
                    return Err(NodeError::Stopped);
                }
                let Some(leader) = self.consensus.leaders.current().leader else {
                    let found = self.consensus.leaders.wait_for_leader();
                    Box::pin(self.stopping.unless_raised(found)).await;
                    continue;
                };
                // An answer can take several round trips, so only a change of the leader ends the wait.
                match self
                    .consensus
                    .leaders
                    .while_led_by(leader, ask(leader))
                    .await
                {
                    Some(LeaseAnswer::Alive(times)) => return Ok(Some(times)),
                    Some(LeaseAnswer::Gone) => return Ok(None),
                    Some(LeaseAnswer::Unavailable | LeaseAnswer::Replicate) | None => {}
                }
                let pause = clock::sleep(RETRY_INTERVAL);
                Box::pin(self.consensus.leaders.while_led_by(leader, pause)).await;
            }
        };
        clock::timeout(self.request_timeout, attempts)
            .await
            .unwrap_or(Err(NodeError::NoLeader))
    }
}
