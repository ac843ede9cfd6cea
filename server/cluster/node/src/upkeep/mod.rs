//! Regular tasks of a member: it logs changes of leadership, starts checkpoints, and sets the cluster
//! version.

mod auto_compaction;
mod checkpoints;
mod cluster_version;
mod compaction;
mod comparison;
mod corruption;
mod old_releases;
mod raise;
mod value_files;

use std::{sync::Arc, time::Duration};

use quorate_replication::{leadership::Leadership, raft::Consensus};
use quorate_runtime::{clock, task};

pub(super) use self::{
    auto_compaction::AutoCompaction,
    checkpoints::{Checkpoints, SENDING_LOG_FACTOR},
    cluster_version::ClusterVersion,
    compaction::Compaction,
    comparison::Comparison,
    corruption::CorruptionCheck,
    old_releases::report_old_releases,
    raise::Raise,
    value_files::ValueFiles,
};
use super::{Setup, space::PrefixQuotas};

/// How often the conditions below are checked.
const UPKEEP_TICK: Duration = Duration::from_millis(200);

/// Runs the regular tasks.
pub(super) struct Upkeep {
    consensus: Consensus,
    cluster_version: Arc<ClusterVersion>,
    checkpoints: Arc<Checkpoints>,
}

impl Upkeep {
    pub(super) fn new(
        setup: &Setup,
        cluster_version: Arc<ClusterVersion>,
        checkpoints: Arc<Checkpoints>,
    ) -> Self {
        Self {
            consensus: setup.consensus.clone(),
            cluster_version,
            checkpoints,
        }
    }

    /// Runs as long as the server. Starts `quotas` when there is one, because they wake up often.
    pub(super) async fn run(self, quotas: PrefixQuotas) {
        let (mut known, mut quotas) = (Leadership::default(), Some(quotas));
        loop {
            clock::sleep(UPKEEP_TICK).await;
            self.report_leadership(&mut known);
            if let Some(quotas) = quotas.take_if(|it| it.exist()) {
                task::spawn(quotas.run());
            }
            self.checkpoints.start_if_due().await;
            self.consensus.checkpoints.remove_partial_snapshot().await;
            self.cluster_version.update().await;
        }
    }

    /// Logs when the leader has changed since the last check.
    fn report_leadership(&self, known: &mut Leadership) {
        let now = self.consensus.leaders.current();
        let term = now.term;
        match now.leader {
            _ if now == *known => {}
            Some(leader) if leader == self.consensus.member_id() => {
                tracing::info!(term = term.get(), "became leader");
            }
            Some(leader) => {
                let leader = format!("{leader:x}");
                tracing::info!(term = term.get(), leader, "another member became leader");
            }
            // An election is in progress, for example during a transfer of leadership. The next
            // check shows its result.
            None if known.leader.is_some() && term != known.term => {
                known.term = term;
                return;
            }
            None if known.leader.is_some() => {
                tracing::warn!(code = "no-leader", term = term.get(), "there is no leader")
            }
            None => {}
        }
        *known = now;
    }
}
