//! Writes, lists, prunes and loads full and incremental backups.

mod catalog;
mod generations;
mod load;
mod names;
mod retention;
mod rivals;
mod selection;
mod sharing;
mod store;
#[cfg(test)]
mod tests;
mod writer;

use std::io;

pub use catalog::{Catalog, last};
pub use generations::{Folder, Generations, begins_at, first_revision};
pub use load::{load, load_through};
pub use names::{Backup, BackupId, Series};
use quorate_snapshot::{DigestError, ExportError, ImportError};
pub use selection::{Doubt, Selection, doubt};
pub use sharing::{check_is_shared, note_sharing};
pub use store::{Location, MemoryStore, Parts, Store};
pub use writer::{Forced, Leadership, Policy, Writer};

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
    /// No backup matches the selection.
    #[error("there is no such backup; see `quorate backup list`")]
    NotFound,
    /// The selection does not say which backup is meant.
    #[error(transparent)]
    Doubt(#[from] Doubt),
    /// The selection has the ID of a backup, but no generation.
    #[error("each generation numbers its own backups")]
    WhichGeneration,
    /// The volume of the restoring member has another generation than the newest backups.
    #[error(
        "the newest backups are of generation {later}, but the data here is of generation {stored}"
    )]
    OtherGeneration {
        /// That of the backups.
        later: u32,
        /// That of the volume.
        stored: u32,
    },
    /// The series has two files with this ID.
    #[error(
        "two clusters have written backup {0}, so its series has mixed data from there on; choose an earlier backup or \
         another series of `quorate backup list --all`"
    )]
    Mixed(BackupId),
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
