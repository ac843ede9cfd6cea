//! Damage to the log, the checkpoints and the small files of a member.

use std::{io, ops::Range};

use quorate_storage::{DAMAGED_PREFIX, UNREADABLE_ERRNO};

use super::{CHECKPOINTS, SEGMENT_HEADER_BYTES, SEGMENTS, SimDisk};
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

/// First bytes of a log batch.
const BATCH_MAGIC: &[u8] = b"QBAT";

/// Probability, in percent, that the newest checkpoint is damaged if there is an older one.
const NEWEST_ROTS_PERCENT: u64 = 50;

/// A flipped bit.
pub struct Rot {
    /// Name of the damaged file.
    name: String,
    /// Offset of the damaged byte.
    offset: usize,
    /// Log index of the damaged checkpoint, if it is the newest one and the one before it is
    /// intact.
    pub newest_of_two: Option<u64>,
    mask: u8,
}

impl Rot {
    /// The record of this damage.
    pub fn fault(&self) -> DiskFault {
        let (file, offset) = (self.name.clone(), self.offset as u64);
        DiskFault::Rots { file, offset }
    }
}

impl SimDisk {
    /// Flips a bit in a checkpoint, or in a log segment that is not one of the last two: damage at
    /// the very end of the log looks like a write that was interrupted by a power failure. Returns
    /// `None` if there is no such file.
    pub fn rot(&self) -> Option<Rot> {
        let (checkpoints, mut segments) = self.sound_files();
        segments.truncate(segments.len().saturating_sub(2));
        // Only the last two checkpoints matter: the log need not reach back to older ones.
        let mut all = self.content.names();
        all.retain(|name| checkpoint_index(name).is_some());
        let newest_of_two = match &all[..] {
            [.., older, newest] if checkpoints.ends_with(&[older.clone(), newest.clone()]) => {
                checkpoint_index(newest)
            }
            _ => None,
        };
        let mut health = self.health();
        let newest_rots = newest_of_two.is_some() && health.rot.chance(NEWEST_ROTS_PERCENT);
        let name = if newest_rots {
            checkpoints.last()?.clone()
        } else {
            let candidates = [&checkpoints[..], &segments[..]].concat();
            if candidates.is_empty() {
                return None;
            }
            health.rot.pick(&candidates)
        };
        let content = self.content.content(&name)?;
        let used = content.iter().rposition(|byte| *byte != 0)?;
        let offset = health.rot.between(0, used as u64) as usize;
        health.rotten.insert(name.clone());
        drop(health);
        Some(Rot {
            newest_of_two: newest_of_two.filter(|_| checkpoints.last() == Some(&name)),
            ..self.flip(name, &content, offset)
        })
    }

    /// Returns the intact checkpoints, with the newest one last, and the intact log segments in
    /// use, in order.
    fn sound_files(&self) -> (Vec<String>, Vec<String>) {
        let mut names = self.content.names();
        names.retain(|name| !self.health().rotten.contains(name));
        let in_use = |name: &&String| {
            name.starts_with(SEGMENTS)
                && self
                    .content
                    .content(name)
                    .is_some_and(|content| has_batches(&content))
        };
        let segments = names.iter().filter(in_use).cloned().collect();
        names.retain(|name| checkpoint_index(name).is_some());
        (names, segments)
    }

    /// Returns the last log index in the newest intact checkpoint.
    pub fn newest_checkpoint(&self) -> Option<u64> {
        let names = self.content.names().into_iter();
        let intact = names.filter(|name| !self.health().rotten.contains(name));
        intact.filter_map(|name| checkpoint_index(&name)).max()
    }

    /// Repairs the damage of [`Self::rot`], unless the member has set the file aside.
    pub fn restore(&self, rot: &Rot) {
        let aside = rot.name.replacen('/', &format!("/{DAMAGED_PREFIX}"), 1);
        if self.content.content(&aside).is_none() {
            self.health().rotten.remove(&rot.name);
            self.content.flip_bits(&rot.name, rot.offset, rot.mask);
        }
    }

    /// Whether the member has stored what it needs for a repair.
    pub fn is_repairable(&self) -> bool {
        let identity = self.content.content("member/identity");
        identity.is_some_and(|text| String::from_utf8_lossy(&text).contains("\npeer "))
    }

    /// Flips a random bit of this byte.
    fn flip(&self, name: String, content: &[u8], offset: usize) -> Rot {
        // A byte that loses its only bit can look unwritten, like a sector that becomes zero.
        let mask: u8 = 1 << self.health().rot.between(0, 7);
        let mask = mask.rotate_left(u32::from(content[offset] == mask));
        self.content.flip_bits(&name, offset, mask);
        Rot {
            name,
            offset,
            newest_of_two: None,
            mask,
        }
    }

    /// Damages a random place in this part, whether or not a cluster can survive that. Returns `None` if the disk has no such part.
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
        drop(health);
        Some(self.flip(file, &content, at).fault())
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

/// Returns the last log index in a checkpoint, taken from its name `checkpoint-INDEX-TERM`. Returns
/// `None` for other files and for incomplete checkpoints.
fn checkpoint_index(name: &str) -> Option<u64> {
    let (index, term) = name.strip_prefix(CHECKPOINTS)?.split_once('-')?;
    let number = |digits| u64::from_str_radix(digits, 16).ok();
    number(term).and(number(index))
}

fn has_batches(segment: &[u8]) -> bool {
    let batches = segment.get(SEGMENT_HEADER_BYTES as usize..);
    batches.is_some_and(|batches| batches.starts_with(BATCH_MAGIC))
}
