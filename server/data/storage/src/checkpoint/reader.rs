//! Reads checkpoints and verifies the checksum of each chunk.

use bytes::Bytes;
use quorate_runtime::disk::Disk;

use super::{
    super::{
        error::{StorageError, check_format},
        log::LogPosition,
        read_ahead::ReadAhead,
    },
    Checkpoint, Extent, LargeValues,
    format::{
        CHECKPOINT_FORMAT, CHUNK_BYTES_MAX, CHUNK_HEADER_BYTES, FOOTER_BYTES, FRAMED_FORMAT,
        HEADER_BYTES, Header, META_BYTES_MAX, WHOLE_FORMAT, checkpoint_name, chunk_crc,
        encode_footer,
    },
};

/// Minimum size of a single read.
const READ_BYTES: usize = 1 << 20;

/// Reads a checkpoint chunk by chunk. Each returned chunk is verified, including its position. Only
/// when `next` returns `None` is it certain that the checkpoint is complete. A clone continues
/// independently from the same position. Clones share the open file, which remains readable after
/// its removal.
#[derive(Clone)]
pub struct CheckpointReader {
    file: ReadAhead,
    position: LogPosition,
    meta: Bytes,
    format: u32,
    /// Length of the header and the description, in bytes.
    header_bytes: u64,
    read: Extent,
    ended: bool,
}

impl CheckpointReader {
    pub(super) async fn open(disk: &dyn Disk, position: LogPosition) -> Result<Self, StorageError> {
        Self::open_named(disk, &checkpoint_name(position), position).await
    }

    pub(super) async fn open_named(
        disk: &dyn Disk,
        name: &str,
        position: LogPosition,
    ) -> Result<Self, StorageError> {
        let mut reader = Self {
            file: ReadAhead::open(disk, name, READ_BYTES).await?,
            position,
            meta: Bytes::new(),
            format: CHECKPOINT_FORMAT,
            header_bytes: 0,
            read: Extent::default(),
            ended: false,
        };
        reader.read_header().await?;
        Ok(reader)
    }

    /// The last entry that the checkpoint covers.
    pub fn position(&self) -> LogPosition {
        self.position
    }

    /// The description of the checkpoint.
    pub fn meta(&self) -> &Bytes {
        &self.meta
    }

    /// Whether the file has an older format. A [`CheckpointWriter`](super::CheckpointWriter) cannot
    /// copy it, because the checksums of the chunks depend on the format in the header.
    pub fn is_outdated(&self) -> bool {
        self.format == FRAMED_FORMAT
    }

    /// Where its large values are.
    pub fn values(&self) -> LargeValues {
        match self.format {
            CHECKPOINT_FORMAT => LargeValues::InFiles,
            _ => LargeValues::Included,
        }
    }

    /// Returns the next chunk, or `None` after the last one if the footer is valid.
    pub async fn next(&mut self) -> Result<Option<Bytes>, StorageError> {
        if self.ended {
            return Ok(None);
        }
        let header = self.file.peek(CHUNK_HEADER_BYTES).await?;
        if header.len() < CHUNK_HEADER_BYTES {
            return Err(self.corrupt("the file ends before its footer"));
        }
        let mut len = [0; 4];
        len.copy_from_slice(&header[..4]);
        let chunk_bytes = u32::from_le_bytes(len) as usize;
        if chunk_bytes == 0 {
            return self.read_footer().await.map(|()| None);
        }
        if chunk_bytes > CHUNK_BYTES_MAX {
            return Err(self.corrupt("the chunk length exceeds the limit"));
        }
        let framed = self.file.peek(CHUNK_HEADER_BYTES + chunk_bytes).await?;
        if framed.len() < CHUNK_HEADER_BYTES + chunk_bytes {
            return Err(self.corrupt("the file ends within a chunk"));
        }
        let chunk = framed.slice(CHUNK_HEADER_BYTES..);
        let crc = chunk_crc(self.read.checksum, len, &chunk);
        if framed[4..8] != crc.to_le_bytes() {
            return Err(self.corrupt("chunk checksum mismatch"));
        }
        self.read.add(chunk_bytes, crc);
        self.file.offset += framed.len() as u64;
        Ok(Some(chunk))
    }

    /// The part of the content that has been read.
    pub fn extent(&self) -> Extent {
        self.read
    }

    /// Continues after `read`, the extent of another reader of the same checkpoint. If that was a
    /// different checkpoint, the next chunk is reported as damaged.
    pub fn skip_to(&mut self, read: Extent) {
        let frames = read.chunks.saturating_mul(CHUNK_HEADER_BYTES as u64);
        let content = frames.saturating_add(read.bytes);
        self.file.offset = self.header_bytes.saturating_add(content);
        self.read = read;
    }

    /// Reads and verifies the whole checkpoint.
    pub(super) async fn check(mut self) -> Result<Checkpoint, StorageError> {
        while self.next().await?.is_some() {}
        Ok(Checkpoint {
            position: self.position,
            content: self.read,
            values: self.values(),
        })
    }

    async fn read_header(&mut self) -> Result<(), StorageError> {
        let bytes = self.file.peek(HEADER_BYTES).await?;
        let header = Header::decode(&bytes).ok_or_else(|| self.corrupt("not a checkpoint"))?;
        if header.meta_bytes > META_BYTES_MAX as u64 {
            return Err(self.corrupt("the description length exceeds the limit"));
        }
        let header_bytes = HEADER_BYTES + header.meta_bytes as usize;
        let bytes = self.file.peek(header_bytes).await?;
        if bytes.len() < header_bytes || !header.is_intact(&bytes) {
            return Err(self.corrupt("header checksum mismatch"));
        }
        self.format = header.format;
        if ![FRAMED_FORMAT, WHOLE_FORMAT].contains(&header.format) {
            check_format(&self.file.path, header.format, CHECKPOINT_FORMAT)?;
        }
        if header.position != self.position {
            return Err(self.corrupt("the header belongs to another checkpoint"));
        }
        self.meta = Bytes::copy_from_slice(&bytes[HEADER_BYTES..]);
        self.read.checksum = header.crc;
        self.header_bytes = header_bytes as u64;
        self.file.offset = self.header_bytes;
        Ok(())
    }

    async fn read_footer(&mut self) -> Result<(), StorageError> {
        let footer = self.file.peek(FOOTER_BYTES).await?;
        if footer != encode_footer(self.read) {
            return Err(self.corrupt("the footer does not match the content"));
        }
        if self.file.offset + FOOTER_BYTES as u64 != self.file.file_bytes {
            return Err(self.corrupt("unexpected data after the footer"));
        }
        self.ended = true;
        Ok(())
    }
    fn corrupt(&self, cause: &str) -> StorageError {
        self.file.corrupt(cause)
    }
}
