//! Writes value files.

use std::{io, sync::atomic::Ordering::Relaxed, time::Duration};

use bytes::Bytes;
use quorate_core::values::Reference;
use quorate_probe::probe;
use quorate_runtime::{
    BoxFuture, clock,
    disk::{Disk, DiskFile},
};

use super::{
    LOOKUPS_AT_A_TIME, Values,
    file::{self, ValueFile},
};
use crate::{
    error::{Context as _, StorageError},
    file::{TEMPORARY_SUFFIX, publish},
    space::Need,
};

/// Size of a write. Usually each one is synced, and a sync of the log may have to wait for it.
const WRITE_BYTES: usize = 512 << 10;

/// How much is synced at once while the files fall behind.
const HURRIED_SYNC_BYTES: u64 = 4 << 20;

/// After a write, the disk is left to the log for as long as the write took, but at most this long.
const REST_MAX: Duration = Duration::from_millis(20);

/// Writing hurries when the unwritten values exceed this percentage of a full file. The values of the
/// current file still count as unwritten.
const HURRY_PERCENT: u64 = 125;

/// [`Values::make_room`] waits while the unwritten values exceed this percentage of a full file.
const UNWRITTEN_PERCENT_MAX: u64 = 300;

/// Values in the order of their references.
pub(super) type Batch = Vec<(Reference, Bytes)>;

impl Values {
    /// Whether so many values are only in memory that no more should be added. Not on a full disk: then
    /// puts are refused, and deletes must go on.
    pub fn is_congested(&self) -> bool {
        self.lags(UNWRITTEN_PERCENT_MAX) && !self.lacks_space()
    }

    /// Whether the last file has not fit on the disk.
    pub fn lacks_space(&self) -> bool {
        self.0.space.is_lacking(Need::Values)
    }

    /// Whether the unwritten values exceed this percentage of a file, beyond the backlog.
    pub(super) fn lags(&self, percent: u64) -> bool {
        let bytes = self.unwritten_bytes();
        let bytes = bytes.saturating_sub(self.0.backlog_bytes.load(Relaxed));
        bytes > self.0.options.file_bytes.saturating_mul(percent) / 100
    }

    /// Whether there are enough values for a full file.
    pub fn has_full_file(&self) -> bool {
        self.unwritten_bytes() > self.0.options.file_bytes
    }

    /// Waits for [`Self::has_full_file`].
    pub async fn until_full_file(&self) {
        let is_full = || self.has_full_file().then_some(());
        self.0.filled.until(is_full).await;
    }

    /// Writes files until this is not [congested](Self::is_congested).
    ///
    /// # Errors
    /// A file cannot be written. Its values stay in memory.
    pub async fn make_room(&self) -> Result<(), StorageError> {
        while self.is_congested() {
            self.write_if(Self::is_congested, i64::MAX).await?;
        }
        Ok(())
    }

    /// Writes one file, if there are values for it.
    ///
    /// # Errors
    /// As [`Self::make_room`].
    pub async fn write_next(&self) -> Result<(), StorageError> {
        self.write_if(|_| true, i64::MAX).await.map(drop)
    }

    /// Writes the values that are repaired only in memory.
    ///
    /// # Errors
    /// As [`Self::make_room`].
    pub async fn write_repairs(&self) -> Result<(), StorageError> {
        let is_due = |values: &Self| values.usage().unsaved_repairs > 0;
        while self.write_if(is_due, i64::MAX).await? {}
        Ok(())
    }

    /// Writes all values up to the revision of a checkpoint. They are durable on return.
    ///
    /// # Errors
    /// As [`Self::make_room`].
    pub async fn write_up_to(&self, revision: i64) -> Result<(), StorageError> {
        while self.write_if(|_| true, revision).await? {}
        self.note_checkpoint(revision);
        Ok(())
    }

