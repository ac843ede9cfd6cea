//! Carries out the [raise of the revision](quorate_core::raise) after a restore or a forced start.

use std::sync::Arc;

use quorate_core::{Command, raise};
use quorate_replication::{raft::Consensus, replica::Replica};
use quorate_runtime::clock;

use crate::{RETRY_INTERVAL, Setup, proposals::LeaderLog};

/// Proposes the raise while this member leads.
pub(crate) struct Raise {
    replica: Arc<Replica>,
    consensus: Consensus,
    log: Arc<LeaderLog>,
}

impl Raise {
    pub(crate) fn new(setup: &Setup, log: Arc<LeaderLog>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log,
        }
    }

    /// See [`Node::raise_revision`](crate::Node::raise_revision).
    pub(crate) async fn finish(&self, range_end: Option<i64>) {
        while let Some(from) = self.pending_revision() {
            let revision = raise::raised(from, clock::wall_ms(), range_end);
            let command = Command::RaiseRevision { revision };
            if let Some(term) = self.consensus.status.leading_term()
                && self.log.apply(term, &command).await.is_some()
            {
                let to = self.replica.with_state(|state| state.compact_revision());
                tracing::info!(from, to, "revision raised, and earlier ones compacted");
            } else {
                clock::sleep(RETRY_INTERVAL).await;
            }
        }
    }

    fn pending_revision(&self) -> Option<i64> {
        (self.replica).with_state(|state| state.has_pending_raise().then(|| state.revision()))
    }
}
