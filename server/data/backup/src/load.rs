//! Reads backups.

use std::io::{self, Cursor, Read, Seek, SeekFrom, Write};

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
    let loaded = load_through(
        store,
        backups,
        revision,
        Snapshot::default(),
        Cursor::new(Vec::new()),
    );
    Ok(loaded.await?.data)
}

/// Like [`load`], but appends the backups to `snapshot`, which is empty and may have a threshold. They
/// are copied to `file`, and the offsets of the values refer to that.
///
/// # Errors
/// As for [`load`], or `file` cannot be written.
pub async fn load_through(
    store: &dyn Store,
    backups: &[Backup],
    revision: Option<i64>,
    mut snapshot: Snapshot,
    mut file: impl Read + Write + Seek + Send,
) -> Result<Snapshot, BackupError> {
    for backup in backups {
        let (start, known) = (file.seek(SeekFrom::End(0))?, snapshot.offsets.len());
        read(store, backup, &mut |part| file.write_all(part)).await?;
        let appended = snapshot.append(Tail {
            file: &mut file,
            start,
        });
        snapshot = appended.map_err(|error| BackupError::Invalid(backup.name(), error))?;
        for (_, offset) in &mut snapshot.offsets[known..] {
            *offset += start;
        }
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
    Ok(snapshot)
}

/// The part of a file from an offset on.
struct Tail<F> {
    file: F,
    start: u64,
}

impl<F: Read> Read for Tail<F> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.file.read(buffer)
    }
}

impl<F: Seek> Seek for Tail<F> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        let to = match to {
            SeekFrom::Start(offset) => SeekFrom::Start(self.start.saturating_add(offset)),
            relative => relative,
        };
        Ok(self.file.seek(to)?.saturating_sub(self.start))
    }
}

/// Reads a file in parts, and checks its digest.
pub(crate) async fn read(
    store: &dyn Store,
    backup: &Backup,
    visit: &mut (dyn FnMut(&[u8]) -> io::Result<()> + Send),
) -> Result<(), BackupError> {
    let name = backup.name();
    let damaged = |error| BackupError::Damaged(name.clone(), error);
    let mut check = DigestCheck::new(backup.bytes).map_err(damaged)?;
    for start in (0..backup.bytes).step_by(READ_BYTES_MAX as usize) {
        let end = backup.bytes.min(start + READ_BYTES_MAX);
        let part = store.read(&name, start..end).await?;
        check.update(&part);
        visit(&part)?;
    }
    check.finish().map_err(damaged)
}
