//! Faults of value files: slow and failing reads, flipped bits, and lost files.

use std::{io, time::Duration};

use quorate_runtime::disk::Disk as _;
use quorate_storage::UNREADABLE_ERRNO;

use super::{Pause, SimDisk, damage::SECTOR_BYTES};

/// How the paths of value files begin.
pub(super) const VALUES: &str = "member/values-";

/// How their paths begin while they are moved away.
const MOVED_VALUES: &str = "member/moved-values-";

/// The layout of these files (`server/data/storage/FORMAT.md`).
const HEADER_BYTES: usize = 16;
const ENTRY_BYTES: usize = 32;

/// How often a value is not in the page cache of a sound disk, in percent.
const UNCACHED_PERCENT: u64 = 30;

/// How often the entry of a value is damaged instead of the value itself, in percent.
const ENTRY_ROTS_PERCENT: u64 = 15;

/// How reads of values are impaired.
#[derive(Clone, Copy)]
pub struct BadReads {
    /// Maximum additional time of a read, in milliseconds.
    pub delay_ms: u64,
    /// How many reads fail, in percent.
    pub failures_percent: u64,
}

/// An entry of the index of a file.
struct Entry {
    /// Its offset in the file.
    at: usize,
    revision: u64,
    value_at: usize,
    value_bytes: usize,
}

impl SimDisk {
    /// Impairs reads of values, until [`Self::end_bad_reads`] is called with the same number.
    pub fn begin_bad_reads(&self, fault: u64, reads: BadReads) {
        self.health().bad_reads.push((fault, reads));
    }

    /// Ends the effect of [`Self::begin_bad_reads`].
    pub fn end_bad_reads(&self, fault: u64) {
        self.health().bad_reads.retain(|bad| bad.0 != fault);
    }

    /// Whether a value is read without waiting.
    pub(super) fn is_cached(&self) -> bool {
        let mut health = self.health();
        health.bad_reads.is_empty() && !health.reads.chance(UNCACHED_PERCENT)
    }

    /// Decides whether the read of a value fails.
    pub(super) fn check_read(&self) -> io::Result<()> {
        let mut health = self.health();
        let percent = health
            .bad_reads
            .last()
            .map_or(0, |bad| bad.1.failures_percent);
        match percent > 0 && health.reads.chance(percent) {
            true => Err(io::Error::from_raw_os_error(UNREADABLE_ERRNO)),
            false => Ok(()),
        }
    }

    /// Returns a future that takes as long as a slow read, if reads are slow.
    pub(super) fn read_time(&self) -> Option<Pause> {
        let mut health = self.health();
        let delay_us = health.bad_reads.last()?.1.delay_ms * 1_000;
        Some(Pause::new(Duration::from_micros(
            health.reads.between(0, delay_us),
        )))
    }

    /// Flips a bit in `percent` of the values whose revisions `may_rot`. Returns their number.
    pub fn rot_values(&self, percent: u64, may_rot: impl Fn(u64) -> bool) -> u64 {
        let mut count = 0;
        for name in self.value_files() {
            let content = self.content.content(&name).unwrap_or_default();
            for entry in index(&content).filter(|entry| may_rot(entry.revision)) {
                let rot = &mut self.health().rot;
                let (start, bytes) = match rot.chance(ENTRY_ROTS_PERCENT) {
                    true => (entry.at, ENTRY_BYTES),
                    false => (entry.value_at, entry.value_bytes),
                };
                if rot.chance(percent) {
                    let offset = start + rot.between(0, bytes as u64 - 1) as usize;
                    self.content
                        .flip_bits(&name, offset, 1 << rot.between(0, 7));
                    count += 1;
                }
            }
        }
        count
    }

    /// Returns a value file, if there is one.
    pub fn some_value_file(&self) -> Option<String> {
        let names = Some(self.value_files()).filter(|names| !names.is_empty())?;
        Some(self.health().rot.pick(&names))
    }

    /// Removes a file, even without power.
    pub async fn lose(&self, name: &str) {
        let removed = self.content.remove(name).await;
        removed.expect("the file was just listed");
    }

    /// Makes reads of a sector of a file fail. Every second time, it is the first one.
    pub fn break_sector(&self, name: &str) {
        let bytes = self.content.content(name).unwrap_or_default().len();
        let mut health = self.health();
        let any = health.rot.between(0, (bytes / SECTOR_BYTES) as u64);
        let sector = health.rot.pick(&[0, any]);
        health.unreadable.insert((name.to_owned(), sector));
    }

    /// Renames all value files, so that the member does not find them. Call [`Self::crash`] first.
    pub async fn move_values_away(&self) {
        self.move_files(VALUES, MOVED_VALUES).await;
    }

    /// Undoes [`Self::move_values_away`]. Call [`Self::crash`] first.
    pub async fn move_values_back(&self) {
        self.move_files(MOVED_VALUES, VALUES).await;
    }

    /// Fails the run if a file would replace another one.
    async fn move_files(&self, from: &str, to: &str) {
        let names = self.content.names();
        for old in (names.iter()).filter(|name| name.starts_with(from) && !name.contains('.')) {
            let new = old.replace(from, to);
            assert!(!names.contains(&new), "two files have the number of {new}");
            let renamed = self.content.rename(old, &new).await;
            renamed.expect("the file was just listed");
            self.forget_sectors(&[old]);
        }
        let mark = self.content.begin_sync_names();
        let synced = self.content.finish_sync_names("member", mark);
        synced.expect("a power failure cancels injected failures");
    }

    fn value_files(&self) -> Vec<String> {
        let mut names = self.content.names();
        names.retain(|name| name.starts_with(VALUES) && !name.contains('.'));
        names
    }
}

/// Iterates over the entries up to the first damaged one.
fn index(content: &[u8]) -> impl Iterator<Item = Entry> {
    let entries = (HEADER_BYTES..).step_by(ENTRY_BYTES);
    entries.map_while(|at| {
        let (fields, checksum) = content.get(at..at + ENTRY_BYTES)?.split_last_chunk()?;
        let number = |bytes: &[u8]| {
            bytes
                .iter()
                .rfold(0, |sum, byte| sum << 8 | u64::from(*byte))
        };
        (crc32c::crc32c(fields) == u32::from_le_bytes(*checksum)).then(|| Entry {
            at,
            revision: number(&fields[..8]),
            value_bytes: number(&fields[12..16]) as usize,
            value_at: number(&fields[16..24]) as usize,
        })
    })
}
