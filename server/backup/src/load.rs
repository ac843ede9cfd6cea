//! Reads backups.

use std::io::Cursor;

use quorate_core::Import;
use quorate_snapshot::{DigestCheck, Snapshot};

use crate::{Backup, BackupError, Store};

/// Maximum size of one read from a store, bytes.
const READ_BYTES_MAX: u64 = 8 << 20;

/// Returns the data after the first `backups` of a series. With `revision`, later changes of keys are
/// undone.
///
/// # Errors
/// A file cannot be read, is damaged or is missing, or the backups do not contain `revision`.
pub async fn load(
    store: &dyn Store,
    backups: &[Backup],
    revision: Option<i64>,
) -> Result<Import, BackupError> {
    let mut snapshot = Snapshot::default();
    for backup in backups {
        let mut file = Vec::new();
        read(store, backup, &mut |part| file.extend_from_slice(part)).await?;
        let appended = snapshot.append(Cursor::new(file));
        snapshot = appended.map_err(|error| BackupError::Invalid(backup.name(), error))?;
        // Later compactions remove nothing from this series.
        let next = snapshot.data.compact_revision;
        if let Some(requested) = revision.filter(|it| backup.is_full() && *it < next) {
            return Err(BackupError::Compacted { requested, next });
        }
    }
    match revision {
        Some(revision) if revision > snapshot.data.revision => return Err(BackupError::NotFound),
        Some(revision) => snapshot.data.rewind(revision),
        None => {}
    }
    Ok(snapshot.data)
}

/// Reads a file in parts, and checks its digest.
pub(crate) async fn read(
    store: &dyn Store,
    backup: &Backup,
    visit: &mut (dyn FnMut(&[u8]) + Send),
) -> Result<(), BackupError> {
    let name = backup.name();
    let damaged = |error| BackupError::Damaged(name.clone(), error);
    let mut check = DigestCheck::new(backup.bytes).map_err(damaged)?;
    for start in (0..backup.bytes).step_by(READ_BYTES_MAX as usize) {
        let end = backup.bytes.min(start + READ_BYTES_MAX);
        let part = store.read(&name, start..end).await?;
        check.update(&part);
        visit(&part);
    }
    check.finish().map_err(damaged)
}
