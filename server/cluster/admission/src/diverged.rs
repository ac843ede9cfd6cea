//! A member that finds out that it has diverged from its cluster stops, and stays out. Its files may
//! have the only copy of some writes, so it neither follows a leader nor repairs itself over them. The
//! operator decides which data counts.

use std::sync::Arc;

use quorate_node::Node;
use quorate_replication::raft::Divergence;

use super::{Admission, AdmissionError};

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

    /// Records in the data directory that the member has diverged, and returns the error.
    pub async fn record_divergence(&self, divergence: Divergence) -> AdmissionError {
        let cause = divergence.to_string();
        let diverged = AdmissionError::Diverged { cause };
        self.remember(&diverged).await;
        diverged
    }
}
