//! Segment files: names, headers and reading of batches. See `FORMAT.md`.

use std::collections::BTreeSet;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use quorate_runtime::disk::Disk;

use super::{
    super::{
        ballast::Ballast,
        error::{StorageError, check_format},
        read_ahead::ReadAhead,
    },
    batch::{
        BATCH_ALIGNMENT, BATCH_HEADER_BYTES, BatchHeader, HeaderAt, Link, find_later_batch,
        is_intact,
    },
};

/// The header has its own sector, so an interrupted write of a batch cannot damage it.
pub(super) const SEGMENT_HEADER_BYTES: u64 = 512;

/// Common version of the segment, batch and record formats.
pub(super) const LOG_FORMAT: u32 = 1;

const MAGIC: &[u8; 8] = b"QUORALOG";
const PREFIX: &str = "log-";

/// Offset of the salt in the header.
const SALT_OFFSET: usize = 24;

/// Minimum size of a single read.
const READ_BYTES: usize = 256 * 1024;

pub(super) fn segment_name(sequence: u64) -> String {
    format!("{PREFIX}{sequence:016x}")
}

/// Parses the sequence number in the name of a segment; returns `None` for other files.
pub(super) fn segment_sequence(name: &str) -> Option<u64> {
    let digits = name.strip_prefix(PREFIX)?;
    let sequence = u64::from_str_radix(digits, 16).ok()?;
    (segment_name(sequence) == name).then_some(sequence)
}

/// Identifies a segment. A recycled file gets a new ID.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct SegmentId {
    pub(super) sequence: u64,
    /// Unknown to clients, so they cannot store a value that looks like a batch.
    pub(super) salt: u64,
}

impl SegmentId {
    pub(super) fn name(self) -> String {
        segment_name(self.sequence)
    }

    /// Initial value for the checksums of the segment's batches.
    pub(super) fn seed(self) -> u32 {
        let seed = crc32c::crc32c(&self.sequence.to_le_bytes());
        crc32c::crc32c_append(seed, &self.salt.to_le_bytes())
    }

    /// Encodes the header of a segment file with this length, followed by the empty batch header
    /// that marks the end of the log.
    pub(super) fn encode_header(self, file_bytes: u64) -> Bytes {
        let mut out = BytesMut::new();
        out.put_slice(MAGIC);
        out.put_u32_le(LOG_FORMAT);
        out.put_u32_le(0);
        out.put_u64_le(self.sequence);
        out.put_u64_le(self.salt);
        out.put_u64_le(file_bytes);
        out.resize(SEGMENT_HEADER_BYTES as usize, 0);
        let crc = crc32c::crc32c(&out);
        out[12..16].copy_from_slice(&crc.to_le_bytes());
        out.put_bytes(0, BATCH_HEADER_BYTES);
        out.freeze()
    }

    /// Decodes and verifies the header. The sequence number has to match the file name. The file
    /// may be longer than when it was created, but not shorter.
    fn decode_header(
        name: &str,
        path: &str,
        header: &[u8],
        file_bytes: u64,
    ) -> Result<Self, StorageError> {
        let corrupt = |cause| StorageError::corrupt(path, 0, cause);
        if header.len() < SEGMENT_HEADER_BYTES as usize {
            return Err(corrupt("the file ends within its header"));
        }
        let mut fields = header;
        let mut magic = [0; MAGIC.len()];
        fields.copy_to_slice(&mut magic);
        let format = fields.get_u32_le();
        let crc = fields.get_u32_le();
        let id = Self {
            sequence: fields.get_u64_le(),
            salt: fields.get_u64_le(),
        };
        let made_bytes = fields.get_u64_le();
        let mut checked = header[..SEGMENT_HEADER_BYTES as usize].to_vec();
        checked[12..16].fill(0);
        if &magic != MAGIC || crc32c::crc32c(&checked) != crc {
            return Err(corrupt("segment header checksum mismatch"));
        }
        check_format(path, format, LOG_FORMAT)?;
        if id.name() != name {
            return Err(corrupt("the header belongs to another segment"));
        }
        if file_bytes < made_bytes {
            let cause = format!("the file ends here, but was created with {made_bytes} bytes");
            return Err(StorageError::corrupt(path, file_bytes, &cause));
        }
        Ok(id)
    }
}

/// A valid batch and its location.
pub(super) struct FoundBatch {
    pub(super) offset: u64,
    pub(super) link: Link,
    pub(super) crc: u32,
    pub(super) body: Bytes,
    /// Offset of the next batch.
    pub(super) end: u64,
}

/// Result of reading the next batch.
pub(super) enum Scan {
    Batch(FoundBatch),
    /// An empty header, which marks the end of the segment's batches.
    End,
    /// No valid batch, with the reason.
    Bad(&'static str),
}

/// Reads a segment batch by batch.
pub(super) struct SegmentReader {
    pub(super) id: SegmentId,
    /// Positioned at the next batch.
    pub(super) file: ReadAhead,
}

impl SegmentReader {
    /// Opens a segment and verifies its header. The first call of `next` returns the first batch.
    pub(super) async fn open(disk: &dyn Disk, name: &str) -> Result<Self, StorageError> {
        let mut file = ReadAhead::open(disk, name, READ_BYTES).await?;
        let header = file.read_at(0, SEGMENT_HEADER_BYTES as usize).await?;
        let id = SegmentId::decode_header(name, &file.path, &header, file.file_bytes)?;
        file.offset = SEGMENT_HEADER_BYTES;
        Ok(Self { id, file })
    }

