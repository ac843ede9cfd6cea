//! The number of the last batch that others may rely on. It shows that a log has lost its end.
//!
//! The number is written after the sync of its batch and before the acknowledgement, but it is not
//! synced itself. So a power failure can make it too low, and nothing can make it too high. It has a file
//! of its own, so that damage to the end of the log does not destroy it, too.

use std::{io, sync::Arc};

use bytes::{BufMut as _, Bytes};
use quorate_runtime::disk::{Disk, DiskFile};

use crate::{
    error::{Context as _, StorageError, is_out_of_space},
    file,
};

pub(crate) const SYNCED_FILE: &str = "synced";

const MAGIC: &[u8; 8] = b"QUORASYN";

/// The magic, the number and the checksum.
const CONTENT_BYTES: usize = 20;

/// The open file.
pub(super) struct Synced {
    /// `None` if there was no space to create it.
    file: Option<Arc<dyn DiskFile>>,
    path: String,
}

/// Returns the number; 0 if the file is missing or damaged. A damaged one is removed, because a sector that
/// cannot be read cannot be written in part either.
pub(super) async fn recover(disk: &dyn Disk) -> Result<u64, StorageError> {
    let content = file::read_dispensable(disk, SYNCED_FILE, CONTENT_BYTES).await?;
    match content.map(|it| decode(&it)) {
        Some(None) => remove(disk).await.map(|()| 0),
        number => Ok(number.flatten().unwrap_or(0)),
    }
}

/// Removes the file. Sync the directory afterwards.
pub(super) async fn remove(disk: &dyn Disk) -> Result<(), StorageError> {
    let removed = disk.remove(SYNCED_FILE).await;
    removed.context("remove", &disk.path(SYNCED_FILE))
}

impl Synced {
    /// Opens or creates the file.
    pub(super) async fn open(disk: &dyn Disk) -> Result<Self, StorageError> {
        let path = disk.path(SYNCED_FILE);
        let file = unless_full(disk.open(SYNCED_FILE, true).await).context("open", &path)?;
        Ok(Self { file, path })
    }

    /// Records that the batch with this number is durable.
    pub(super) async fn set(&self, number: u64) -> Result<(), StorageError> {
        if let Some(file) = &self.file {
            let written = file.write_at(0, encode(number), false).await;
            unless_full(written).context("write", &self.path)?;
        }
        Ok(())
    }
}

/// The log must work on a full disk, and an older number is still true.
fn unless_full<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if is_out_of_space(&error) => Ok(None),
        result => result.map(Some),
    }
}

fn encode(number: u64) -> Bytes {
    let mut content = Vec::with_capacity(CONTENT_BYTES);
    content.put_slice(MAGIC);
    content.put_u64_le(number);
    content.put_u32_le(crc32c::crc32c(&content));
    content.into()
}

fn decode(content: &[u8]) -> Option<u64> {
    let number = u64::from_le_bytes(*content.strip_prefix(MAGIC)?.first_chunk()?);
    (encode(number) == content).then_some(number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_number_is_not_used() {
        let content = encode(7);
        assert_eq!((content.len(), decode(&content)), (CONTENT_BYTES, Some(7)));
        for at in 0..CONTENT_BYTES {
            let mut damaged = content.to_vec();
            damaged[at] ^= 64;
            assert_eq!(decode(&damaged), None, "byte {at}");
            assert_eq!(decode(&content[..at]), None, "cut at {at}");
        }
    }
}
