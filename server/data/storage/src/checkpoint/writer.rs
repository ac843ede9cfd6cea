//! Writes checkpoints.

use std::{io, sync::Arc, time::Duration};

use bytes::{Bytes, BytesMut};
use quorate_probe::probe;
use quorate_runtime::{clock, disk::DiskFile};

use super::{
    super::{
        error::{Context, StorageError},
        file::{TEMPORARY_SUFFIX, publish},
        log::LogPosition,
    },
    Checkpoint, CheckpointReader, Checkpoints, Extent, LargeValues,
    format::{
        CHUNK_BYTES_MAX, META_BYTES_MAX, checkpoint_name, encode_chunk_header, encode_footer,
        encode_header,
    },
};

/// Limits of the size of a write. Each one is synced, and a sync of the log may have to wait for it.
const WRITE_BYTES_MIN: usize = 128 << 10;
const WRITE_BYTES_MAX: usize = 1 << 20;

/// Size of a write for each microsecond that the last one has taken. On a slow or busy disk, small
/// writes would hardly shorten the wait of the log, but make the checkpoint take very long.
const WRITE_BYTES_PER_US: u128 = 200;

/// Writes a checkpoint. The checkpoint exists only after [`CheckpointWriter::commit`]. If the
/// writer is dropped instead, the next start removes the temporary file.
pub struct CheckpointWriter {
    checkpoints: Checkpoints,
    position: LogPosition,
    temporary: String,
    path: String,
    file: Arc<dyn DiskFile>,
    buffer: BytesMut,
    written_bytes: u64,
    synced_bytes: u64,
    /// Whether each write is synced.
    is_synced: bool,
    last_sync: Duration,
    content: Extent,
    /// Whether the footer is written.
    is_complete: bool,
}

impl CheckpointWriter {
    pub(super) async fn create(
        checkpoints: Checkpoints,
        position: LogPosition,
        meta: &[u8],
        values: LargeValues,
        attempt: u64,
    ) -> Result<Self, StorageError> {
        // The attempt number keeps two writers of the same position from using the same file.
        let temporary = format!("{}.{attempt}{TEMPORARY_SUFFIX}", checkpoint_name(position));
        let path = checkpoints.disk().path(&temporary);
        let too_long = || io::Error::other("the description is too long");
        if meta.len() > META_BYTES_MAX {
            return Err(too_long()).context("write", &path);
        }
        let file = checkpoints
            .disk()
            .open(&temporary, true)
            .await
            .context("create", &path)?;
        let (header, checksum) = encode_header(position, meta, values);
        Ok(Self {
            checkpoints,
            position,
            temporary,
            path,
            file,
            buffer: BytesMut::from(header),
            written_bytes: 0,
            synced_bytes: 0,
            is_synced: true,
            last_sync: Duration::ZERO,
            content: Extent {
                checksum,
                ..Extent::default()
            },
            is_complete: false,
        })
    }

    /// Syncs only at the end. This is faster, but would delay the log of a running member.
    pub fn sync_once(&mut self) {
        self.is_synced = false;
    }

    /// Position of the last entry that the checkpoint covers.
    pub fn position(&self) -> LogPosition {
        self.position
    }

    /// Extent of the content written so far.
    pub fn extent(&self) -> Extent {
        self.content
    }

    /// Adds a chunk of any length; about 64 KiB is best. Readers get the same chunks, without empty
    /// ones.
    pub async fn write(&mut self, chunk: Bytes) -> Result<(), StorageError> {
        self.add(chunk, None).await.map(|_| ())
    }

    /// Adds a chunk from another copy of this checkpoint. `checksum` is the checksum of that copy
    /// up to the end of the chunk. If it does not match, the chunk is damaged or out of order: it
    /// is not added, and the result is `false`.
    pub async fn copy(&mut self, chunk: Bytes, checksum: u32) -> Result<bool, StorageError> {
        self.add(chunk, Some(checksum)).await
    }

    async fn add(&mut self, chunk: Bytes, checksum: Option<u32>) -> Result<bool, StorageError> {
        if chunk.is_empty() {
            return Ok(true);
        }
        if chunk.len() > CHUNK_BYTES_MAX {
            let too_long = Err(io::Error::other("the chunk is too long"));
            return too_long.context("write", &self.path);
        }
        let (header, crc) = encode_chunk_header(self.content.checksum, &chunk);
        if checksum.is_some_and(|checksum| checksum != crc) {
            return Ok(false);
        }
        self.buffer.extend_from_slice(&header);
        self.buffer.extend_from_slice(&chunk);
        self.content.add(chunk.len(), crc);
        if self.buffer.len() >= self.write_bytes() {
            self.write_buffer(self.is_synced).await?;
        }
        Ok(true)
    }

    /// Ends the content, and returns a reader for it. The checkpoint does not exist yet.
    pub async fn preview(&mut self) -> Result<CheckpointReader, StorageError> {
        self.complete().await?;
        CheckpointReader::open_named(self.checkpoints.disk(), &self.temporary, self.position).await
    }

    async fn complete(&mut self) -> Result<(), StorageError> {
        if !self.is_complete {
            let footer = encode_footer(self.content);
            self.buffer.extend_from_slice(&footer);
            self.write_buffer(true).await?;
            self.is_complete = true;
        }
        Ok(())
    }

    /// Makes the checkpoint durable and removes all but the last two. If there are already two
    /// newer ones, this one is removed as well, but the returned reader can still read it.
    pub async fn commit(mut self) -> Result<(Checkpoint, CheckpointReader), StorageError> {
        self.complete().await?;
        probe!(CheckpointWritten);
        let disk = self.checkpoints.disk();
        publish(disk, &self.temporary, &checkpoint_name(self.position)).await?;
        probe!(CheckpointPublished);
        let reader = CheckpointReader::open(disk, self.position).await?;
        let checkpoint = Checkpoint {
            position: self.position,
            content: self.content,
            values: reader.values(),
        };
        self.checkpoints.add(checkpoint).await;
        Ok((checkpoint, reader))
    }

    /// Removes the temporary file, unless a failed write has already removed it.
    pub async fn abort(self) -> Result<(), StorageError> {
        match self.checkpoints.disk().remove(&self.temporary).await {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.context("remove", &self.path),
        }
    }

    fn write_bytes(&self) -> usize {
        if !self.is_synced {
            return WRITE_BYTES_MAX;
        }
        let bytes = self.last_sync.as_micros() * WRITE_BYTES_PER_US;
        usize::try_from(bytes)
            .unwrap_or(usize::MAX)
            .clamp(WRITE_BYTES_MIN, WRITE_BYTES_MAX)
    }

    async fn write_buffer(&mut self, sync: bool) -> Result<(), StorageError> {
        let bytes = self.buffer.split().freeze();
        let end = self.written_bytes + bytes.len() as u64;
        let began = clock::now();
        let written = self.file.write_at(self.written_bytes, bytes, sync).await;
        if let Err(error) = written {
            // The incomplete file only wastes space. If the removal fails, the next start removes
            // it.
            let _ = self.checkpoints.disk().remove(&self.temporary).await;
            return Err(error).context("write", &self.path);
        }
        self.written_bytes = end;
        if sync {
            self.last_sync = began.elapsed();
            self.checkpoints
                .syncs()
                .synced(end - self.synced_bytes, self.last_sync);
            self.synced_bytes = end;
        }
        Ok(())
    }
}
