//! Sets the files of etcd aside, so that etcd refuses its directory.
//!
//! The fence replaces the directory `member/snap`, which takes two steps. Between them, etcd would
//! start without its database. So a file `proxy` exists in the meantime: etcd refuses a data directory
//! with both `member` and `proxy` before it opens a file.

use std::sync::Arc;

use super::{Entry, FENCE_FILE, Layout, MEMBER_DIRECTORY};
use crate::StorageError;

const PROXY_FILE: &str = "proxy";

/// Has etcd's `snap` while its data may still be needed.
const PENDING: &str = "member/etcd.pending";
const PENDING_SNAP: &str = "member/etcd.pending/snap";

/// The name of that directory afterwards, when nothing reads it any more.
const REPLACED: &str = "member/etcd";

/// The place of etcd's log, unless it ran with `--wal-dir`.
pub const ETCD_WAL: &str = "member/wal";

/// The end of the names of its files, and what is appended to them in `--wal-dir`.
const SEGMENT_SUFFIX: &str = ".wal";
const REPLACED_SUFFIX: &str = ".replaced";

/// Identifies the files of etcd beside which a member was restored.
pub const REPLACES_FILE: &str = "replaces";

/// Where the data of etcd is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EtcdFiles {
    /// etcd can start with it.
    InPlace,
    /// It was set aside, but the member has no state yet that replaces it.
    Pending,
}

impl EtcdFiles {
    /// The directory with the database.
    pub fn snap(self) -> &'static str {
        match self {
            Self::InPlace => FENCE_FILE,
            Self::Pending => PENDING_SNAP,
        }
    }
}

impl Layout {
    /// Returns where the directory has data of etcd, except what was replaced.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub async fn etcd_files(self: &Arc<Self>) -> Result<Option<EtcdFiles>, StorageError> {
        self.apart(|it| Box::pin(it.find_etcd_files())).await
    }

    pub(super) async fn find_etcd_files(&self) -> Result<Option<EtcdFiles>, StorageError> {
        Ok(match self.look(FENCE_FILE).await? {
            Entry::Directory(_) => Some(EtcdFiles::InPlace),
            Entry::File if self.look(PENDING).await? != Entry::Missing => Some(EtcdFiles::Pending),
            // Without its database, but that is no reason to start empty.
            Entry::Missing if !self.names(ETCD_WAL).await?.is_empty() => Some(EtcdFiles::InPlace),
            Entry::File | Entry::Missing => None,
        })
    }

    /// Makes etcd refuse the directory. Its files are [pending](EtcdFiles::Pending) then. Durable on
    /// return.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub async fn set_etcd_aside(self: &Arc<Self>) -> Result<(), StorageError> {
        self.apart(|it| Box::pin(it.set_aside())).await
    }

    pub(super) async fn set_aside(&self) -> Result<(), StorageError> {
        let is_in_place = matches!(self.look(FENCE_FILE).await?, Entry::Directory(_));
        if is_in_place && self.look(PENDING_SNAP).await? != Entry::Missing {
            return Err(self.ambiguity(PENDING, FENCE_FILE));
        }
        self.create_dir_durably(PENDING, MEMBER_DIRECTORY).await?;
        if is_in_place {
            self.mark(PROXY_FILE, "").await?;
            if let Err(error) = self.relocate(FENCE_FILE, PENDING_SNAP).await {
                // etcd still has all its files.
                self.unmark(PROXY_FILE, "").await?;
                return Err(error);
            }
            self.sync(PENDING).await?;
        }
        self.fence().await?;
        self.unmark(PROXY_FILE, "").await
    }

    /// Completes an interrupted [`Self::set_etcd_aside`], or undoes it if it has moved nothing yet.
    pub(super) async fn resume_setting_aside(&self) -> Result<(), StorageError> {
        if self.look(PENDING_SNAP).await? != Entry::Missing {
            self.set_aside().await
        } else if self.look(PROXY_FILE).await? == Entry::File {
            self.unmark(PROXY_FILE, "").await
        } else {
            Ok(())
        }
    }

    /// Records that the pending files of etcd are no longer needed. Returns the path of their directory.
    /// `wal_dir` is the absolute path of `--wal-dir`.
    ///
    /// # Errors
    /// The directory cannot be written.
    pub async fn retire_etcd_files(
        self: &Arc<Self>,
        wal_dir: Option<String>,
    ) -> Result<String, StorageError> {
        self.apart(|it| {
            Box::pin(async move {
                // First, because only pending files make the next start come back here.
                if let Some(wal_dir) = wal_dir {
                    it.retire_log(&wal_dir).await?;
                }
                it.retire().await
            })
        })
        .await
    }

    /// Renames the files of a log outside of the data directory, so that etcd does not replay them over a
    /// restored database. The directory stays, because it may be on another file system.
    async fn retire_log(&self, directory: &str) -> Result<(), StorageError> {
        let mut names = self.names(directory).await?;
        names.retain(|name| name.ends_with(SEGMENT_SUFFIX));
        for name in &names {
            let path = format!("{directory}/{name}");
            self.relocate(&path, &format!("{path}{REPLACED_SUFFIX}"))
                .await?;
        }
        match names.is_empty() {
            true => Ok(()),
            false => self.sync(directory).await,
        }
    }

    pub(super) async fn retire(&self) -> Result<String, StorageError> {
        let (mut name, mut number) = (REPLACED.to_owned(), 1);
        while self.look(&name).await? != Entry::Missing {
            number += 1;
            name = format!("{REPLACED}.{number}");
        }
        self.relocate(PENDING, &name).await?;
        // The log may be elsewhere, or be a mount point.
        let _ = self.relocate(ETCD_WAL, &format!("{name}/wal")).await;
        // Launchers such as RKE2 take a directory without it for empty.
        let _ = self.root.create_dir(ETCD_WAL).await;
        self.sync(MEMBER_DIRECTORY).await?;
        self.unmark(REPLACES_FILE, "").await?;
        Ok(self.root.path(&name))
    }
}
