//! A member that has started, and its shutdown.

mod backups;

use std::{sync::Arc, time::Duration};

use quorate_admission::{Admission, AdmissionError};
use quorate_net::url::ListenAddr;
use quorate_node::Node;
use quorate_runtime::{BoxFuture, Signal, clock};
use quorate_storage::Log;
use tokio::sync::Notify;

use crate::{
    metrics::Metrics,
    port::{CALLS_TIMEOUT, Port},
};

/// How long a stopping leader waits until another member has taken over.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// Time between the announcement that a connection will be closed and the end of its streams. A
/// client that reopens its streams immediately then connects to another member.
const GOING_AWAY_TIME: Duration = Duration::from_millis(100);

/// How long shutdown waits for files that make the next start more robust.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long shutdown waits for Raft to stop. It takes longer only if the disk is blocked.
const RAFT_STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long shutdown waits for the log to flush. It takes longer only if the disk is full or
/// blocked. The remaining entries have not been acknowledged.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// A running member. Stop it with [`RunningMember::stop`]; dropping it leaves its tasks running.
pub struct RunningMember {
    pub(crate) admission: Arc<Admission>,
    pub(crate) node: Arc<Node>,
    pub(crate) log: Log,
    pub(crate) peers: Port,
    pub(crate) clients: Port,
    pub(crate) monitoring: Port,
    /// Ends the clients' streams that would otherwise never end, such as watches.
    pub(crate) end_streams: Signal,
    pub(crate) client_addrs: Vec<ListenAddr>,
    pub(crate) metrics: Arc<Metrics>,
    pub(crate) check_certificates: Arc<Notify>,
}

impl RunningMember {
    /// Returns the node, for callers in the same process.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// The member's metrics.
    pub fn metrics(&self) -> Arc<Metrics> {
        self.metrics.clone()
    }

    /// Addresses for clients. If port 0 was configured, they contain the port that was assigned.
    pub fn client_addrs(&self) -> &[ListenAddr] {
        &self.client_addrs
    }

    /// Checks immediately whether certificate files have changed, instead of within a second.
    pub fn check_certificates(&self) {
        self.check_certificates.notify_one();
    }

    /// Waits until this member is removed from the cluster. Then it must be stopped. Returns the
    /// reason.
    pub async fn removed(&self) -> AdmissionError {
        self.admission.removed().await
    }

    /// Waits until client calls are served. Pages such as `/health` are available earlier.
    pub async fn ready(&self) {
        self.clients.phases.ready.raised().await;
    }

    /// Stops the member within about 20 s. Transfers leadership, redirects clients to other
    /// members, and finishes their pending calls. Then closes the peer port, stops Raft, and syncs
    /// the log.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(self.stop_member())
    }

    async fn stop_member(mut self) {
        self.node.consensus().leaders.withdraw_candidacy();
        self.hand_over_leadership().await;
        self.finish_calls().await;
        if self.node.consensus().disk_trouble().is_none() {
            let _ = clock::timeout(PREPARE_TIMEOUT, self.node.prepare_next_start()).await;
        }
        // The next leader may have failed in the meantime.
        self.hand_over_leadership().await;
        // If no other member can take over, this one may lead again after its next start.
        self.node.flush_lease_renewals().await;
        self.node.stop();
        self.clients.closed().await;
        self.monitoring.phases.stop.raise();
        self.monitoring.closed().await;
        self.peers.phases.stop.raise();
        self.peers.closed().await;
        let stopped = self.node.consensus().shutdown();
        if clock::timeout(RAFT_STOP_TIMEOUT, stopped).await.is_err() {
            tracing::warn!(
                code = "raft-not-stopped",
                "raft does not stop: the disk may be blocked"
            );
        }
        self.admission.save_acknowledged(&self.node).await;
        match clock::timeout(CLOSE_TIMEOUT, self.log.close()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(
                code = "log-close-failed",
                %error,
                "cannot close the log"
            ),
            Err(_) => tracing::warn!(
                code = "log-not-closed",
                "the log is not closed: the disk may be full or blocked"
            ),
        }
    }

    /// Finishes pending client calls. In the meantime, the member participates in the cluster as
    /// usual, so that their proposals are forwarded, replicated and applied.
    async fn finish_calls(&mut self) {
        self.clients.phases.stop.raise();
        clock::sleep(GOING_AWAY_TIME).await;
        self.end_streams.raise();
        self.node.end_watches();
        let _ = clock::timeout(CALLS_TIMEOUT, self.clients.closed()).await;
    }

    /// Transfers leadership to another member, if possible, so that clients need not wait for an
    /// election timeout.
    async fn hand_over_leadership(&self) {
        let here = self.node.member_id();
        if self.node.leader() != Some(here) {
            return;
        }
        if let Some(successor) = self.node.consensus().leaders.fresh_status().await.successor {
            let handed = self.node.transfer_leader(successor);
            let _ = clock::timeout(HAND_OVER_TIMEOUT, handed).await;
        }
    }
}
