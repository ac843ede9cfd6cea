//! Writes, lists, prunes and loads full and incremental backups.

mod catalog;
mod load;
mod store;
#[cfg(test)]
mod tests;
mod writer;

use std::io;

pub use catalog::{Backup, BackupId, Catalog, Selection, Series};
pub use load::{load, load_through};
use quorate_snapshot::{DigestError, ExportError, ImportError};
pub use store::{MemoryStore, Parts, Store};
pub use writer::{Leadership, Policy, Writer};

/// Why a backup cannot be written or loaded.
#[derive(Debug, thiserror::Error)]
pub enum BackupError {
    /// The store has failed.
    #[error(transparent)]
    Store(#[from] io::Error),
    /// The state does not fit into a snapshot.
    #[error(transparent)]
    Export(#[from] ExportError),
    /// The file with this name differs from what was written.
    #[error("{0}: {1}")]
    Damaged(String, DigestError),
    /// The file with this name is invalid, or one before it is missing.
    #[error("{0}: {1}")]
    Invalid(String, ImportError),
    /// The newest backup has this revision, which is higher than that of the cluster, and this ID.
    #[error(
        "the cluster is behind its backup of revision {0}; restore that with `--backup {1}`, or give another --backup-to"
    )]
    Behind(i64, BackupId),
    /// No backup matches the selection.
    #[error("there is no such backup; see `quorate backup list`")]
    NotFound,
    /// The selection does not say which cluster is meant.
    #[error(
        "there are backups of several clusters; choose one of `quorate backup list` with --backup"
    )]
    SeveralClusters,
    /// Clusters with the same ID but different data have written to the store.
    #[error(
        "there are backups of several origins, because the cluster was bootstrapped again, restored or forced; choose \
         one of `quorate backup list` with --backup"
    )]
    SeveralOrigins,
    /// A cluster with another origin has begun a series with the same number.
    #[error("another cluster writes to this location; give each cluster its own --backup-to")]
    Shared,
    /// The requested revision was compacted before a backup was taken.
    #[error("no backup contains revision {requested}; the next one that can be restored is {next}")]
    Compacted {
        /// The requested revision.
        requested: i64,
        /// The oldest revision in the next backup.
        next: i64,
    },
}
