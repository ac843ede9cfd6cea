//! Checkpoints: files that contain the state at one log index, with references to large values.
//!
//! A checkpoint is written to a temporary file, synced and renamed; then the directory is synced.
//! So a checkpoint is either complete or does not exist. The last two are kept. If the newest one
//! is damaged, the previous one is used, which requires that the log still has the entries after
//! it. So purge the log only up to [`Checkpoints::purgeable`]. Checkpoints are read and written on
//! a separate thread.

use std::sync::{
    Arc, Mutex, MutexGuard,
    atomic::{AtomicU64, Ordering},
};

use quorate_probe::probe;
use quorate_runtime::{
    disk::{Disk, Offloaded},
    task,
};

use super::{
    background::{Background, on_thread},
    error::{Context, StorageError},
    file::remove,
    log::LogPosition,
    metrics::SyncMetrics,
    space::Space,
};

mod format;
mod reader;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
mod writer;

pub use reader::CheckpointReader;
pub use writer::CheckpointWriter;

pub(super) use format::is_checkpoint_file;

use format::{checkpoint_name, checkpoint_position};

/// Number of checkpoints that are kept.
const KEPT: usize = 2;

/// A complete checkpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Checkpoint {
    /// Position of the last entry that the checkpoint covers.
    pub position: LogPosition,
    /// Extent of the whole content.
    pub content: Extent,
    /// Where its large values are.
    pub values: LargeValues,
}

/// Where the large values of a checkpoint are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LargeValues {
    /// In the checkpoint: format 2, and format 1.
    Included,
    /// In value files: format 3.
    InFiles,
}

/// A prefix of a checkpoint's content. Checkpoints with the same position and extent are identical.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Extent {
    /// Number of chunks.
    pub chunks: u64,
    /// Total length of the chunks, in bytes.
    pub bytes: u64,
    /// Checksum of the header, the description and these chunks.
    pub checksum: u32,
}

/// The checkpoints of a data directory. Clones share the state.
#[derive(Clone)]
pub struct Checkpoints {
    shared: Arc<Shared>,
}

struct Shared {
    disk: Offloaded,
    /// Oldest first.
    kept: Mutex<Vec<Checkpoint>>,
    attempts: AtomicU64,
    space: Space,
    syncs: SyncMetrics,
}

impl Checkpoints {
    /// Finds the checkpoints of a directory and verifies the content of those that are kept. A
    /// damaged one is logged and ignored, and its file is left for analysis.
    pub async fn open(disk: Arc<dyn Disk>, space: Space) -> Result<Self, StorageError> {
        Self::open_on(disk, space, on_thread).await
    }

    async fn open_on(
        disk: Arc<dyn Disk>,
        space: Space,
        mut spawn: impl FnMut(&str, Background) -> Result<(), StorageError> + Send,
    ) -> Result<Self, StorageError> {
        let (disk, operations) = Offloaded::new(disk);
        spawn("checkpoint", Box::pin(operations))?;
        let found = disk.run(|disk| async move {
            let found = find(&*disk).await;
            // Only now, because the start waits for the checks.
            task::lower_priority();
            found
        });
        let kept = Mutex::new(found.await.context("list", &disk.path(""))??);
        let attempts = AtomicU64::new(0);
        Ok(Self {
            shared: Arc::new(Shared {
                disk,
                kept,
                attempts,
                space,
                syncs: SyncMetrics::default(),
            }),
        })
    }

    /// The newest checkpoint.
    pub fn latest(&self) -> Option<Checkpoint> {
        self.kept().last().copied()
    }

    /// The oldest checkpoint that is kept.
    pub fn oldest(&self) -> Option<Checkpoint> {
        self.kept().first().copied()
    }

    /// Position up to which the log may be purged: all kept checkpoints cover it.
    pub fn purgeable(&self) -> Option<LogPosition> {
        self.oldest().map(|checkpoint| checkpoint.position)
    }

    /// Starts a checkpoint that covers the log up to `position`. Readers get the description
    /// `meta`, which is limited to 1 MiB.
    pub async fn create(
        &self,
        position: LogPosition,
        meta: &[u8],
        values: LargeValues,
    ) -> Result<CheckpointWriter, StorageError> {
        let attempt = self.shared.attempts.fetch_add(1, Ordering::Relaxed);
        CheckpointWriter::create(self.clone(), position, meta, values, attempt).await
    }

