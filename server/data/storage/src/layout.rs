//! Where the files of a member are in its data directory (`FORMAT.md`).
//!
//! They are in `member/`, like those of etcd, because scripts treat that directory as the data. `flat`
//! moves the files of an old directory there, and `aside` replaces the files of etcd.

use std::{
    io::{self, ErrorKind},
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use quorate_probe::probe;
use quorate_runtime::{
    BoxFuture, clock,
    disk::{Disk, DiskFile, DiskFuture},
};

use super::{
    IDENTITY_FILE, StorageError, checkpoint, error::Context as _, identity::Identity,
    is_out_of_space, offloaded,
};

mod aside;
mod flat;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;

pub use aside::{ETCD_WAL, EtcdFiles, REPLACES_FILE};
pub use flat::LOCK_FILE;

/// The directory with the data of a member, of Quorate or of etcd.
pub const MEMBER_DIRECTORY: &str = "member";

/// A file in the place of a directory that etcd needs, so that etcd refuses to start.
pub const FENCE_FILE: &str = "member/snap";

const FENCE_TEXT: &str = "This directory has the data of Quorate. This file keeps etcd from starting with \
                          it. To go back to etcd, use `quorate export`.\n";

/// How long to wait for the lock of a file. A killed process keeps it for a moment.
const LOCK_PATIENCE: Duration = Duration::from_secs(3);
const LOCK_RETRY_INTERVAL: Duration = Duration::from_millis(10);

/// A data directory. As a [`Disk`], it has the files in `member/`.
pub struct Layout {
    root: Arc<dyn Disk>,
    is_beside_etcd: AtomicBool,
    has_fence: AtomicBool,
    /// On NFS, only the locks of files exclude other hosts.
    locks: Mutex<Vec<Arc<dyn DiskFile>>>,
}

/// What a name refers to.
#[derive(PartialEq, Eq)]
enum Entry {
    Missing,
    File,
    Directory(Vec<String>),
}

impl Layout {
    /// Opens the data directory `root`. Converts a flat one, and completes an interrupted change of the
    /// files' places. Changes nothing in a directory that is empty, or has only the files of etcd.
    ///
    /// # Errors
    /// The directory is in use, has the files of two members, or cannot be read.
    pub fn open(root: Arc<dyn Disk>) -> BoxFuture<'static, Result<Arc<Self>, StorageError>> {
        let layout = Arc::new(Self::new(root));
        Box::pin(async move {
            layout.apart(|it| Box::pin(it.recover())).await?;
            Ok(layout)
        })
    }

    fn new(root: Arc<dyn Disk>) -> Self {
        Self {
            root,
            is_beside_etcd: AtomicBool::new(false),
            has_fence: AtomicBool::new(false),
            locks: Mutex::default(),
        }
    }

    /// The data directory itself.
    pub fn root(&self) -> &Arc<dyn Disk> {
        &self.root
    }

    /// Whether `member/` had files of Quorate when it was opened, although etcd could start with it. A restore
    /// into a directory of etcd leaves it so.
    pub fn is_beside_etcd(&self) -> bool {
        self.is_beside_etcd.load(Relaxed)
    }

    /// Whether a member has joined its cluster with this directory, and has a checkpoint.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub async fn has_state(self: &Arc<Self>) -> Result<bool, StorageError> {
        self.apart(|it| Box::pin(it.finds_state())).await
    }

    async fn finds_state(&self) -> Result<bool, StorageError> {
        let is_member = Identity::load(self).await?.is_some_and(|it| it.is_member);
        let names = self.list().await.context("list", &self.path(""))?;
        Ok(is_member && names.iter().any(|name| checkpoint::is_complete(name)))
    }

    /// Runs blocking operations on another thread. They are completed even if the caller is dropped.
    async fn apart<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Self) -> BoxFuture<'_, Result<T, StorageError>> + Send + 'static,
    ) -> Result<T, StorageError> {
        let (layout, thread) = (self.clone(), offloaded(&self.root)?);
        let done = thread.run(|_| async move { work(&layout).await }).await;
        done.context("use", &self.root.path(""))?
    }

    async fn recover(&self) -> Result<(), StorageError> {
        if self.look(FENCE_FILE).await? == Entry::File {
            self.fence().await?;
        }
        self.convert_flat().await?;
        self.resume_setting_aside().await?;
        if has_own_files(&self.names(MEMBER_DIRECTORY).await?) {
            match self.find_etcd_files().await? {
                Some(EtcdFiles::InPlace) => self.is_beside_etcd.store(true, Relaxed),
                Some(EtcdFiles::Pending) | None => self.fence().await?,
            }
        }
        Ok(())
    }

    /// Creates `member/` with the file that keeps etcd out, unless both exist. Durable on return.
    async fn fence(&self) -> Result<(), StorageError> {
        if self.has_fence.load(Relaxed) {
            return Ok(());
        }
        self.create_dir_durably(MEMBER_DIRECTORY, "").await?;
        let (file, path) = (self.lock(FENCE_FILE).await?, self.root.path(FENCE_FILE));
        if file.size_bytes().await.context("read", &path)? == 0 {
            let text = Bytes::from_static(FENCE_TEXT.as_bytes());
            match file.write_at(0, text, false).await {
                // An empty file has the same effect.
                Err(error) if is_out_of_space(&error) => {}
                written => written.context("write", &path)?,
            }
        }
        self.sync(MEMBER_DIRECTORY).await?;
        self.has_fence.store(true, Relaxed);
        Ok(())
    }

    /// Creates a file if it is missing, and locks it until the layout is dropped.
    async fn lock(&self, name: &str) -> Result<Arc<dyn DiskFile>, StorageError> {
        let path = self.root.path(name);
        let file = self.root.open(name, true).await.context("create", &path)?;
        if !lock_soon(&*file).await.context("lock", &path)? {
            return Err(StorageError::Locked(self.root.path("")));
        }
        let mut locks = self.locks.lock().expect("no holder of this lock panics");
        locks.push(file.clone());
        Ok(file)
    }

    fn ambiguity(&self, own: &str, other: &str) -> StorageError {
        StorageError::Ambiguous {
            own: self.root.path(own),
            other: self.root.path(other),
        }
    }

    async fn look(&self, name: &str) -> Result<Entry, StorageError> {
        match self.root.list_in(name).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Entry::Missing),
            Err(error) if error.kind() == ErrorKind::NotADirectory => Ok(Entry::File),
            listed => Ok(Entry::Directory(
                listed.context("list", &self.root.path(name))?,
            )),
        }
    }

    /// Lists a directory; a missing one is empty.
    async fn names(&self, directory: &str) -> Result<Vec<String>, StorageError> {
        Ok(match self.look(directory).await? {
            Entry::Directory(names) => names,
            Entry::Missing | Entry::File => Vec::new(),
        })
    }

    async fn sync(&self, directory: &str) -> Result<(), StorageError> {
        probe!(LayoutChanged);
        let synced = self.root.sync_in(directory).await;
        synced.context("sync", &self.root.path(directory))
    }

    async fn create_dir_durably(&self, name: &str, parent: &str) -> Result<(), StorageError> {
        let created = self.root.create_dir(name).await;
        created.context("create", &self.root.path(name))?;
        self.sync(parent).await
    }

    /// Creates an empty file in `directory`. Durable on return.
    async fn mark(&self, name: &str, directory: &str) -> Result<(), StorageError> {
        let created = self.root.open(name, true).await;
        created.context("create", &self.root.path(name))?;
        self.sync(directory).await
    }

    /// Removes a file in `directory`, unless it is missing. Durable on return.
    async fn unmark(&self, name: &str, directory: &str) -> Result<(), StorageError> {
        match self.root.remove(name).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            removed => removed.context("remove", &self.root.path(name))?,
        }
        self.sync(directory).await
    }

    async fn relocate(&self, from: &str, to: &str) -> Result<(), StorageError> {
        let renamed = self.root.rename(from, to).await;
        renamed.context("move", &self.root.path(from))
    }
}

