//! A file that reserves disk space for the log.
//!
//! The log only overwrites existing blocks, which needs no space on most file systems. It does on
//! copy-on-write file systems (ZFS; btrfs if a snapshot or a reflink shares the blocks) and on
//! those that do not store zeros (compression, thin provisioning). On a full disk, a member could
//! then neither delete keys nor start. To prevent this, the ballast file is removed when a batch
//! cannot be written. The freed space is reserved for the log: no other files are created until the
//! ballast has been recreated. The one exception is work that frees more space than it takes; see
//! [`Values::spend_ballast`](crate::Values::spend_ballast).

use std::io;

use bytes::Bytes;
use quorate_probe::probe;
use quorate_runtime::{
    clock,
    disk::{Disk, DiskFile},
};

use super::{
    error::{Context, StorageError},
    space::{Need, SPACE_RETRY_INTERVAL, Space},
};

pub(super) const BALLAST_FILE: &str = "ballast";

/// Maximum size of a single write.
const PIECE_BYTES: u64 = 1 << 20;

/// The ballast of a data directory.
#[derive(Clone, Copy)]
pub(super) struct Ballast<'a> {
    pub(super) disk: &'a dyn Disk,
    /// Records whether the ballast has been removed.
    pub(super) space: &'a Space,
}

impl Ballast<'_> {
    /// Overwrites existing blocks of a file; with `sync`, the data is durable on return. If there
    /// is no space, removes the ballast, or waits for space if it is already removed. Each retry
    /// writes all of `data` again, because repeating only the sync does not guarantee that earlier
    /// writes are durable.
    pub(super) async fn overwrite(
        self,
        file: &dyn DiskFile,
        path: &str,
        offset: u64,
        data: Bytes,
    ) -> Result<(), StorageError> {
        loop {
            let written = file.write_at(offset, data.clone(), true).await;
            match written.context("write", path) {
                Err(error) if error.is_out_of_space() => self.space.lacks(Need::Batch, &error),
                written => {
                    written?;
                    self.space.has(Need::Batch);
                    return Ok(());
                }
            }
            if !self.remove().await? {
                clock::sleep(SPACE_RETRY_INTERVAL).await;
            }
        }
    }

    /// Removes the ballast. Returns `false` if it does not exist.
    pub(super) async fn remove(self) -> Result<bool, StorageError> {
        let path = self.disk.path(BALLAST_FILE);
        match self.disk.remove(BALLAST_FILE).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(false),
            removed => removed.context("remove", &path)?,
        }
        probe!(BallastRemoved);
        self.space.note(Need::Ballast);
        tracing::info!("{path}: removed to free disk space");
        Ok(true)
    }

    /// Extends the ballast by one piece, up to `bytes`. Returns `true` when it is complete. To
    /// recreate a removed ballast, twice its size must be free, because the rest is reserved for
    /// the log.
    pub(super) async fn grow(self, bytes: u64, seed: u64) -> Result<bool, StorageError> {
        let path = self.disk.path(BALLAST_FILE);
        match self.add_piece(&path, bytes, seed).await {
            Err(error) if error.is_out_of_space() => {
                let _ = self.disk.remove(BALLAST_FILE).await;
                self.space.lacks(Need::Ballast, &error);
                Ok(false)
            }
            Ok(true) => {
                self.space.has(Need::Ballast);
                Ok(true)
            }
            grown => grown,
        }
    }

    async fn add_piece(self, path: &str, bytes: u64, seed: u64) -> Result<bool, StorageError> {
        let length = match self.disk.open(BALLAST_FILE, false).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => 0,
            opened => {
                let length = opened.context("open", path)?.size_bytes().await;
                length.context("read", path)?
            }
        };
        if length == bytes {
            return Ok(true);
        }
        let was_removed = self.space.is_lacking(Need::Ballast);
        let needed_bytes = if was_removed { 2 * bytes } else { bytes };
        let free_bytes = self.disk.free_bytes().await;
        if free_bytes.context("check free space for", path)? < needed_bytes.saturating_sub(length) {
            let full = io::Error::from(io::ErrorKind::StorageFull);
            return Err(full).context("create", path);
        }
        let opened = self.disk.open(BALLAST_FILE, true).await;
        let file = opened.context("create", path)?;
        if length > bytes {
            // It was created for longer segments.
            file.truncate(bytes).await.context("truncate", path)?;
            return Ok(true);
        }
        let piece = incompressible_bytes(seed ^ length, PIECE_BYTES.min(bytes - length));
        let end = length + piece.len() as u64;
        // Sync each piece: a single sync at the end would delay the log's syncs.
        let written = file.write_at(length, piece, true).await;
        written.context("write", path)?;
        Ok(end == bytes)
    }
}

/// Generates incompressible bytes (SplitMix64).
fn incompressible_bytes(mut seed: u64, bytes: u64) -> Bytes {
    let bytes = usize::try_from(bytes).expect("a piece fits into memory");
    let mut out = Vec::with_capacity(bytes + size_of::<u64>());
    while out.len() < bytes {
        seed = seed.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (seed ^ (seed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        out.extend_from_slice(&(mixed ^ (mixed >> 31)).to_le_bytes());
    }
    out.truncate(bytes);
    out.into()
}

#[cfg(test)]
mod tests {
    use super::incompressible_bytes;

    #[test]
    fn all_bytes_of_the_ballast_are_about_equally_frequent() {
        let mut counts = [0; 256];
        for byte in incompressible_bytes(1, 256 * 100) {
            counts[usize::from(byte)] += 1;
        }
        assert!(counts.iter().all(|it| (50..150).contains(it)), "{counts:?}");
    }
}
