//! Encoding of value files. See `FORMAT.md`.

use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

use bytes::{Buf as _, BufMut as _, Bytes};
use quorate_core::values::{Reference, ValueId};
use quorate_runtime::disk::{Disk, DiskFile};

use crate::{
    error::{StorageError, check_format},
    read_ahead::{ReadAhead, SECTOR_BYTES},
};

const PREFIX: &str = "values-";
const MAGIC: &[u8; 8] = b"QUORAVAL";
const FORMAT: u32 = 1;

pub(super) const HEADER_BYTES: usize = 16;

/// Size of an entry of the index.
const ENTRY_BYTES: usize = 32;

const CHECKSUM_BYTES: usize = 4;

/// Size of a read of the index.
const READ_BYTES: usize = 64 << 10;

/// Values with their offsets in a file.
pub(super) type Index = Vec<(Reference, u64)>;

/// An open file. It remains readable after its removal.
pub(super) struct ValueFile {
    pub(super) number: u32,
    pub(super) path: String,
    pub(super) bytes: u64,
    pub(super) file: Arc<dyn DiskFile>,
    is_damaged: AtomicBool,
}

/// Returns the name of a file. Names sort by number.
pub(super) fn name(number: u32) -> String {
    format!("{PREFIX}{number:016x}")
}

/// Parses the name of a complete file.
pub(super) fn number(file_name: &str) -> Option<u32> {
    let number = u32::from_str_radix(file_name.strip_prefix(PREFIX)?, 16).ok()?;
    (number > 0 && name(number) == file_name).then_some(number)
}

/// Whether this is the name of a value file, complete or not.
pub(crate) fn is_value_file(name: &str) -> bool {
    let complete = name.strip_suffix(crate::file::TEMPORARY_SUFFIX);
    number(complete.unwrap_or(name)).is_some()
}

/// The space that a value takes in a file.
pub(super) fn space_bytes(reference: Reference) -> u64 {
    u64::from(reference.bytes) + ENTRY_BYTES as u64
}

/// Returns what comes before these values in their file, and its content.
pub(super) fn encode_index(values: impl ExactSizeIterator<Item = Reference>) -> (Vec<u8>, Index) {
    let index_bytes = HEADER_BYTES + values.len() * ENTRY_BYTES;
    let mut out = Vec::with_capacity(index_bytes);
    out.put_slice(MAGIC);
    out.put_u32_le(FORMAT);
    put_checksum(&mut out, 0);
    let (mut index, mut offset) = (Vec::new(), index_bytes as u64);
    for reference in values {
        let start = out.len();
        out.put_i64_le(reference.id.main);
        out.put_u32_le(reference.id.sub);
        out.put_u32_le(reference.bytes);
        out.put_u64_le(offset);
        out.put_u32_le(reference.checksum);
        put_checksum(&mut out, start);
        index.push((reference, offset));
        offset += u64::from(reference.bytes);
    }
    (out, index)
}

fn put_checksum(out: &mut Vec<u8>, start: usize) {
    out.put_u32_le(crc32c::crc32c(&out[start..]));
}

/// Returns the content before a checksum, if both are complete and match.
fn checked(bytes: &[u8], length: usize) -> Option<&[u8]> {
    let (content, checksum) = bytes.get(..length)?.split_last_chunk::<CHECKSUM_BYTES>()?;
    (crc32c::crc32c(content).to_le_bytes() == *checksum).then_some(content)
}

fn decode_entry(bytes: &[u8]) -> Option<(Reference, u64)> {
    let mut entry = checked(bytes, ENTRY_BYTES)?;
    let id = ValueId {
        main: entry.get_i64_le(),
        sub: entry.get_u32_le(),
    };
    let (bytes, offset) = (entry.get_u32_le(), entry.get_u64_le());
    let reference = Reference {
        id,
        bytes,
        checksum: entry.get_u32_le(),
    };
    Some((reference, offset))
}

impl ValueFile {
    pub(super) fn new(number: u32, path: String, bytes: u64, file: Arc<dyn DiskFile>) -> Self {
        Self {
            number,
            path,
            bytes,
            file,
            is_damaged: AtomicBool::new(false),
        }
    }

