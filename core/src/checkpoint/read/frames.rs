//! The frames around the records in versions 1 to 3.
//!
//! ```text
//! chunk = length of the records, checksum of the chunk's number and the records, record+
//! ```
//!
//! Lengths, numbers and checksums (CRC-32C) have four bytes and are little-endian. The last record
//! is an end mark with a checksum of all records before it, including its own tag.

use crate::{
    checkpoint::{MAGIC, tag},
    codec::{DecodeError, wire::Reader},
};

/// Size of a length or a checksum.
const NUMBER_BYTES: usize = 4;

/// Removes the frames from the chunks of a checkpoint.
#[derive(Debug, Default)]
pub(super) struct Frames {
    next_chunk: u32,
    has_ended: bool,
}

impl Frames {
    /// Returns `None` unless the head comes after a frame. Without one, the last magic byte is at
    /// that position.
    pub(super) fn detect(first_chunk: &[u8]) -> Option<Self> {
        let (&first, rest) = first_chunk.get(2 * NUMBER_BYTES..)?.split_first()?;
        (first == tag::HEAD && rest.starts_with(MAGIC)).then(Self::default)
    }

    /// Returns the records of the next chunk.
    pub(super) fn open<'a>(&mut self, chunk: &'a [u8]) -> Result<&'a [u8], DecodeError> {
        if self.has_ended {
            return Err(DecodeError::TrailingBytes);
        }
        let (length, rest) = split_number(chunk)?;
        let (checksum, records) = split_number(rest)?;
        let seed = crc32c::crc32c(&self.next_chunk.to_le_bytes());
        if length as usize != records.len() || checksum != crc32c::crc32c_append(seed, records) {
            return Err(DecodeError::Inconsistent(
                "a chunk does not match its frame",
            ));
        }
        self.next_chunk = self.next_chunk.wrapping_add(1);
        Ok(records)
    }

    /// Reads the end mark after its tag. Its checksum adds nothing to those of the chunks.
    pub(super) fn read_end(&mut self, reader: &mut Reader<'_>) -> Result<(), DecodeError> {
        for _ in 0..NUMBER_BYTES {
            reader.u8()?;
        }
        self.has_ended = true;
        match reader.is_empty() {
            true => Ok(()),
            false => Err(DecodeError::TrailingBytes),
        }
    }

    pub(super) fn has_ended(&self) -> bool {
        self.has_ended
    }
}

fn split_number(bytes: &[u8]) -> Result<(u32, &[u8]), DecodeError> {
    let (number, rest) = bytes.split_first_chunk().ok_or(DecodeError::Truncated)?;
    Ok((u32::from_le_bytes(*number), rest))
}