/// Whether the names include a member's identity file, log, checkpoints or value files.
fn has_own_files(names: &[String]) -> bool {
    (names.iter()).any(|name| name == IDENTITY_FILE || super::is_data(name))
}

/// Returns the name that a file of the member has in the data directory.
fn resolve(name: &str) -> String {
    format!("{MEMBER_DIRECTORY}/{name}")
}

/// Locks a file. Returns `false` if another process keeps its lock.
///
/// # Errors
/// Those of the operating system.
pub async fn lock_soon(file: &dyn DiskFile) -> io::Result<bool> {
    let deadline = clock::now() + LOCK_PATIENCE;
    while !file.try_lock().await? {
        if clock::now() >= deadline {
            return Ok(false);
        }
        clock::sleep(LOCK_RETRY_INTERVAL).await;
    }
    Ok(true)
}

impl Disk for Layout {
    fn open<'a>(&'a self, name: &'a str, create: bool) -> DiskFuture<'a, Arc<dyn DiskFile>> {
        Box::pin(async move {
            // `member/` appears with the first file.
            if create && !self.is_beside_etcd() {
                self.fence().await?;
            }
            self.root.open(&resolve(name), create).await
        })
    }

    fn list_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, Vec<String>> {
        // An overlay knows `member`, but not `member/`.
        Box::pin(async move { Ok(self.names(resolve(directory).trim_end_matches('/')).await?) })
    }

    fn create_dir<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.root.create_dir(&resolve(name)).await })
    }

    fn rename<'a>(&'a self, from: &'a str, to: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.root.rename(&resolve(from), &resolve(to)).await })
    }

    fn remove<'a>(&'a self, name: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.root.remove(&resolve(name)).await })
    }

    fn sync_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, ()> {
        Box::pin(async move { self.root.sync_in(&resolve(directory)).await })
    }

    fn free_bytes_in<'a>(&'a self, directory: &'a str) -> DiskFuture<'a, u64> {
        Box::pin(async move { self.root.free_bytes_in(&resolve(directory)).await })
    }

    fn path(&self, name: &str) -> String {
        self.root.path(&resolve(name))
    }
}
