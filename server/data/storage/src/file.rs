//! Small files that are replaced atomically.

use bytes::Bytes;
use quorate_probe::probe;
use quorate_runtime::disk::Disk;

use super::error::{Context, StorageError, open_failure, read_failure};

/// Suffix of incomplete files.
pub(super) const TEMPORARY_SUFFIX: &str = ".tmp";

/// Renames a complete and synced temporary file, and makes the new name durable. After a crash,
/// either the old or the new file exists, never a mix.
pub(super) async fn publish(
    disk: &dyn Disk,
    temporary: &str,
    name: &str,
) -> Result<(), StorageError> {
    let path = disk.path(name);
    disk.rename(temporary, name)
        .await
        .context("rename to", &path)?;
    probe!(FileRenamed);
    disk.sync_dir()
        .await
        .context("sync the directory of", &path)
}

/// Atomically replaces the content of a file. Durable on return.
pub(super) async fn replace(
    disk: &dyn Disk,
    name: &str,
    content: Bytes,
) -> Result<(), StorageError> {
    let temporary = name.to_owned() + TEMPORARY_SUFFIX;
    let path = disk.path(&temporary);
    let file = disk.open(&temporary, true).await.context("create", &path)?;
    // A crash may have left a longer temporary file.
    file.truncate(0).await.context("truncate", &path)?;
    file.write_at(0, content, true)
        .await
        .context("write", &path)?;
    publish(disk, &temporary, name).await
}

/// Reads up to `len_max` bytes of a file. Returns `None` if the file does not exist.
pub(super) async fn read(
    disk: &dyn Disk,
    name: &str,
    len_max: usize,
) -> Result<Option<Bytes>, StorageError> {
    let path = disk.path(name);
    let file = match disk.open(name, false).await {
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(None),
        opened => opened.map_err(|error| open_failure(&path, error))?,
    };
    let content = file.read_at(0, len_max).await;
    content
        .map(Some)
        .map_err(|error| read_failure(&path, 0, error))
}

/// Like [`read`], for a file that a member can do without. If it is unreadable, it counts as empty.
pub(super) async fn read_dispensable(
    disk: &dyn Disk,
    name: &str,
    len_max: usize,
) -> Result<Option<Bytes>, StorageError> {
    match read(disk, name, len_max).await {
        Err(error) if error.is_damage() => Ok(Some(Bytes::new())),
        content => content,
    }
}

/// Appends the line with the checksum to a text.
pub(super) fn with_checksum(text: String) -> String {
    let crc = crc32c::crc32c(text.as_bytes());
    text + &format!("crc {crc:08x}\n")
}

/// Returns the lines between `title` and the checksum, if both are right.
pub(super) fn checked_lines<'a>(content: &'a [u8], title: &str) -> Option<std::str::Lines<'a>> {
    let text = str::from_utf8(content).ok()?;
    let checked = &text[..text.rfind("crc ")?];
    let lines = checked.strip_prefix(title)?.strip_prefix('\n')?.lines();
    (with_checksum(checked.to_owned()) == text).then_some(lines)
}

/// Removes a file. A failure only wastes space, and the next start tries again.
pub(super) async fn remove(disk: &dyn Disk, name: &str) {
    if let Err(error) = disk.remove(name).await
        && error.kind() != std::io::ErrorKind::NotFound
    {
        tracing::warn!(
            code = "file-not-removed",
            "cannot remove {}: {error}",
            disk.path(name)
        );
    }
}
