//! Snapshots as files of the operator.

use std::{
    fs::{self, File},
    io::{BufWriter, Read as _, Seek as _, Write as _},
    os::unix::fs::{FileExt as _, OpenOptionsExt as _},
    path::{Path, PathBuf},
    thread,
};

use quorate_config::file_kind;
use quorate_core::View;
use quorate_offline::import::Imported;
use quorate_runtime::disk;
use quorate_snapshot::{DigestCheck, Export, FileError, ReadValue, Snapshot};
use quorate_storage::ValueOptions;

use super::{
    Result, at,
    progress::{Counted, Step},
};

/// How much is read or written at once.
const BUFFER_BYTES: usize = 256 << 10;

/// Snapshots contain all secrets of a cluster.
const MODE: u32 = 0o600;

/// Returns an empty snapshot that leaves large values in their files.
pub(super) fn begin() -> Snapshot {
    Snapshot::with_threshold(ValueOptions::default().threshold)
}

/// Reads a snapshot, and checks its digest at the same time.
pub(super) fn read(file: File) -> Result<Imported> {
    check_kind(&file)?;
    let step = Step::of_bytes("reading the snapshot", file.metadata()?.len());
    let mut snapshot = thread::scope(|scope| -> Result<Snapshot> {
        let checked = scope.spawn(|| check_digest(&file, &step));
        let snapshot = begin().append(&file);
        checked.join().expect("the check does not panic")?;
        Ok(snapshot?)
    })?;
    Ok(Imported::take(&mut snapshot, disk::opened(file)))
}

/// Reads a snapshot or a database that may have no digest.
pub(super) fn read_unchecked(file: File) -> Result<Imported> {
    check_kind(&file)?;
    let _step = Step::begin("reading the snapshot");
    Ok(Imported::take(
        &mut begin().append(&file)?,
        disk::opened(file),
    ))
}

/// Says what a file is that is no snapshot at all. The check of its digest would only call it incomplete.
fn check_kind(mut file: &File) -> Result {
    if !matches!(
        Snapshot::read_applied_index(file),
        Err(FileError::NotADatabase)
    ) {
        return Ok(());
    }
    let mut head = Vec::new();
    file.rewind()?;
    file.take(file_kind::HEAD_BYTES).read_to_end(&mut head)?;
    let kind = match file_kind::of_binary(&head) {
        // Only the beginning of a snapshot is there, or it is damaged.
        Some(_) if head.get(16..20) == Some(&quorate_snapshot::MAGIC.to_le_bytes()) => {
            return Ok(());
        }
        Some(kind) => kind,
        None if head.is_empty() => "empty",
        None if head.starts_with(b"-----BEGIN") => "a certificate or a key",
        None if !head.contains(&0) => "a text; `quorate kv import` reads keys in JSON or YAML",
        None => "of an unknown kind, or damaged at its beginning",
    };
    Err(format!(
        "expected a snapshot, as `etcdctl snapshot save` writes it, but this file is {kind}"
    )
    .into())
}

fn check_digest(file: &File, step: &Step) -> Result {
    let bytes = file.metadata()?.len();
    let (mut check, mut buffer) = (DigestCheck::new(bytes)?, vec![0; BUFFER_BYTES]);
    for offset in (0..bytes).step_by(BUFFER_BYTES) {
        let part = &mut buffer[..(bytes - offset).min(BUFFER_BYTES as u64) as usize];
        file.read_exact_at(part, offset)?;
        check.update(part);
        step.add(part.len());
    }
    Ok(check.finish()?)
}

/// Writes a snapshot. The file appears when it is complete.
pub(super) fn write(path: &Path, view: &View, values: ReadValue) -> Result {
    let mut export = Export::new(view)?.with_values(values);
    let (file, partial) = create_partial(path)?;
    let step = Step::of_bytes("writing the snapshot", export.bytes());
    let write = || {
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, Counted(file, &step));
        export.try_for_each(|part| file.write_all(&part?))?;
        file.into_inner()
            .map_err(|error| error.into_error())?
            .0
            .sync_all()?;
        fs::rename(&partial, path)
    };
    let written = write().inspect_err(|_| drop(fs::remove_file(&partial)));
    Ok(written.map_err(at(path))?)
}

/// Creates a file without a name in the directory of `path`.
pub(super) fn temporary(path: &Path) -> Result<File> {
    // Others may be able to write to the directory, so an existing file must not be used.
    let (mut options, partial) = (File::options(), path.with_added_extension("part"));
    options.read(true).write(true).create_new(true).mode(MODE);
    let file = options.open(&partial).map_err(at(&partial))?;
    fs::remove_file(&partial).map_err(at(&partial))?;
    Ok(file)
}

fn create_partial(path: &Path) -> Result<(File, PathBuf)> {
    let partial = path.with_added_extension("part");
    let mut options = File::options();
    options.write(true).create(true).truncate(true).mode(MODE);
    let file = options.open(&partial).map_err(at(&partial))?;
    Ok((file, partial))
}
