//! Creates the data directory of a new member from the data of another cluster.

use std::sync::Arc;

use quorate_config::{ClusterError, Config};
use quorate_core::{StateMachine, View, codec::DecodeError, values::NotLoaded};
use quorate_founding::{InitialData, OriginState};
use quorate_ids::{ClusterId, DirectoryId};
use quorate_offline::import::Imported;
use quorate_replication::raft::{self, FOUNDING_TERM};
use quorate_runtime::{BoxFuture, disk::Disk};
use quorate_snapshot::ReadValue;
use quorate_storage::{Directory, Layout, LogOptions, Owner, StorageError, ValueOptions};

use super::{members::founded, random_id};

/// Why data was not restored.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// The parts of the data contradict each other.
    #[error("the data is invalid: {0}")]
    Content(#[from] DecodeError),
    /// The source of the data cannot be read a second time.
    #[error("{0}; check that the source is intact, and that nothing changes it")]
    Value(#[from] NotLoaded),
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
    values: ReadValue,
    options: ValueOptions,
    /// The hash of the state, on which founders with the same data agree.
    hash: u64,
}

impl RestoredMember {
    /// Builds the state of the member that `config` describes. Takes long if there are many keys.
    ///
    /// # Errors
    /// [`RestoreError::Cluster`], [`RestoreError::Content`] and [`RestoreError::Value`].
    pub fn new(config: &Config, data: impl Into<Imported>) -> Result<Self, RestoreError> {
        let Imported { data, values } = data.into();
        let cluster = config.initial.cluster()?;
        let founders = founded(config, &cluster).members.iter().cloned().collect();
        let state = data.finish(founders)?;
        Ok(Self {
            hash: state.state_hash_with(&mut |it| values.load(it))?,
            values: values.into_source(),
            options: ValueOptions::default().within(config.memory_limit_bytes),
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

    /// The values that this state refers to.
    pub fn values(&self) -> &ReadValue {
        &self.values
    }

    /// Makes the cluster ID depend on the data, so that clients and backups can tell the new cluster from
    /// the old one. Members do that by their origins.
    pub fn bind_cluster_to_data(&mut self) {
        if self.state.members().len() > 1 {
            self.owner.cluster_id = ClusterId(self.owner.cluster_id.get() ^ self.hash);
        }
    }

    /// Writes the data directory to `disk`, which must be empty.
    ///
    /// # Errors
    /// [`RestoreError::Storage`] and [`RestoreError::Write`]. The content of `disk` is then incomplete.
    pub fn write(
        &self,
        disk: Arc<dyn Disk>,
        segment_bytes: u64,
    ) -> BoxFuture<'_, Result<(), RestoreError>> {
        Box::pin(async move {
            let layout = Layout::open(disk).await?;
            let mut directory =
                Directory::claim(layout, &self.owner, DirectoryId(random_id()?)).await?;
            let data = InitialData::Restored(self.hash);
            directory
                .record_origin_state(OriginState::Undecided(data))
                .await?;
            let files = directory.state_files(self.options).await?;
            raft::found_with(&files, FOUNDING_TERM, self.state.clone(), &*self.values).await?;
            drop(files);
            // A failed write is reported by the calls below.
            let on_fatal = Arc::new(|_: &StorageError| {});
            let log = LogOptions {
                segment_bytes,
                ..LogOptions::new(random_id()?)
            };
            let storage = directory.open(log, self.options, on_fatal).await?;
            Ok(storage.log.close().await?)
        })
    }
}
