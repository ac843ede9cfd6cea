//! Raises the cluster version (docs/etcd/membership.md §7).

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_core::{Command, Version};
use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer::VersionRequest;
use quorate_replication::{peers::Peers, raft::Consensus, replica::Replica};
use quorate_runtime::clock;
use tokio::sync::Mutex;
use tonic::Code;

use crate::{Setup, proposals::LeaderLog};

/// Time limit for the answers of all members.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// Raises the cluster version after all members were upgraded.
pub(crate) struct ClusterVersion {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    log: Arc<LeaderLog>,
    /// See [`NodeOptions::value_files_from_index`](crate::NodeOptions::value_files_from_index).
    value_files_from_index: Index,
    /// The newest version that this member supports.
    own: Version,
    /// Held during an update, so that an earlier one cannot lower the version.
    updating: Mutex<()>,
}

impl ClusterVersion {
    pub(crate) fn new(setup: &Setup, log: Arc<LeaderLog>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            peers: setup.peers.clone(),
            log,
            value_files_from_index: setup.options.value_files_from_index,
            own: setup.options.version,
            updating: Mutex::new(()),
        }
    }

    /// If this member leads, sets the version that all members support. Asks them only if it would be
    /// higher than now.
    pub(crate) async fn update(&self) {
        let Some(term) = self.consensus.status.leading_term() else {
            return;
        };
        let _updating = self.updating.lock().await;
        let (applied_term, known) = self
            .replica
            .with_state(|state| (Term(state.applied_term()), state.cluster_version()));
        let newest = match self.replica.applied_index.get() < self.value_files_from_index {
            true => self.own.min(Version::MEMBER_DIRECTORY),
            false => self.own,
        };
        if applied_term != term || known >= Some(newest) {
            return;
        }
        let supported = self.supported().await.map(|it| it.min(newest));
        if let Some(version) = supported.filter(|version| Some(*version) > known) {
            let command = Command::ClusterVersion { version };
            if self.log.apply(term, &command).await.is_some() {
                tracing::info!(quorate_level = version.patch, "cluster version set");
            }
        }
    }

    /// Returns the newest version that all members support, or `None` if one does not answer.
    async fn supported(&self) -> Option<Version> {
        let members = self.replica.with_state(|state| state.members().clone());
        let others = members.iter().map(|member| MemberId(member.id));
        let others = others.filter(|id| *id != self.consensus.member_id());
        let answers = join_all(others.map(|id| self.version_of(id)));
        let answers = clock::timeout(ANSWER_TIMEOUT, answers).await.ok()?;
        let answers = answers.into_iter().collect::<Option<Vec<_>>>()?;
        answers.into_iter().chain([self.own]).min()
    }

    async fn version_of(&self, member_id: MemberId) -> Option<Version> {
        let mut rpc = self.peers.get(member_id)?.rpc();
        match rpc.version(VersionRequest {}).await {
            Ok(answer) => answer.into_inner().version.parse().ok(),
            Err(status) if status.code() == Code::Unimplemented => Some(Version::FIRST),
            Err(_) => None,
        }
    }
}
