//! Gives each value file a number that no other one has had in this directory.
//!
//! The files do not show the highest number: an operator may have moved them away, and would overwrite newer
//! ones when moving them back. So numbers are reserved in a file of their own before they are used.

use std::io;

use bytes::{BufMut as _, Bytes};
use quorate_runtime::disk::Disk;

use crate::{
    error::{Context as _, StorageError},
    file,
};

pub(crate) const NUMBERED_FILE: &str = "numbered";

const MAGIC: &[u8; 8] = b"QUORANUM";

/// The magic, the number and the checksum.
const CONTENT_BYTES: usize = 16;

/// So many numbers are reserved at once. A restart skips the rest of them.
const RESERVED_AT_ONCE: u32 = 1 << 10;

/// If files are missing and no reservation is known, numbers continue after a multiple of this.
const UNKNOWN_NUMBERS: u32 = 1 << 24;

#[derive(Clone, Copy, Default)]
pub(super) struct Numbers {
    /// The highest number that may have been used.
    last: u32,
    /// The highest one that is reserved. `None` in the directory of an earlier release, and after damage.
    reserved: Option<u32>,
}

impl Numbers {
    pub(super) async fn read(disk: &dyn Disk) -> Result<Self, StorageError> {
        let content = file::read_dispensable(disk, NUMBERED_FILE, CONTENT_BYTES).await?;
        let reserved = content.and_then(|it| decode(&it));
        Ok(Self {
            last: reserved.unwrap_or(0),
            reserved,
        })
    }

    /// Records that a file has this number.
    pub(super) fn note_used(&mut self, number: u32) {
        self.last = self.last.max(number);
    }

    /// Records that files with unknown numbers may be missing.
    pub(super) fn note_missing(&mut self) {
        if self.reserved.is_none() {
            self.last = (self.last | (UNKNOWN_NUMBERS - 1)).saturating_add(1);
            self.reserved = Some(self.last);
        }
    }

    /// Returns a new number, if one is reserved.
    pub(super) fn take(&mut self) -> Option<u32> {
        (Some(self.last) < self.reserved).then(|| {
            self.last += 1;
            self.last
        })
    }

    /// Reserves further numbers, and returns the highest one for [`Self::note_reserved`]. Durable on return.
    pub(super) async fn reserve(self, disk: &dyn Disk) -> Result<u32, StorageError> {
        let highest = self.last.checked_add(RESERVED_AT_ONCE);
        let used_up = || io::Error::other("all numbers of value files were used");
        let highest = (highest.ok_or_else(used_up)).context("write to", &disk.path(""))?;
        file::replace(disk, NUMBERED_FILE, encode(highest)).await?;
        Ok(highest)
    }

    pub(super) fn note_reserved(&mut self, highest: u32) {
        self.reserved = Some(highest);
    }
}

fn encode(number: u32) -> Bytes {
    let mut content = MAGIC.to_vec();
    content.put_u32_le(number);
    content.put_u32_le(crc32c::crc32c(&content));
    content.into()
}

fn decode(content: &[u8]) -> Option<u32> {
    let number = u32::from_le_bytes(*content.strip_prefix(MAGIC)?.first_chunk()?);
    (encode(number) == content).then_some(number)
}
