//! Opens the data directory of a stopped member with the code of a start. What that would write stays in
//! memory.

use std::{
    fs::File,
    io::{self, Write as _},
    path::Path,
    sync::Arc,
};

use quorate_core::StateMachine;
use quorate_member::AdmissionError;
use quorate_replication::raft::{self, stored};
use quorate_runtime::disk::{Disk, Overlay, RealDisk};
use quorate_storage::{
    Directory, Layout, LogOptions, Space, StateFiles, Storage, StorageError, ValueOptions,
};

use super::lock_for_reading;
use crate::{Result, at, progress::Step};

pub(crate) struct StoppedMember {
    /// The files of the member.
    pub(crate) disk: Arc<dyn Disk>,
    pub(crate) directory: Directory,
    /// Keeps the member from starting meanwhile.
    _lock: File,
}

impl StoppedMember {
    pub(super) async fn open(path: &Path, disk: RealDisk) -> Result<Self> {
        let lock = lock_for_reading(path)?;
        let overlay = Overlay::new(Arc::new(disk));
        let disk: Arc<dyn Disk> = Layout::open(Arc::new(overlay)).await?;
        let directory = Directory::open_joined(disk.clone()).await?;
        let directory = directory
            .ok_or("this member has not joined its cluster, so it has no data")
            .map_err(at(path))?;
        Ok(Self {
            disk,
            directory,
            _lock: lock,
        })
    }

    /// Reads and verifies the log.
    pub(crate) async fn storage(&mut self) -> std::result::Result<Storage, StorageError> {
        let _step = Step::begin("reading the log");
        let on_fatal = Arc::new(|_: &StorageError| {});
        self.directory
            .open(LogOptions::new(1), ValueOptions::default(), on_fatal)
            .await
    }

    /// Returns an error if the end of the log is lost. Call [`Self::storage`] first.
    pub(crate) fn lost_end(&self) -> Option<StorageError> {
        let directory = &self.directory;
        directory.has_lost_end().then(|| directory.lost_end())
    }

    /// Says so if the member has stopped because it has diverged from its cluster.
    pub(crate) fn warn_of_divergence(&self) {
        if let Some(cause) = self
            .directory
            .identity()
            .record
            .divergence()
            .map(str::to_owned)
        {
            let error = AdmissionError::Diverged { cause };
            let _ = writeln!(io::stderr(), "warning: {error}");
        }
    }

    /// Opens the checkpoints and values without the log.
    pub(crate) async fn state_files(&self) -> Result<StateFiles> {
        Ok(StateFiles::open(self.disk.clone(), ValueOptions::default(), Space::default()).await?)
    }
}

/// Restores the newest checkpoint, and applies the entries after it.
pub(crate) async fn state(files: &StateFiles, storage: Option<&Storage>) -> Result<StateMachine> {
    let _step = Step::begin("reading the state");
    let state = match files.checkpoints.latest() {
        Some(checkpoint) => {
            raft::restore(
                files.checkpoints.read(checkpoint).await?,
                files.values.clone(),
            )
            .await?
        }
        None => StateMachine::with_threshold(files.values.options().threshold),
    };
    match storage {
        Some(storage) => Ok(stored::replay(storage, state, &[]).await?),
        None => Ok(state),
    }
}