    /// Writes the oldest unwritten values if they begin at `revision` or before. `is_due` is checked
    /// after earlier writes have ended. Returns whether there is a new file.
    fn write_if(
        &self,
        is_due: fn(&Self) -> bool,
        revision: i64,
    ) -> BoxFuture<'_, Result<bool, StorageError>> {
        Box::pin(self.on_disk(move |values, disk| async move {
            let batch = values.next_batch(revision);
            if batch.is_empty() {
                values.0.space.has(Need::Values);
            }
            if batch.is_empty() || !is_due(&values) {
                return Ok(false);
            }
            let written = values.write_file(&*disk, &batch).await;
            match &written {
                Err(error) if error.is_out_of_space() => values.0.space.lacks(Need::Values, error),
                _ => values.0.space.has(Need::Values),
            }
            written?;
            values.reduce_backlog(&batch);
            Ok(true)
        }))
    }

    /// Half of each file counts for the backlog, and half for new values.
    fn reduce_backlog(&self, written: &Batch) {
        let bytes: u64 = written.iter().map(|(it, _)| u64::from(it.bytes)).sum();
        let left = self.0.backlog_bytes.load(Relaxed).saturating_sub(bytes / 2);
        let left = left.min(self.unwritten_bytes());
        self.0.backlog_bytes.store(left, Relaxed);
    }

    fn next_batch(&self, revision: i64) -> Batch {
        let (catalog, mut bytes) = (self.catalog(), 0);
        let mut unwritten = catalog.unwritten().peekable();
        if unwritten
            .peek()
            .is_some_and(|(first, _)| first.id.main > revision)
        {
            return Batch::new();
        }
        let batch = unwritten.take_while(|(reference, _)| {
            let has_room = bytes < self.0.options.file_bytes.max(1);
            bytes += file::space_bytes(**reference);
            has_room
        });
        batch.map(|(it, value)| (*it, value.clone())).collect()
    }

    /// Writes a file, and reads its values from there as soon as it is durable. Blocks the thread.
    pub(super) async fn write_file(
        &self,
        disk: &dyn Disk,
        batch: &Batch,
    ) -> Result<(), StorageError> {
        let number = self.next_number(disk).await?;
        let name = file::name(number);
        let temporary = format!("{name}{TEMPORARY_SUFFIX}");
        let path = disk.path(&temporary);
        let file = disk.open(&temporary, true).await.context("create", &path)?;
        let (head, index) = file::encode_index(batch.iter().map(|(reference, _)| *reference));
        let bytes = match self.write_content(&*file, head, batch).await {
            Ok(bytes) => bytes,
            Err(error) => {
                crate::file::remove(disk, &temporary).await;
                return Err(error).context("write", &path);
            }
        };
        probe!(ValuesWritten);
        if let Err(error) = publish(disk, &temporary, &name).await {
            // Only one of them exists.
            let _ = (disk.remove(&temporary).await, disk.remove(&name).await);
            return Err(error);
        }
        probe!(ValuesPublished);
        let file = ValueFile::new(number, disk.path(&name), bytes, file);
        self.change().add_file(file, &index);
        for values in index.chunks(LOOKUPS_AT_A_TIME) {
            let repaired = self.change().move_to(number, values);
            self.0.metrics.repaired.add(repaired as u64);
        }
        Ok(())
    }

    async fn next_number(&self, disk: &dyn Disk) -> Result<u32, StorageError> {
        loop {
            if let Some(number) = self.change().numbers.take() {
                return Ok(number);
            }
            let numbers = self.catalog().numbers;
            let highest = numbers.reserve(disk).await?;
            self.change().numbers.note_reserved(highest);
        }
    }

    /// Returns the size of the file. It is durable on return.
    async fn write_content(
        &self,
        file: &dyn DiskFile,
        mut piece: Vec<u8>,
        batch: &Batch,
    ) -> io::Result<u64> {
        let mut values = batch.iter().map(|(_, value)| value);
        let (mut offset, mut synced_offset) = (0, 0);
        loop {
            while piece.len() < WRITE_BYTES
                && let Some(value) = values.next()
            {
                piece.extend_from_slice(value);
            }
            let (bytes, began) = (piece.len() as u64, clock::now());
            let is_hurried = self.lags(HURRY_PERCENT);
            let is_due = !is_hurried || offset + bytes - synced_offset >= HURRIED_SYNC_BYTES;
            let is_synced = values.len() == 0 || is_due && self.0.is_paced.load(Relaxed);
            file.write_at(offset, piece.into(), is_synced).await?;
            let took = began.elapsed();
            offset += bytes;
            if is_synced {
                self.0.metrics.syncs.synced(offset - synced_offset, took);
                synced_offset = offset;
            }
            if values.len() == 0 {
                return Ok(offset);
            }
            if is_synced && !is_hurried {
                clock::sleep(took.min(REST_MAX)).await;
            }
            piece = Vec::with_capacity(WRITE_BYTES + WRITE_BYTES / 8);
        }
    }
}