    /// Opens a segment whose header is damaged, if some salt makes a batch in it valid: the one in the header,
    /// with up to one flipped bit, or one of `salts`. A process gives the same one to all of its segments.
    pub(super) async fn guess(
        disk: &dyn Disk,
        sequence: u64,
        salts: &BTreeSet<u64>,
    ) -> Result<Option<Self>, StorageError> {
        let mut file = match ReadAhead::open(disk, &segment_name(sequence), READ_BYTES).await {
            Err(error) if error.is_damage() => return Ok(None),
            opened => opened?,
        };
        let content = file.readable_rest().await?;
        let stored = content.get(SALT_OFFSET..).and_then(<[u8]>::first_chunk);
        let stored = stored.map_or(0, |bytes| u64::from_le_bytes(*bytes));
        let flipped = (0..u64::BITS).map(|bit| stored ^ 1 << bit);
        let guesses = [stored].into_iter().chain(salts.iter().copied());
        let mut ids = guesses
            .chain(flipped)
            .map(|salt| SegmentId { sequence, salt });
        let id = ids.find(|id| find_later_batch(id.seed(), 0, &content, 0).is_some());
        file.offset = SEGMENT_HEADER_BYTES;
        Ok(id.map(|id| Self { id, file }))
    }

    /// Moves to the next valid batch whose number is greater than `number`. Returns whether there is one.
    pub(super) async fn skip_to_later_batch(&mut self, number: u64) -> Result<bool, StorageError> {
        let rest = self.file.readable_rest().await?;
        let found = find_later_batch(self.id.seed(), number, &rest, BATCH_ALIGNMENT);
        self.file.offset += found.unwrap_or(0) as u64;
        Ok(found.is_some())
    }

    /// Reads the batch at the current offset and advances if it is valid.
    pub(super) async fn next(&mut self) -> Result<Scan, StorageError> {
        let header = match BatchHeader::decode(&self.file.peek(BATCH_HEADER_BYTES).await?) {
            HeaderAt::Empty => return Ok(Scan::End),
            HeaderAt::Garbage => return Ok(Scan::Bad("invalid batch header")),
            HeaderAt::Header(header) => header,
        };
        if header.batch_bytes() > self.file.file_bytes.saturating_sub(self.file.offset) {
            return Ok(Scan::Bad("the batch is longer than the file"));
        }
        let batch = self.read(header.batch_bytes()).await?;
        if batch.len() as u64 != header.batch_bytes() || !is_intact(self.id.seed(), &header, &batch)
        {
            return Ok(Scan::Bad("batch checksum mismatch"));
        }
        let offset = self.file.offset;
        self.file.offset += header.batch_bytes();
        let body = batch.slice(BATCH_HEADER_BYTES..);
        let BatchHeader { link, crc, .. } = header;
        Ok(Scan::Batch(FoundBatch {
            offset,
            link,
            crc,
            body,
            end: self.file.offset,
        }))
    }

    /// Whether there is a valid batch with a number greater than `number` at or after the current
    /// offset. If so, the data at the current offset was once durable.
    pub(super) async fn has_later_batch(&mut self, number: u64) -> Result<bool, StorageError> {
        let rest = self.rest().await?;
        // The current offset is aligned, so aligned offsets in `rest` are also aligned in the file.
        Ok(find_later_batch(self.id.seed(), number, &rest, 0).is_some())
    }

    /// Returns the segment from the current offset on.
    pub(super) async fn rest(&mut self) -> Result<Bytes, StorageError> {
        let rest_bytes = self.file.file_bytes.saturating_sub(self.file.offset);
        self.read(rest_bytes).await
    }

    async fn read(&mut self, len: u64) -> Result<Bytes, StorageError> {
        let len = usize::try_from(len).expect("a segment fits into memory");
        self.file.peek(len).await
    }

    /// Overwrites data at `offset`. Durable on return.
    pub(super) async fn overwrite(
        self,
        ballast: Ballast<'_>,
        offset: u64,
        bytes: Bytes,
    ) -> Result<(), StorageError> {
        let ReadAhead { file, path, .. } = &self.file;
        ballast.overwrite(&**file, path, offset, bytes).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: SegmentId = SegmentId {
        sequence: 0x1f,
        salt: 5,
    };

    #[test]
    fn parses_segment_names() {
        assert_eq!(ID.name(), "log-000000000000001f");
        assert_eq!(segment_sequence(&ID.name()), Some(0x1f));
        for other in [
            "log-1f",
            "log-000000000000001F",
            "log-000000000000001f.new",
            "lock",
        ] {
            assert_eq!(segment_sequence(other), None, "{other}");
        }
    }

    #[test]
    fn refuses_a_damaged_header() {
        let good = ID.encode_header(2048);
        let decode = |header: &[u8], file_bytes| {
            SegmentId::decode_header(&ID.name(), "f", header, file_bytes)
        };
        assert_eq!(decode(&good, 2048).unwrap(), ID);
        assert_eq!(
            decode(&good, 4096).unwrap(),
            ID,
            "the file has been extended"
        );
        for place in 0..SEGMENT_HEADER_BYTES as usize {
            let mut bad = good.to_vec();
            bad[place] ^= 0x10;
            assert!(decode(&bad, 2048).is_err(), "byte {place}");
        }
        assert!(decode(&good[..100], 100).is_err());
        let error = decode(&good, 2047).unwrap_err().to_string();
        assert!(error.contains("corrupt at offset 2047"), "{error}");
        let other = "log-0000000000000020";
        assert!(SegmentId::decode_header(other, "f", &good, 2048).is_err());
    }

    #[test]
    fn different_ids_have_different_seeds() {
        let next = SegmentId {
            sequence: ID.sequence + 1,
            ..ID
        };
        let salted = SegmentId {
            salt: ID.salt + 1,
            ..ID
        };
        assert_ne!(ID.seed(), next.seed());
        assert_ne!(ID.seed(), salted.seed());
    }
}
