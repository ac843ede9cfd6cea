//! Storage of a member: the log, checkpoints, large values and the identity of the data directory.
//!
//! This module does not depend on openraft or on the content of entries and checkpoints. All data
//! is checksummed. If acknowledged data is damaged, the member stops with a [`StorageError`] that
//! names the file, the offset and a remedy. `FORMAT.md` describes the file formats.
//!
//! [`Layout`] finds the files, and [`Directory`] opens them. No function blocks the calling thread: the log and the
//! checkpoints have their own threads.

use std::{collections::BTreeMap, mem::discriminant, sync::Arc};

use quorate_founding::{
    OriginState,
    agreement::Acceptor,
    start::{Bar, Force, Record},
    takeover::Mark,
};
use quorate_ids::{DirectoryId, MemberId};
use quorate_runtime::{
    BoxFuture,
    disk::{Disk, Offloaded},
};

use error::{Context as _, THE_LOG};

mod addresses;
mod agreement;
mod background;
mod ballast;
mod checkpoint;
mod chosen;
mod error;
mod file;
mod forced;
mod identity;
mod layout;
mod log;
mod metrics;
mod progress;
mod read_ahead;
mod repair;
mod space;
#[cfg(test)]
#[cfg(not(madsim))]
mod testing;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
mod values;
mod verify;

pub use addresses::Addresses;
pub use checkpoint::{
    Checkpoint, CheckpointReader, CheckpointWriter, Checkpoints, Extent, LargeValues,
    newest_checkpoint,
};
pub use error::StorageError;
pub use error::{REPLACE_REMEDY, UNREADABLE_ERRNO, is_out_of_space};
pub use identity::{IDENTITY_FILE, Identity, Owner, Repair};
pub use layout::{
    ETCD_WAL, EtcdFiles, FENCE_FILE, LOCK_FILE, Layout, MEMBER_DIRECTORY, REPLACES_FILE, lock_soon,
};
pub use log::{
    CommittedEntry, Log, LogEntry, LogOptions, LogPosition, LostEnd, OnDurable, OnFatal, Pace,
    Recovered, Remains, SEGMENT_BYTES, Tolerance, TruncatedTail,
};
pub use metrics::SyncMetrics;
pub use progress::{Acknowledgements, Progress};
pub use repair::DAMAGED_PREFIX;
pub use space::Space;
pub use space::{Need, SPACE_RETRY_INTERVAL};
pub use values::{Unreadable, Usage, ValueMetrics, ValueOptions, Values, read_value};
pub use verify::find_damage;

/// The data directory of a member: its identity, and the saved progress of other members.
pub struct Directory {
    disk: Arc<dyn Disk>,
    identity: Identity,
    acknowledged: Acknowledgements,
    chosen: Option<Mark>,
    addresses: Addresses,
}

