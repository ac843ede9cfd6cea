//! Opens the data directory of a stopped member with the code of a start. What that would write stays in
//! memory.

use std::{
    fs::File,
    io::{self, Write as _},
    mem::ManuallyDrop,
    path::Path,
    sync::Arc,
};

use quorate_core::StateMachine;
use quorate_doctor::units::bytes;
use quorate_member::AdmissionError;
use quorate_replication::raft::{self, Consensus};
use quorate_runtime::disk::{Disk, Overlay, RealDisk};
use quorate_storage::{
    Directory, Layout, LogOptions, LogPosition, Space, StateFiles, Storage, StorageError,
    ValueOptions,
};

use super::source::Content;
use crate::{Result, at, data_dir, progress::Step, text::escape};

pub(super) struct StoppedMember {
    /// The files of the member.
    pub(super) disk: Arc<dyn Disk>,
    directory: Directory,
    /// Keeps the member from starting meanwhile.
    _lock: File,
}

impl StoppedMember {
    pub(super) async fn open(path: &Path) -> Result<Self> {
        Self::open_on(path, RealDisk::read_only(path)).await
    }

    /// Like [`Self::open`], with this access to the directory.
    pub(super) async fn open_on(path: &Path, disk: RealDisk) -> Result<Self> {
        let lock = data_dir::lock_for_reading(path)?;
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
    pub(super) async fn storage(&mut self) -> std::result::Result<Storage, StorageError> {
        let _step = Step::begin("reading the log");
        let on_fatal = Arc::new(|_: &StorageError| {});
        self.directory
            .open(LogOptions::new(1), ValueOptions::default(), on_fatal)
            .await
    }

    /// Returns the error with which a start would report that the log has lost its end. Read the log first.
    pub(super) fn lost_end(&self) -> Option<StorageError> {
        let directory = &self.directory;
        directory.has_lost_end().then(|| directory.lost_end())
    }

    /// Says so if the member has stopped because it has other data than its cluster.
    pub(super) fn warn_of_divergence(&self) {
        if let Some(cause) = self.directory.identity().diverged.clone() {
            let error = AdmissionError::Diverged { cause };
            let _ = writeln!(io::stderr(), "warning: {error}");
        }
    }

    /// Opens the checkpoints and values without the log.
    pub(super) async fn state_files(&self) -> Result<StateFiles> {
        Ok(StateFiles::open(self.disk.clone(), ValueOptions::default(), Space::default()).await?)
    }

    /// Returns the state after all entries of the log. If that is damaged, it is that of the newest checkpoint.
    pub(super) async fn content(mut self) -> Result<Content> {
        let owner = &self.directory.identity().owner;
        let mut facts = vec![
            ("source", "data directory".to_owned()),
            (
                "member",
                format!("{} ({:x})", escape(owner.name.as_bytes()), owner.member_id),
            ),
            ("cluster", format!("{:x}", owner.cluster_id)),
        ];
        let (files, storage) = match self.storage().await {
            Ok(storage) => (storage.state_files(), Some(storage)),
            Err(error) => {
                let files = self.state_files().await?;
                let checkpoint = files
                    .checkpoints
                    .latest()
                    .ok_or_else(|| error.to_string())?;
                let index = checkpoint.position.entry_index();
                let _ = writeln!(
                    io::stderr(),
                    "warning: {error}\nwarning: showing the checkpoint at index {index}; later writes are missing"
                );
                (files, None)
            }
        };
        self.warn_of_divergence();
        if let Some(error) = self.lost_end() {
            let _ = writeln!(io::stderr(), "warning: {error}");
        }
        facts.extend(storage.as_ref().map(|it| ("log", describe_log(it))));
        let checkpoint = files.checkpoints.latest();
        facts.extend(checkpoint.map(|it| {
            (
                "checkpoint",
                format!(
                    "at index {}, {}",
                    it.position.entry_index(),
                    bytes(it.content.bytes)
                ),
            )
        }));
        let usage = files.values.usage();
        facts.push((
            "value files",
            format!("{}, {}", usage.files, bytes(usage.file_bytes)),
        ));
        let state = ManuallyDrop::new(state(&files, storage.as_ref()).await?);
        Ok(Content {
            state,
            values: Arc::new(files.values.reader()),
            facts,
        })
    }
}

/// Restores the newest checkpoint, and applies the entries after it.
pub(super) async fn state(files: &StateFiles, storage: Option<&Storage>) -> Result<StateMachine> {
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
        Some(storage) => Ok(Consensus::replay(storage, state, &[]).await?),
        None => Ok(state),
    }
}

pub(super) fn describe_log(storage: &Storage) -> String {
    let found = &storage.recovered;
    let index = |position: Option<LogPosition>| position.map_or(0, |it| it.entry_index().get());
    let (first, last, committed) = (
        index(found.purged) + 1,
        index(found.last),
        index(found.committed),
    );
    match found.last.filter(|_| first <= last) {
        None => "no entries".to_owned(),
        Some(LogPosition { term, .. }) if committed < last => {
            format!(
                "entries {first} to {last}, last term {term}; those after {committed} may not be committed"
            )
        }
        Some(LogPosition { term, .. }) => format!("entries {first} to {last}, last term {term}"),
    }
}
