//! Reading of files from front to back.

use std::{io, sync::Arc};

use bytes::Bytes;
use quorate_runtime::disk::{Disk, DiskFile};

use super::error::{StorageError, open_failure, read_failure};

/// The smallest part of a file that a disk can fail to read.
pub(super) const SECTOR_BYTES: u64 = 512;

/// Reads a file in large pieces. A clone continues independently from the same position and shares
/// the open file, which remains readable after its removal.
#[derive(Clone)]
pub(super) struct ReadAhead {
    /// Path of the file, for error messages.
    pub(super) path: String,
    pub(super) file: Arc<dyn DiskFile>,
    /// Length of the file when it was opened.
    pub(super) file_bytes: u64,
    /// The current position. Set by the caller.
    pub(super) offset: u64,
    /// Minimum size of a single read.
    read_bytes: usize,
    /// Whether reads bypass the page cache, and block the thread.
    is_direct: bool,
    window: Bytes,
    window_offset: u64,
}

impl ReadAhead {
    pub(super) async fn open(
        disk: &dyn Disk,
        name: &str,
        read_bytes: usize,
    ) -> Result<Self, StorageError> {
        let path = disk.path(name);
        let file = disk.open(name, false).await;
        let file = file.map_err(|error| open_failure(&path, error))?;
        let file_bytes = file.size_bytes().await;
        let file_bytes = file_bytes.map_err(|error| read_failure(&path, 0, error))?;
        Ok(Self::new(path, file, file_bytes, read_bytes))
    }

    pub(super) fn new(
        path: String,
        file: Arc<dyn DiskFile>,
        file_bytes: u64,
        read_bytes: usize,
    ) -> Self {
        Self {
            path,
            file,
            file_bytes,
            offset: 0,
            read_bytes,
            is_direct: false,
            window: Bytes::new(),
            window_offset: 0,
        }
    }

    /// Makes reads go to the device. They then block the thread.
    pub(super) fn bypassing_cache(self) -> Self {
        Self {
            is_direct: true,
            ..self
        }
    }

    /// Returns `len` bytes from the current position, or fewer at the end of the file.
    pub(super) async fn peek(&mut self, len: usize) -> Result<Bytes, StorageError> {
        if let Some(bytes) = self.in_window(len) {
            return Ok(bytes);
        }
        self.window = match self.read_at(self.offset, len.max(self.read_bytes)).await {
            // The unreadable sector may not be needed. Each attempt to read it can take seconds.
            Err(error) if error.is_damage() && len < self.read_bytes => {
                self.read_bytes = 0;
                self.read_at(self.offset, len).await?
            }
            read => read?,
        };
        self.window_offset = self.offset;
        Ok(self.window.slice(..len.min(self.window.len())))
    }

    /// Returns `len` bytes from `offset`, or fewer at the end of the file, without reading ahead.
    pub(super) async fn read_at(&self, offset: u64, len: usize) -> Result<Bytes, StorageError> {
        let read = match self.is_direct {
            true => self.read_device(offset, len),
            false => self.file.read_at(offset, len).await,
        };
        read.map_err(|error| read_failure(&self.path, offset, error))
    }

    fn read_device(&self, offset: u64, len: usize) -> io::Result<Bytes> {
        let left = usize::try_from(self.file_bytes.saturating_sub(offset)).unwrap_or(usize::MAX);
        let mut data = vec![0; len.min(left)];
        let read = self.file.read_device(offset, &mut data)?;
        data.truncate(read);
        Ok(data.into())
    }

    /// Returns the file from the current position on, with zeros in the place of unreadable sectors.
    pub(super) async fn readable_rest(&self) -> Result<Bytes, StorageError> {
        let (mut offset, mut rest) = (self.offset, Vec::new());
        let mut parts = vec![self.file_bytes.max(offset)];
        // A part that cannot be read is split in two. `parts` has the ends of those that are left.
        while let Some(&end) = parts.last() {
            let len = usize::try_from(end - offset).expect("the file fits into memory");
            let middle = (offset.midpoint(end) / SECTOR_BYTES * SECTOR_BYTES)
                .max((offset + 1).next_multiple_of(SECTOR_BYTES));
            match self.read_at(offset, len).await {
                Ok(read) => rest.extend_from_slice(&read),
                Err(error) if !error.is_damage() => return Err(error),
                Err(_) if middle < end => {
                    parts.push(middle);
                    continue;
                }
                Err(_) => rest.resize(rest.len() + len, 0),
            }
            offset = end;
            parts.pop();
        }
        Ok(rest.into())
    }

    /// Reports damage at the current position.
    pub(super) fn corrupt(&self, cause: &str) -> StorageError {
        StorageError::corrupt(&self.path, self.offset, cause)
    }

    fn in_window(&self, len: usize) -> Option<Bytes> {
        let start = usize::try_from(self.offset.checked_sub(self.window_offset)?).ok()?;
        let end = start.checked_add(len)?;
        (end <= self.window.len()).then(|| self.window.slice(start..end))
    }
}