impl Directory {
    /// Opens the directory of a member that has joined its cluster. Returns `None` if the directory
    /// is empty or its member has not joined yet.
    pub fn open_joined(
        disk: Arc<dyn Disk>,
    ) -> BoxFuture<'static, Result<Option<Self>, StorageError>> {
        Box::pin(async move {
            let offloaded = offloaded(&disk)?;
            let Some(identity) = Identity::open_joined(&offloaded).await? else {
                return Ok(None);
            };
            Self::load(disk, &offloaded, identity).await.map(Some)
        })
    }

    /// Returns the identity of a directory, even if the member may not use it any more.
    pub fn identity_of(
        disk: Arc<dyn Disk>,
    ) -> BoxFuture<'static, Result<Option<Identity>, StorageError>> {
        Box::pin(async move { Identity::load(&offloaded(&disk)?).await })
    }

    /// Returns the ID of a directory that was claimed.
    pub fn directory_id(
        disk: Arc<dyn Disk>,
    ) -> BoxFuture<'static, Result<Option<DirectoryId>, StorageError>> {
        Box::pin(async move {
            let identity = Self::identity_of(disk).await?;
            Ok(identity.map(|identity| identity.directory_id))
        })
    }

    /// Claims the directory for `owner` with the random number `directory_id`. An existing identity is
    /// kept if it is that of `owner` or of a member that has joined its cluster.
    pub fn claim(
        disk: Arc<dyn Disk>,
        owner: &Owner,
        directory_id: DirectoryId,
    ) -> BoxFuture<'_, Result<Self, StorageError>> {
        Box::pin(async move {
            let offloaded = offloaded(&disk)?;
            let identity = Identity::claim(&offloaded, owner, directory_id).await?;
            Self::load(disk, &offloaded, identity).await
        })
    }

    async fn load(
        disk: Arc<dyn Disk>,
        offloaded: &Offloaded,
        identity: Identity,
    ) -> Result<Self, StorageError> {
        Ok(Self {
            acknowledged: progress::load(offloaded).await?,
            addresses: addresses::load(offloaded).await?,
            chosen: chosen::load(offloaded, &identity).await?,
            disk,
            identity,
        })
    }

    /// The identity of the directory.
    pub fn identity(&self) -> &Identity {
        &self.identity
    }

    /// Records the ID of another founder's directory, unless one is recorded already.
    /// Returns the recorded number. Durable on return.
    pub fn record_founder(
        &mut self,
        member_id: MemberId,
        directory_id: DirectoryId,
    ) -> BoxFuture<'_, Result<DirectoryId, StorageError>> {
        Box::pin(async move {
            if let Some(&known) = self.identity.founders.get(&member_id) {
                return Ok(known);
            }
            let mut identity = self.identity.clone();
            identity.founders.insert(member_id, directory_id);
            self.write(identity).await?;
            Ok(directory_id)
        })
    }

    /// Records a reason why the member must not start with this directory. Durable on return.
    pub fn bar(&mut self, bar: Bar) -> BoxFuture<'_, Result<(), StorageError>> {
        let mut identity = self.identity.clone();
        let bars = &mut identity.record.bars;
        bars.retain(|earlier| discriminant(earlier) != discriminant(&bar));
        bars.insert(bar);
        Box::pin(self.write(identity))
    }

    /// Records the origin that `--force-new-cluster` has made, which ends a displacement or a divergence.
    /// [`Self::record_forced`] finishes this. Durable on return.
    pub fn begin_forcing(
        &mut self,
        origin: OriginState,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        let mut bars = self.identity.record.bars.clone();
        bars.retain(|bar| !matches!(bar, Bar::Displaced | Bar::Diverged(_) | Bar::LeftBehind));
        Box::pin(self.write(Identity {
            origin: Some(origin),
            acceptor: Acceptor::default(),
            record: Record {
                bars,
                force: Force::Interrupted,
            },
            peers: BTreeMap::new(),
            ..self.identity.clone()
        }))
    }

    /// Records whether the member was started with `--force-new-cluster`, with which the operator accepts
    /// the loss of the end of its log. Durable on return.
    pub fn record_forced(&mut self, was_forced: bool) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(async move {
            let mut identity = self.identity.clone();
            identity.record.force = if was_forced {
                Force::Used
            } else {
                Force::Unused
            };
            identity.repair = identity.repair.filter(|_| !was_forced);
            self.write(identity).await
        })
    }

    /// Records the origin of the member's lineage, which replaces what it has promised. Durable on
    /// return.
    pub fn record_origin_state(
        &mut self,
        origin_state: OriginState,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(self.write(Identity {
            origin: Some(origin_state).filter(|it| *it != OriginState::Missing),
            acceptor: Acceptor::default(),
            ..self.identity.clone()
        }))
    }

    /// Records what the member has promised to other founders. Durable on return.
    pub fn record_acceptor(
        &mut self,
        acceptor: Acceptor,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(self.write(Identity {
            acceptor,
            ..self.identity.clone()
        }))
    }

    /// The end of etcd's log that the cluster has continued, if the member has stored it.
    pub fn chosen(&self) -> Option<Mark> {
        self.chosen
    }

    /// Stores it. Durable on return.
    pub fn record_chosen(&mut self, chosen: Mark) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(async move {
            if self.chosen != Some(chosen) {
                chosen::save(&offloaded(&self.disk)?, chosen).await?;
                self.chosen = Some(chosen);
            }
            Ok(())
        })
    }

    /// Reads the revision at which this member was forced, if it has stored that for the cluster that it has left.
    pub async fn forced_revision(&self) -> Result<Option<i64>, StorageError> {
        forced::load(&offloaded(&self.disk)?, self.identity.origin_state()).await
    }

    /// Stores it, unless an earlier start has done so. Durable on return.
    pub async fn record_forced_revision(&mut self, revision: i64) -> Result<(), StorageError> {
        let origin = self.identity.origin_state();
        forced::save(&offloaded(&self.disk)?, origin, revision).await
    }

    /// The addresses that other members had announced at the last save.
    pub fn addresses(&self) -> &Addresses {
        &self.addresses
    }

    /// Saves them, if they have changed.
    pub fn save_addresses(
        &mut self,
        addresses: Addresses,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(async move {
            if addresses != self.addresses {
                addresses::save(&offloaded(&self.disk)?, &addresses).await?;
                self.addresses = addresses;
            }
            Ok(())
        })
    }

    /// The progress that other members had acknowledged to this one at the last save.
    pub fn acknowledged(&self) -> &Acknowledgements {
        &self.acknowledged
    }

    /// Saves the progress that other members have acknowledged to this one, if it has changed.
    pub fn save_acknowledged(
        &mut self,
        acknowledged: Acknowledgements,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(async move {
            if acknowledged != self.acknowledged {
                progress::save(&offloaded(&self.disk)?, &acknowledged).await?;
                self.acknowledged = acknowledged;
            }
            Ok(())
        })
    }

    async fn write(&mut self, identity: Identity) -> Result<(), StorageError> {
        if identity != self.identity {
            identity.write(&offloaded(&self.disk)?).await?;
            self.identity = identity;
        }
        Ok(())
    }

    /// Opens only the checkpoints and values, to store the state that a member begins with.
    pub fn state_files(
        &self,
        options: ValueOptions,
    ) -> BoxFuture<'_, Result<StateFiles, StorageError>> {
        StateFiles::open(self.disk.clone(), options, Space::default())
    }

    /// Opens the log and the checkpoints; the first call creates the log. Call this only after the
    /// member was admitted to its cluster.
    ///
    /// Fails unless the newest readable checkpoint and the log together hold every entry. Log
    /// entries that conflict with the checkpoint are dropped; this is durable on return. A log that
    /// has lost its end is opened, so check [`Self::has_lost_end`] afterwards.
    pub fn open(
        &mut self,
        options: LogOptions,
        value_options: ValueOptions,
        on_fatal: OnFatal,
    ) -> BoxFuture<'_, Result<Storage, StorageError>> {
        Box::pin(async move {
            let is_repairing = self.identity.repair == Some(Repair::Fetched);
            if is_repairing {
                repair::set_aside(&offloaded(&self.disk)?).await?;
            } else if self.identity.is_member {
                log::check_not_lost(&offloaded(&self.disk)?).await?;
            }
            let space = Space::default();
            let files = StateFiles::open(self.disk.clone(), value_options, space.clone());
            let StateFiles {
                checkpoints,
                values,
            } = files.await?;
            if is_repairing && checkpoints.latest().is_none() {
                let cause = "the checkpoint of a repair is lost";
                return Err(StorageError::corrupt(
                    &self.disk.path(IDENTITY_FILE),
                    0,
                    cause,
                ));
            }
            let covered = checkpoints.latest().map(|latest| latest.position);
            let (log, mut recovered) = self.open_log(options, &space, on_fatal, covered).await?;
            let reconciled = agreement::reconcile(&log, &mut recovered, checkpoints.latest()).await;
            if reconciled.as_ref().is_err_and(StorageError::is_damage) {
                // A repair may follow, so the threads of the log must not use the disk any more.
                let _ = log.close().await;
            }
            reconciled?;
            if is_repairing && let Some(vote) = &recovered.vote_copy {
                log.save_vote(vote.clone())
                    .await
                    .context("begin", THE_LOG)?;
                recovered.vote = Some(vote.clone());
            }
            if !self.identity.is_member || is_repairing {
                // Write this only after the log exists: a directory with this mark and without a log
                // has lost its log.
                log.flush().await.context("begin", THE_LOG)?;
                let mut identity = self.identity.clone();
                (identity.is_member, identity.repair) = (true, None);
                self.write(identity).await?;
            }
            Ok(Storage {
                log,
                recovered,
                checkpoints,
                values,
                space,
            })
        })
    }
}

