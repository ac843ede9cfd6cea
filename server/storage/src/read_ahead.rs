//! Reading of files from front to back.

use std::sync::Arc;

use bytes::Bytes;
use quorate_runtime::disk::{Disk, DiskFile};

use super::error::{Context, StorageError, read_failure};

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
        let file = disk.open(name, false).await.context("open", &path)?;
        let file_bytes = file.size_bytes().await.context("read", &path)?;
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
            window: Bytes::new(),
            window_offset: 0,
        }
    }

    /// Returns `len` bytes from the current position, or fewer at the end of the file.
    pub(super) async fn peek(&mut self, len: usize) -> Result<Bytes, StorageError> {
        if let Some(bytes) = self.in_window(len) {
            return Ok(bytes);
        }
        self.window = self.read_at(self.offset, len.max(self.read_bytes)).await?;
        self.window_offset = self.offset;
        Ok(self.window.slice(..len.min(self.window.len())))
    }

    /// Returns `len` bytes from `offset`, or fewer at the end of the file, without reading ahead.
    pub(super) async fn read_at(&self, offset: u64, len: usize) -> Result<Bytes, StorageError> {
        let read = self.file.read_at(offset, len).await;
        read.map_err(|error| read_failure(&self.path, offset, error))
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
