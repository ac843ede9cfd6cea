//! Creates the data directory of a new member from the data of another cluster.

use std::sync::Arc;

use quorate_core::{Import, StateMachine, View, codec::DecodeError};
use quorate_replication::raft::{self, FOUNDING_TERM};
use quorate_runtime::{BoxFuture, disk::Disk};
use quorate_storage::{
    Directory, InitialData, Layout, LogOptions, Owner, Provenance, StorageError,
};

use super::{members::founded, random_id};
use crate::config::{ClusterError, Config};

/// Why data was not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The parts of the data contradict each other.
    #[error("the data is invalid: {0}")]
    Content(#[from] DecodeError),
    /// The flags that describe the new cluster are invalid.
    #[error(transparent)]
    Cluster(#[from] ClusterError),
    /// The data directory cannot be used.
    #[error(transparent)]
    Storage(#[from] StorageError),
    /// The data directory cannot be written.
    #[error("cannot write the data directory: {0}")]
    Write(#[from] std::io::Error),
}

/// A founder of a cluster that begins with data. All founders must have the same data.
pub struct RestoredMember {
    owner: Owner,
    state: StateMachine,
    /// The hash of the state, on which founders with the same data agree.
    hash: u64,
}

impl RestoredMember {
    /// Builds the state of the member that `config` describes. Takes long if there are many keys.
    ///
    /// # Errors
    /// [`RestoreError::Cluster`] and [`RestoreError::Content`].
    pub fn new(config: &Config, data: Import) -> Result<Self, RestoreError> {
        let cluster = config.initial.cluster()?;
        let founders = founded(config, &cluster).members.iter().cloned().collect();
        let state = data.finish(founders)?;
        Ok(Self {
            hash: state.state_hash(),
            state,
            owner: Owner {
                cluster_id: cluster.cluster_id,
                member_id: cluster.member_id,
                name: config.name.clone(),
            },
        })
    }

    /// The state that the member will begin with.
    pub fn state(&self) -> &View {
        &self.state
    }

    /// Makes the cluster ID depend on the data, so that clients and backups can tell the new cluster from
    /// the old one. Members do that by their origins.
    pub fn bind_cluster_to_data(&mut self) {
        if self.state.members().len() > 1 {
            self.owner.cluster_id ^= self.hash;
        }
    }

    /// Writes the data directory to `disk`, which must be empty.
    ///
    /// # Errors
    /// [`RestoreError::Storage`] and [`RestoreError::Write`]. The content of `disk` is then incomplete.
    pub fn write(&self, disk: Arc<dyn Disk>) -> BoxFuture<'_, Result<(), RestoreError>> {
        Box::pin(async move {
            let layout = Layout::open(disk).await?;
            let mut directory = Directory::claim(layout, &self.owner, random_id()?).await?;
            let data = InitialData::Restored(self.hash);
            directory
                .record_provenance(Provenance::Undecided(data))
                .await?;
            let checkpoints = directory.checkpoints().await?;
            raft::found_with(&checkpoints, FOUNDING_TERM, self.state.clone()).await?;
            // A failed write is reported by the calls below.
            let on_fatal = Arc::new(|_: &StorageError| {});
            let storage = directory
                .open(LogOptions::new(random_id()?), on_fatal)
                .await?;
            Ok(storage.log.close().await?)
        })
    }
}