/// Provides the disk on a separate thread, which ends when the returned value is dropped.
fn offloaded(disk: &Arc<dyn Disk>) -> Result<Offloaded, StorageError> {
    let (offloaded, operations) = Offloaded::new(disk.clone());
    background::on_thread("identity", Box::pin(operations))?;
    Ok(offloaded)
}

/// The files that contain the state of a member.
#[derive(Clone)]
pub struct StateFiles {
    /// The checkpoints.
    pub checkpoints: Checkpoints,
    /// The large values that they refer to.
    pub values: Values,
}

impl StateFiles {
    /// Opens these files without the log.
    pub fn open(
        disk: Arc<dyn Disk>,
        options: ValueOptions,
        space: Space,
    ) -> BoxFuture<'static, Result<Self, StorageError>> {
        Box::pin(async move {
            Ok(Self {
                checkpoints: Checkpoints::open(disk.clone(), space.clone()).await?,
                values: Values::open(disk, options, space).await?,
            })
        })
    }
}

/// The opened files of a data directory.
pub struct Storage {
    /// The log.
    pub log: Log,
    /// The state that was recovered from the log.
    pub recovered: Recovered,
    /// The checkpoints.
    pub checkpoints: Checkpoints,
    /// The large values.
    pub values: Values,
    /// Whether operations currently fail for lack of disk space.
    pub space: Space,
}

impl Storage {
    /// Returns the checkpoints and the values.
    pub fn state_files(&self) -> StateFiles {
        StateFiles {
            checkpoints: self.checkpoints.clone(),
            values: self.values.clone(),
        }
    }
}

/// Whether this is a file of the log or of the state, which shows that the directory is in use.
fn is_data(name: &str) -> bool {
    checkpoint::is_checkpoint_file(name)
        || log::is_segment_file(name)
        || values::is_value_file(name)
}

/// Whether storage has written this file, complete or not.
fn is_own_file(name: &str) -> bool {
    let complete = name.strip_suffix(file::TEMPORARY_SUFFIX).unwrap_or(name);
    let small = [
        IDENTITY_FILE,
        progress::ACKNOWLEDGED_FILE,
        chosen::CHOSEN_FILE,
        forced::FORCED_FILE,
        addresses::ADDRESSES_FILE,
        ballast::BALLAST_FILE,
        log::vote_copy::VOTE_FILE,
        log::synced::SYNCED_FILE,
        log::end::INTERRUPTED_FILE,
        values::NUMBERED_FILE,
    ];
    is_data(name) || small.contains(&complete)
}