    /// Returns `None` if the disk cannot read the file at all.
    pub(super) async fn open(
        disk: &dyn Disk,
        number: u32,
    ) -> Result<Option<(Self, Index)>, StorageError> {
        let mut reader = match ReadAhead::open(disk, &name(number), READ_BYTES).await {
            Err(error) if error.is_damage() => {
                report_damage(&disk.path(&name(number)), 0, &error.finding());
                return Ok(None);
            }
            opened => opened?,
        };
        let (path, bytes) = (reader.path.clone(), reader.file_bytes);
        let file = Self::new(number, path, bytes, reader.file.clone());
        let index = file.read_index(&mut reader).await?;
        Ok(Some((file, index)))
    }

    /// Returns a reader that reads at least this much at once.
    pub(super) fn reader(&self, read_bytes: usize) -> ReadAhead {
        ReadAhead::new(self.path.clone(), self.file.clone(), self.bytes, read_bytes)
    }

    /// Returns `None` if the disk cannot read these bytes.
    async fn peek(
        &self,
        reader: &mut ReadAhead,
        len: usize,
    ) -> Result<Option<Bytes>, StorageError> {
        match reader.peek(len).await {
            Err(error) if error.is_damage() => {
                self.note_damage(reader.offset, &error.finding());
                Ok(None)
            }
            read => read.map(Some),
        }
    }

    /// Returns the intact entries of the index. Damage of one entry loses only its value.
    pub(super) async fn read_index(&self, reader: &mut ReadAhead) -> Result<Index, StorageError> {
        let header = self.peek(reader, HEADER_BYTES).await?.unwrap_or_default();
        match checked(&header, HEADER_BYTES).and_then(|it| it.strip_prefix(MAGIC)) {
            Some(mut format) => check_format(&self.path, format.get_u32_le(), FORMAT)?,
            None => self.note_damage(0, &"the header is invalid"),
        }
        reader.offset = HEADER_BYTES as u64;
        // The index ends where the first value begins.
        let (mut index, mut end) = (Vec::new(), self.bytes);
        while reader.offset < end {
            let fits = |(it, offset): &(Reference, u64)| {
                offset.saturating_add(it.bytes.into()) <= self.bytes
            };
            let Some(entry) = self.peek(reader, ENTRY_BYTES).await? else {
                // The first entry that is completely in the next sector.
                let sector_end =
                    (reader.offset + ENTRY_BYTES as u64).next_multiple_of(SECTOR_BYTES);
                reader.offset = sector_end + HEADER_BYTES as u64;
                continue;
            };
            match decode_entry(&entry).filter(fits) {
                Some((reference, offset)) => {
                    end = end.min(offset);
                    index.push((reference, offset));
                }
                None => self.note_damage(reader.offset, &"an entry of the index is invalid"),
            }
            reader.offset += ENTRY_BYTES as u64;
        }
        Ok(index)
    }

    /// Reads a value, and verifies it.
    pub(super) async fn read(&self, reference: Reference, offset: u64) -> io::Result<Bytes> {
        verified(
            reference,
            self.file.read_at(offset, reference.value_bytes()).await?,
        )
    }

    /// Like [`Self::read`], and blocks the thread.
    pub(super) fn read_blocking(&self, reference: Reference, offset: u64) -> io::Result<Bytes> {
        read_value(&*self.file, reference, offset)
    }

    /// Whether the file has to be replaced.
    pub(super) fn is_damaged(&self) -> bool {
        self.is_damaged.load(Relaxed)
    }

    /// Logs the first damage of this file.
    pub(super) fn note_damage(&self, offset: u64, cause: &dyn std::fmt::Display) {
        if !self.is_damaged.swap(true, Relaxed) {
            report_damage(&self.path, offset, cause);
        }
    }
}

fn report_damage(file: &str, offset: u64, cause: &dyn std::fmt::Display) {
    tracing::error!(
        code = "value-file-damaged",
        file,
        offset,
        %cause,
        "a value file is damaged; check the disk; its values are repaired if a member still has them"
    );
}

/// Reads a value from any file, and verifies it. Blocks the thread.
///
/// # Errors
/// Those of the operating system, or the value does not match.
pub fn read_value(file: &dyn DiskFile, reference: Reference, offset: u64) -> io::Result<Bytes> {
    let (mut value, mut filled) = (vec![0; reference.value_bytes()], 0);
    while filled < value.len() {
        match file.read_blocking(offset + filled as u64, &mut value[filled..]) {
            Ok(0) => return Err(io::ErrorKind::UnexpectedEof.into()),
            Ok(read) => filled += read,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    verified(reference, value.into())
}

pub(super) fn verified(reference: Reference, value: Bytes) -> io::Result<Bytes> {
    match reference.matches(&value) {
        true => Ok(value),
        false => Err(io::Error::other("a value does not match its checksum")),
    }
}