    /// Opens a checkpoint. It remains readable to its end even if it is replaced in the meantime.
    pub async fn read(&self, checkpoint: Checkpoint) -> Result<CheckpointReader, StorageError> {
        CheckpointReader::open(self.disk(), checkpoint.position).await
    }

    /// Returns the newest checkpoint that ends at this index or before.
    pub fn latest_up_to(&self, index: u64) -> Option<Checkpoint> {
        let kept = self.kept();
        kept.iter().rfind(|it| it.position.index <= index).copied()
    }

    /// Removes the older checkpoint, if there are two, so that values can be freed that only it needs.
    pub async fn retire_older(&self) {
        let older = {
            let mut kept = self.kept();
            (kept.len() > 1).then(|| kept.remove(0))
        };
        if let Some(older) = older {
            remove(self.disk(), &checkpoint_name(older.position)).await;
            probe!(CheckpointRetired);
        }
    }

    /// The writes of checkpoints so far. A checkpoint consists of many.
    pub fn syncs(&self) -> &SyncMetrics {
        &self.shared.syncs
    }

    /// Records whether checkpoints lack disk space. Updated by the code that writes them.
    pub fn space(&self) -> &Space {
        &self.shared.space
    }

    fn disk(&self) -> &dyn Disk {
        &self.shared.disk
    }

    fn kept(&self) -> MutexGuard<'_, Vec<Checkpoint>> {
        self.shared.kept.lock().expect("lock is not poisoned")
    }

    /// Adds a durable checkpoint and removes the oldest ones beyond [`KEPT`].
    async fn add(&self, checkpoint: Checkpoint) {
        let surplus: Vec<_> = {
            let mut kept = self.kept();
            kept.retain(|other| other.position != checkpoint.position);
            kept.push(checkpoint);
            kept.sort_by_key(|kept| kept.position.index);
            let surplus = kept.len().saturating_sub(KEPT);
            kept.drain(..surplus).collect()
        };
        for old in surplus {
            remove(self.disk(), &checkpoint_name(old.position)).await;
        }
    }
}

/// Returns the position of the newest checkpoint in a directory, even if it is damaged.
///
/// # Errors
/// The directory cannot be read.
pub async fn newest_checkpoint(disk: &dyn Disk) -> Result<Option<LogPosition>, StorageError> {
    let names = disk.list().await.context("list", &disk.path(""))?;
    Ok(names.iter().filter_map(|it| checkpoint_position(it)).max())
}

/// Whether this is the name of a complete checkpoint.
pub(super) fn is_complete(name: &str) -> bool {
    checkpoint_position(name).is_some()
}

/// Finds the usable checkpoints, oldest first, and removes incomplete files.
async fn find(disk: &dyn Disk) -> Result<Vec<Checkpoint>, StorageError> {
    let directory = disk.path("");
    let mut positions = Vec::new();
    for name in disk.list().await.context("list", &directory)? {
        match checkpoint_position(&name) {
            Some(position) => positions.push(position),
            None if is_checkpoint_file(&name) => remove(disk, &name).await,
            None => {}
        }
    }
    // The last process may have renamed a file without making the new name durable.
    disk.sync_dir().await.context("sync", &directory)?;
    let mut kept = Vec::new();
    for position in positions.into_iter().rev() {
        if kept.len() == KEPT {
            remove(disk, &checkpoint_name(position)).await;
            continue;
        }
        match check(disk, position).await {
            Ok(checkpoint) => kept.insert(0, checkpoint),
            Err(error @ StorageError::Corrupt { .. }) => {
                probe!(CheckpointDamaged);
                tracing::error!(
                    code = "checkpoint-damaged",
                    "{}; check the disk; the previous checkpoint is used if the log has all entries after it",
                    error.finding()
                );
            }
            Err(error) => return Err(error),
        }
    }
    Ok(kept)
}

/// Reads a file completely if it is a checkpoint.
pub(super) async fn verify(disk: &dyn Disk, name: &str) -> Result<(), StorageError> {
    match checkpoint_position(name) {
        Some(position) => check(disk, position).await.map(drop),
        None => Ok(()),
    }
}

async fn check(disk: &dyn Disk, position: LogPosition) -> Result<Checkpoint, StorageError> {
    CheckpointReader::open(disk, position).await?.check().await
}
