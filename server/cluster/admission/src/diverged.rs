//! A member that finds out that it has diverged from its cluster stops, and stays out. Its files may
//! have the only copy of some writes, so it neither follows a leader nor repairs itself over them. The
//! operator decides which data counts.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_node::Node;
use quorate_proto::peer::DivergedRequest;
use quorate_replication::raft::Divergence;
use quorate_runtime::clock;

use super::{Admission, AdmissionError};

/// How long the exit waits for members that do not take the notice.
const NOTICE_TIMEOUT: Duration = Duration::from_millis(500);

impl Admission {
    /// Ends the process when the member has diverged, and records why.
    pub(super) async fn stop_diverged(
        self: Arc<Self>,
        node: Arc<Node>,
        on_fatal: Arc<dyn Fn(String) + Send + Sync>,
    ) {
        let divergence = node.consensus().verdict.reached().await;
        on_fatal(self.record_divergence(divergence).await.to_string());
    }

    /// Records in the data directory that the member has diverged, and returns the error. It also tells the other
    /// members, because the doctor cannot ask a member that has exited.
    pub async fn record_divergence(&self, divergence: Divergence) -> AdmissionError {
        let cause = divergence.to_string();
        let diverged = AdmissionError::Diverged { cause };
        self.remember(&diverged).await;
        let others = self.peers.others().into_iter();
        let notices = others.map(async |it| it.rpc().diverged(DivergedRequest {}).await);
        let _ = clock::timeout(NOTICE_TIMEOUT, join_all(notices)).await;
        diverged
    }
}
