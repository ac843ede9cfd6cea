//! Damage to any file, whether or not a cluster can survive it.

use std::{io, ops::Range};

use quorate_storage::UNREADABLE_ERRNO;

use super::{SEGMENT_HEADER_BYTES, SimDisk, rot::BATCH_MAGIC};
use crate::{
    history::DiskFault,
    plan::{Harm, Part},
};

pub(super) const SECTOR_BYTES: usize = 512;

/// Share of the values that [`Part::Values`] stands for, in percent.
const VALUES_PERCENT: u64 = 60;

/// The length of the header of a batch, and the places of its number and of the length of its body
/// (`server/data/storage/FORMAT.md`).
const BATCH_HEADER_BYTES: usize = 24;
const BATCH_NUMBER: Range<usize> = 8..16;
const BATCH_LENGTH: Range<usize> = 16..20;

impl SimDisk {
    /// Damages a random place in this part. Returns `None` if the disk has no such part.
    pub fn damage(&self, part: Part, how: Harm) -> Option<DiskFault> {
        let (mut checkpoints, mut segments) = self.sound_files();
        let file = match part {
            Part::Values => {
                let count = self.rot_values(VALUES_PERCENT, |_| true);
                return (count > 0).then_some(DiskFault::ValuesRot(count));
            }
            Part::LastBatch => segments.pop()?,
            Part::Log if segments.is_empty() => return None,
            Part::Log => self.health().rot.pick(&segments),
            Part::Checkpoint => checkpoints.pop()?,
            Part::Vote => "member/vote".to_owned(),
            Part::Identity => "member/identity".to_owned(),
        };
        let content = self.content.content(&file)?;
        let places = match part {
            Part::LastBatch => last_batch(&content)?,
            Part::Log => 0..last_batch(&content)?.end,
            _ => 0..content.iter().rposition(|byte| *byte != 0)? + 1,
        };
        let mut health = self.health();
        let offset = health
            .rot
            .between(places.start as u64, places.end as u64 - 1);
        let at = offset as usize;
        if part == Part::Checkpoint {
            health.rotten.insert(file.clone());
        }
        if how == Harm::Unreadable {
            let sector = offset / SECTOR_BYTES as u64;
            health.unreadable.insert((file.clone(), sector));
            return Some(DiskFault::IsUnreadable { file, offset });
        }
        if how == Harm::Zero {
            let sector = content.iter().enumerate().skip(at - at % SECTOR_BYTES);
            for (at, byte) in sector.take(SECTOR_BYTES) {
                self.content.flip_bits(&file, at, *byte);
            }
            return Some(DiskFault::IsZeroed { file, offset });
        }
        // A byte that loses its only bit can look unwritten, like a sector that becomes zero.
        let mask: u8 = 1 << health.rot.between(0, 7);
        let mask = mask.rotate_left(u32::from(content[at] == mask));
        self.content.flip_bits(&file, at, mask);
        Some(DiskFault::Rots { file, offset })
    }

    /// Fails if a read includes an unreadable sector.
    pub(super) fn check_sectors(&self, file: &str, offset: u64, len: usize) -> io::Result<()> {
        let sector_bytes = SECTOR_BYTES as u64;
        let read = offset / sector_bytes..(offset + len as u64).div_ceil(sector_bytes);
        let is_read = |(name, sector): &(String, u64)| name == file && read.contains(sector);
        match self.health().unreadable.iter().any(is_read) {
            true => Err(io::Error::from_raw_os_error(UNREADABLE_ERRNO)),
            false => Ok(()),
        }
    }

    /// Replaces the unreadable sectors that a write covers completely.
    pub(super) fn remap_sectors(&self, file: &str, offset: u64, len: usize) {
        let sector_bytes = SECTOR_BYTES as u64;
        let covered = offset.div_ceil(sector_bytes)..(offset + len as u64) / sector_bytes;
        let unreadable = &mut self.health().unreadable;
        unreadable.retain(|(name, sector)| name != file || !covered.contains(sector));
    }

    /// Forgets the unreadable sectors of files that were removed, replaced or set aside.
    pub(super) fn forget_sectors(&self, files: &[&str]) {
        let unreadable = &mut self.health().unreadable;
        unreadable.retain(|(name, _)| !files.contains(&name.as_str()));
    }
}

/// Returns the place of the last batch of a segment, without checking any checksum.
fn last_batch(segment: &[u8]) -> Option<Range<usize>> {
    let batch_at = |start: usize| {
        let header = segment.get(start..)?.get(..BATCH_HEADER_BYTES)?;
        let number = u64::from_le_bytes(header[BATCH_NUMBER].try_into().ok()?);
        let body_bytes = u32::from_le_bytes(header[BATCH_LENGTH].try_into().ok()?);
        let end = start + BATCH_HEADER_BYTES + body_bytes as usize;
        (header.starts_with(BATCH_MAGIC) && end <= segment.len()).then_some((number, start..end))
    };
    let first = batch_at(SEGMENT_HEADER_BYTES as usize);
    let batches = std::iter::successors(first, |(number, place)| {
        batch_at(place.end).filter(|(next, _)| *next == number.wrapping_add(1))
    });
    batches.last().map(|(_, place)| place)
}
