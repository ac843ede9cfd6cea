//! The steps with which a checkpoint from another member replaces a damaged log.

use std::collections::BTreeMap;

use quorate_ids::MemberId;
use quorate_probe::probe;
use quorate_runtime::{BoxFuture, disk::Disk};

use super::{
    CommittedEntry, Directory, Identity, Log, LogOptions, LogPosition, LostEnd, OnFatal, Recovered,
    Remains, Repair, Space, StorageError, Tolerance, checkpoint,
    error::Context as _,
    file,
    log::{self, vote_copy},
    offloaded,
};

/// Beginning of the names of files that were set aside. They stay until the next repair.
pub const DAMAGED_PREFIX: &str = "damaged-";

impl Directory {
    /// Records a URL of each other member. Call this only after [`Log::copy_vote`](super::Log::copy_vote).
    /// Durable on return.
    pub fn record_peers(
        &mut self,
        peers: BTreeMap<MemberId, Vec<String>>,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(self.write(self.identity.clone().with_peers(peers)))
    }

    /// Whether the directory has what a repair needs besides the log: the peers, and the vote.
    pub fn is_repairable(&self) -> BoxFuture<'_, Result<bool, StorageError>> {
        Box::pin(async move {
            let has_peers = !self.identity.peers.is_empty();
            Ok(has_peers && vote_copy::read(&offloaded(&self.disk)?).await?.is_some())
        })
    }

    /// Returns the last entry that the checkpoints or the readable parts of the log show to be committed.
    pub fn last_committed(&self) -> BoxFuture<'_, Result<Option<CommittedEntry>, StorageError>> {
        Box::pin(async move {
            let disk = offloaded(&self.disk)?;
            // Reading twice keeps the earlier entries out of memory.
            let (marks, _) = Remains::read(&disk, u64::MAX).await?;
            let checkpoint = checkpoint::newest_checkpoint(&disk).await?;
            let Some(position) = marks.last_committed().max(checkpoint) else {
                return Ok(None);
            };
            let (end, _) = Remains::read(&disk, position.index).await?;
            Ok(Some(
                end.entry(position).map_or(position.into(), Into::into),
            ))
        })
    }

    /// Opens the log. If it has lost its end, that is recorded before the evidence is removed.
    pub(super) async fn open_log(
        &mut self,
        options: LogOptions,
        space: &Space,
        on_fatal: OnFatal,
        covered: Option<LogPosition>,
    ) -> Result<(Log, Recovered), StorageError> {
        let disk = self.disk.clone();
        let open = |lost_end| {
            let (options, on_fatal) = (options.clone(), on_fatal.clone());
            let tolerance = Tolerance { lost_end, covered };
            Log::open(disk.clone(), options, space.clone(), on_fatal, tolerance)
        };
        match open(LostEnd::Refuse).await {
            Err(StorageError::EndLost { .. }) => {
                self.record_loss().await?;
                open(LostEnd::Accept).await
            }
            opened => opened,
        }
    }

    /// Records that the log has lost its end, which a later start might not notice. Durable on return.
    pub fn record_loss(&mut self) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(self.write(Identity {
            repair: Some(Repair::Needed),
            ..self.identity.clone()
        }))
    }

    /// Whether such a loss is recorded. The member may have acknowledged more than its log has.
    pub fn has_lost_end(&self) -> bool {
        self.identity.repair == Some(Repair::Needed)
    }

    /// Returns the error for a log that has lost its end.
    pub fn lost_end(&self) -> StorageError {
        StorageError::EndLost {
            directory: self.disk.path(""),
        }
    }

    /// Records that the newest checkpoint has everything that the member has acknowledged, so that
    /// [`Self::open`] replaces the log. Durable on return.
    pub fn begin_repair(&mut self) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(async move {
            let disk = offloaded(&self.disk)?;
            for name in disk.list().await.context("list", &disk.path(""))? {
                if name.starts_with(DAMAGED_PREFIX) {
                    file::remove(&disk, &name).await;
                }
            }
            self.write(Identity {
                repair: Some(Repair::Fetched),
                ..self.identity.clone()
            })
            .await
        })
    }
}

/// Renames the log, and all checkpoints but the newest one. Durable on return.
pub(super) async fn set_aside(disk: &dyn Disk) -> Result<(), StorageError> {
    let directory = disk.path("");
    if vote_copy::read(disk).await?.is_none() {
        let (file, cause) = (disk.path(vote_copy::VOTE_FILE), "the vote is lost");
        return Err(StorageError::corrupt(&file, 0, cause));
    }
    let names = disk.list().await.context("list", &directory)?;
    let newest = names.iter().rfind(|name| checkpoint::is_complete(name));
    for name in names.iter().filter(|name| Some(*name) != newest) {
        if !log::is_segment_file(name) && !checkpoint::is_complete(name) {
            continue;
        }
        let aside = format!("{DAMAGED_PREFIX}{name}");
        if names.contains(&aside) {
            // An interrupted repair has created this segment.
            let removed = disk.remove(name).await;
            removed.context("remove", &disk.path(name))?;
        } else {
            let renamed = disk.rename(name, &aside).await;
            renamed.context("rename", &disk.path(name))?;
        }
        probe!(DamageSetAside);
    }
    disk.sync_dir().await.context("sync", &directory)
}
