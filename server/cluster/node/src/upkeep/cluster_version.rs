//! Raises the cluster version (docs/etcd/membership.md §7).

use std::{ops::RangeInclusive, sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_core::{Command, Version};
use quorate_ids::{Index, MemberId, Term};
use quorate_proto::peer::VersionRequest;
use quorate_replication::{peers::Peers, raft::Consensus, replica::Replica};
use quorate_runtime::clock;
use tokio::sync::Mutex;

use crate::{Setup, proposals::LeaderLog};

/// Time limit for the answer of a member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// How long a member waits for its leader to set the first version. A leader of release 0.4.0 never sets it while a
/// member is down.
const FIRST_VERSION_TIMEOUT: Duration = Duration::from_secs(3);

/// Sets the version of a new cluster, and raises the version after all members were upgraded.
pub(crate) struct ClusterVersion {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    log: Arc<LeaderLog>,
    /// See [`NodeOptions::versions`](crate::NodeOptions::versions).
    versions: RangeInclusive<Version>,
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
            versions: setup.options.versions.clone(),
            updating: Mutex::new(()),
        }
    }

    /// Waits until a cluster with a leader has left its initial version, so that its first client has all features.
    pub(crate) async fn wait_for_first(&self) {
        self.update().await;
        let wait = async {
            while self.consensus.leaders.current().leader.is_some() {
                let (version, index) = (self.replica)
                    .with_state(|state| (state.cluster_version(), state.applied_index()));
                if version >= Some(*self.versions.start()) {
                    return;
                }
                self.replica.applied_index.reached(Index(index + 1)).await;
            }
        };
        let _ = clock::timeout(FIRST_VERSION_TIMEOUT, wait).await;
    }

    /// If this member leads, raises the version as far as it may. Asks the others only if that can make a difference.
    pub(crate) async fn update(&self) {
        let Some(term) = self.consensus.status.leading_term() else {
            return;
        };
        let _updating = self.updating.lock().await;
        let (applied_term, known) = self
            .replica
            .with_state(|state| (Term(state.applied_term()), state.cluster_version()));
        let (base, own) = (*self.versions.start(), *self.versions.end());
        if applied_term != term || known >= Some(own) {
            return;
        }
        let members = self.replica.with_state(|state| state.members().clone());
        let own_id = self.consensus.member_id();
        // A founder records the ID of its directory only after the first version is set.
        let is_new = members.get(own_id.get()).is_some_and(|it| it.instance == 0);
        let version = if base == own || known < Some(base) && !is_new {
            base
        } else {
            let others = members.iter().map(|member| MemberId(member.id));
            let asked = others
                .filter(|id| *id != own_id)
                .map(|id| self.version_of(id));
            let answers = join_all(asked).await;
            supported(own, &answers, known < Some(base)).unwrap_or(base)
        };
        if Some(version) > known {
            let command = Command::ClusterVersion { version };
            if self.log.apply(term, &command).await.is_some() {
                tracing::info!(quorate_level = version.patch, "cluster version set");
            }
        }
    }

    /// Returns `None` if the member does not answer.
    async fn version_of(&self, member_id: MemberId) -> Option<Version> {
        let mut rpc = self.peers.get(member_id)?.rpc();
        let answer = clock::timeout(ANSWER_TIMEOUT, rpc.version(VersionRequest {})).await;
        answer.ok()?.ok()?.into_inner().version.parse().ok()
    }
}

/// Returns the newest version that this member and those with these `answers` support. A silent member may run the
/// previous release, so there is no result without its answer, unless the cluster `is_new`.
fn supported(own: Version, answers: &[Option<Version>], is_new: bool) -> Option<Version> {
    let oldest = answers.iter().flatten().chain([&own]).min().copied();
    oldest.filter(|_| is_new || !answers.contains(&None))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_cluster_ignores_silent_members() {
        let (old, new) = (Version::RUNNING_HASH, Version::LATEST);
        for (answers, of_new_cluster, of_running_cluster) in [
            ([Some(new), Some(new)], new, Some(new)),
            ([Some(new), Some(old)], old, Some(old)),
            ([Some(new), None], new, None),
            ([Some(old), None], old, None),
        ] {
            assert_eq!(supported(new, &answers, true), Some(of_new_cluster));
            assert_eq!(supported(new, &answers, false), of_running_cluster);
        }
    }
}
