//! What follows the last valid batch of a segment: nothing, an interrupted write, or damage.

use bytes::Bytes;
use quorate_runtime::disk::Disk;

use super::{
    batch::{BATCH_HEADER_BYTES, BatchHeader, HeaderAt, Link},
    flipped::InvalidBatch,
    record::Record,
    segment::{SegmentId, SegmentReader},
};
use crate::{DAMAGED_PREFIX, error::StorageError, file};

/// Has the bytes of the last interrupted write that was removed.
pub(crate) const INTERRUPTED_FILE: &str = "interrupted";

/// The end of the batches in a segment. `bad` is the reason if there is no empty header.
pub(super) struct Stop {
    pub(super) segment: SegmentId,
    pub(super) path: String,
    pub(super) offset: u64,
    pub(super) bad: Option<&'static str>,
}

impl Stop {
    pub(super) fn corrupt(&self, cause: &str) -> StorageError {
        StorageError::corrupt(&self.path, self.offset, cause)
    }

    /// Whether a complete batch with this link follows, which others may rely on, and in which a bit has
    /// flipped.
    pub(super) async fn has_flipped_bit(
        &self,
        disk: &dyn Disk,
        link: Link,
    ) -> Result<bool, StorageError> {
        let batch = InvalidBatch {
            seed: self.segment.seed(),
            link,
            offset: self.offset,
            bytes: &self.rest(disk).await?,
        };
        let records = batch.records_before_flip().unwrap_or_default();
        Ok(records.iter().any(Record::is_acknowledged))
    }

    /// Copies the rest of the segment, which may have acknowledged entries, to a file of its own.
    pub(super) async fn keep_damaged(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let rest = without_last_zeros(self.rest(disk).await?);
        let name = format!("{DAMAGED_PREFIX}{}-{}", self.segment.name(), self.offset);
        let names = disk.list().await.unwrap_or_default();
        // After an interrupted start, the first copy is the better one.
        if !rest.is_empty() && !names.contains(&name) {
            file::replace(disk, &name, rest).await?;
        }
        Ok(())
    }

    /// Copies an incomplete batch to [`INTERRUPTED_FILE`], unless the disk is full.
    pub(super) async fn keep_interrupted(&self, disk: &dyn Disk) -> Result<(), StorageError> {
        let mut rest = self.rest(disk).await?;
        if let Some(HeaderAt::Header(it)) = rest.get(..BATCH_HEADER_BYTES).map(BatchHeader::decode)
        {
            rest.truncate(usize::try_from(it.batch_bytes()).unwrap_or(usize::MAX));
        }
        match file::replace(disk, INTERRUPTED_FILE, without_last_zeros(rest)).await {
            Err(error) if error.is_out_of_space() => {
                let temporary = INTERRUPTED_FILE.to_owned() + file::TEMPORARY_SUFFIX;
                // It may not have been created.
                let _ = disk.remove(&temporary).await;
                Ok(())
            }
            kept => kept,
        }
    }

    async fn rest(&self, disk: &dyn Disk) -> Result<Bytes, StorageError> {
        let mut reader = SegmentReader::open(disk, &self.segment.name()).await?;
        reader.file.offset = self.offset;
        reader.rest().await
    }
}

fn without_last_zeros(bytes: Bytes) -> Bytes {
    let last = bytes.iter().rposition(|byte| *byte != 0);
    bytes.slice(..last.map_or(0, |last| last + 1))
}
