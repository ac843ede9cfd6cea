//! Where each value is, and who needs it. There is no I/O here.

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::{Bound, RangeInclusive},
    sync::{Arc, Weak},
};

use bytes::Bytes;
use quorate_core::values::{Reference, StoredValue, ValueId};
use quorate_runtime::clock::{self, Instant};

use self::bucket::{Bucket, Entry, Need};
pub(super) use self::sweep::Sweep;
use super::{
    file::{HEADER_BYTES, Index, ValueFile, space_bytes},
    numbers::Numbers,
};

mod bucket;
mod sweep;

/// A bucket has the values of this many revisions. Work under the lock is limited to one bucket.
const BUCKET_REVISIONS: i64 = 256;

/// All values that are in a file or that a version refers to.
#[derive(Default)]
pub(super) struct Catalog {
    buckets: BTreeMap<i64, Bucket>,
    places: Places,
    pub(super) numbers: Numbers,
}

/// What has to change together with the entries.
#[derive(Default)]
struct Places {
    files: BTreeMap<u32, FileUse>,
    /// Values that are in no file, or only in a damaged place.
    unwritten: BTreeMap<Reference, Bytes>,
    unwritten_bytes: u64,
    /// Values that cannot be read until they are repaired, and since when that is known.
    damaged: BTreeMap<Reference, Instant>,
    /// Those of them that a reader waits for.
    wanted: BTreeSet<Reference>,
    /// Values that are repaired, but not written yet.
    unsaved_repairs: BTreeSet<Reference>,
    /// Length of the values that were not released.
    kept_bytes: u64,
    /// Length of the others, by the log index of their release.
    released_bytes: BTreeMap<u64, u64>,
    /// The values of snapshots whose states are not restored yet, each in ascending order.
    expected: Vec<Weak<Vec<Reference>>>,
}

/// A file, and how much of it is needed.
#[derive(Clone)]
pub(super) struct FileUse {
    pub(super) file: Arc<ValueFile>,
    pub(super) used_bytes: u64,
    /// Contains the buckets of all its values.
    pub(super) buckets: RangeInclusive<i64>,
}

impl FileUse {
    /// The space that replacing the file would free.
    pub(super) fn free_bytes(&self) -> u64 {
        let needed = HEADER_BYTES as u64 + self.used_bytes;
        self.file.bytes.saturating_sub(needed)
    }
}

/// Where a value can be read.
pub(super) enum Location {
    Memory(Bytes),
    File(Arc<ValueFile>, u64),
}

/// How much is stored.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of files.
    pub files: usize,
    /// Their total size in bytes.
    pub file_bytes: u64,
    /// Size of the values that are only in memory, in bytes.
    pub unwritten_bytes: u64,
    /// Number of values that wait for their repair.
    pub damaged: usize,
    /// Number of values that are repaired only in memory so far.
    pub unsaved_repairs: usize,
}

fn bucket_of(id: ValueId) -> i64 {
    id.main.div_euclid(BUCKET_REVISIONS)
}

impl Catalog {
    pub(super) fn usage(&self) -> Usage {
        let places = &self.places;
        Usage {
            files: places.files.len(),
            file_bytes: places.files.values().map(|it| it.file.bytes).sum(),
            unwritten_bytes: places.unwritten_bytes,
            damaged: places.damaged.len(),
            unsaved_repairs: places.unsaved_repairs.len(),
        }
    }

    /// Number of values.
    pub(super) fn count(&self) -> usize {
        self.buckets.values().map(|it| it.entries.len()).sum()
    }

    pub(super) fn unwritten_bytes(&self) -> u64 {
        self.places.unwritten_bytes
    }

    /// Iterates over the values that wait to be written, in order.
    pub(super) fn unwritten(&self) -> impl Iterator<Item = (&Reference, &Bytes)> {
        self.places.unwritten.iter()
    }

    /// Iterates over the files, oldest first.
    pub(super) fn files(&self) -> impl Iterator<Item = &FileUse> {
        self.places.files.values()
    }

    pub(super) fn file(&self, number: u32) -> Option<FileUse> {
        self.places.files.get(&number).cloned()
    }

    pub(super) fn is_damaged(&self, reference: Reference) -> bool {
        self.places.damaged.contains_key(&reference)
    }

    pub(super) fn damaged_since(&self, reference: Reference) -> Option<Instant> {
        self.places.damaged.get(&reference).copied()
    }

    pub(super) fn key_of(&self, reference: Reference) -> Option<&[u8]> {
        match &self.entry(reference)?.need {
            Need::Version(version) => Some(version.key()),
            Need::Unknown | Need::Checkpoints { .. } => None,
        }
    }

    pub(super) fn want(&mut self, reference: Reference) {
        if self.is_damaged(reference) {
            self.places.wanted.insert(reference);
        }
    }

    pub(super) fn has_wanted(&self) -> bool {
        !self.places.wanted.is_empty()
    }

    pub(super) fn take_wanted(&mut self) -> Vec<Reference> {
        let wanted = std::mem::take(&mut self.places.wanted);
        wanted.into_iter().collect()
    }

    /// Whether a value that has a file is neither damaged there nor repaired in memory.
    pub(super) fn is_read_from_file(&self, reference: Reference) -> bool {
        !self.is_damaged(reference) && !self.places.unwritten.contains_key(&reference)
    }

    pub(super) fn next_damaged(&self, after: Option<Reference>) -> Option<Reference> {
        let start = after.map_or(Bound::Unbounded, Bound::Excluded);
        let mut later = self.places.damaged.range((start, Bound::Unbounded));
        later.next().map(|(reference, _)| *reference)
    }

    /// Returns the first bucket in this range that has entries.
    pub(super) fn next_bucket(&self, range: &RangeInclusive<i64>) -> Option<i64> {
        let (&found, _) = self.buckets.range(range.start()..).next()?;
        range.contains(&found).then_some(found)
    }

    /// Iterates over the values of a bucket that are in this file, with their offsets.
    pub(super) fn in_file(
        &self,
        bucket: i64,
        number: u32,
    ) -> impl Iterator<Item = (Reference, u64)> {
        let entries = self
            .buckets
            .get(&bucket)
            .into_iter()
            .flat_map(|it| &it.entries);
        let of_file = entries.filter(move |entry| entry.file == number);
        of_file.map(|entry| (entry.reference(), entry.offset))
    }

    /// Returns the place of a value, even if it is known to be damaged there.
    pub(super) fn locate(&self, reference: Reference) -> Option<Location> {
        if let Some(value) = self.places.unwritten.get(&reference) {
            return Some(Location::Memory(value.clone()));
        }
        let entry = self.entry(reference)?;
        let file = self.places.files.get(&entry.file)?.file.clone();
        Some(Location::File(file, entry.offset))
    }

    fn entry(&self, reference: Reference) -> Option<&Entry> {
        let bucket = self.buckets.get(&bucket_of(reference.id))?;
        bucket.entries.get(bucket.search(reference).ok()?)
    }

    /// Returns the bucket of a value and its position there. Creates the entry if there is none.
    fn insert(&mut self, reference: Reference) -> (&mut Bucket, usize, &mut Places) {
        let bucket = self.buckets.entry(bucket_of(reference.id)).or_default();
        let position = bucket.search(reference).unwrap_or_else(|position| {
            bucket.entries.insert(position, Entry::new(reference));
            self.places.kept_bytes += u64::from(reference.bytes);
            position
        });
        (bucket, position, &mut self.places)
    }

    /// Keeps a value as long as its version is used. Returns whether the value can be read.
    pub(super) fn claim(&mut self, version: StoredValue) -> bool {
        let reference = version.reference();
        let (bucket, position, places) = self.insert(reference);
        let entry = &mut bucket.entries[position];
        let is_readable = places.can_read(entry);
        match &entry.need {
            Need::Version(known) if known.is_same(&version) => {}
            _ => {
                if let Some(other) = places.set_need(entry, Need::Version(version)) {
                    bucket.others.extend(other.is_used().then_some(other));
                }
            }
        }
        is_readable
    }

    /// Keeps these values, which must be in ascending order, as long as the list exists.
    pub(super) fn expect(&mut self, references: &Arc<Vec<Reference>>) {
        self.places.expected.retain(|it| it.strong_count() > 0);
        self.places.expected.push(Arc::downgrade(references));
    }

    /// Prepares to [`Self::supply`] an expected value. Returns whether the value can be read already.
    pub(super) fn reserve(&mut self, reference: Reference) -> bool {
        let (bucket, position, places) = self.insert(reference);
        places.can_read(&bucket.entries[position])
    }

    /// Takes the bytes of a value that is missing or damaged. Returns whether it was waiting for a
    /// repair.
    pub(super) fn supply(&mut self, reference: Reference, value: Bytes) -> bool {
        let Some(is_in_file) = self.entry(reference).map(|it| it.file != Entry::NO_FILE) else {
            return false;
        };
        let was_damaged = self.places.damaged.remove(&reference).is_some();
        if was_damaged {
            self.places.wanted.remove(&reference);
            self.places.unsaved_repairs.insert(reference);
        }
        if (was_damaged || !is_in_file) && self.places.unwritten.insert(reference, value).is_none()
        {
            self.places.unwritten_bytes += u64::from(reference.bytes);
        }
        was_damaged
    }

    pub(super) fn note_missing(&mut self, reference: Reference) {
        if self.entry(reference).is_some() && self.locate(reference).is_none() {
            self.numbers.note_missing();
            self.places.note_damage(reference);
        }
    }

    /// Records that a read from this file has failed, unless the value has moved since.
    pub(super) fn note_damage(&mut self, reference: Reference, number: u32) {
        if let Some(Location::File(file, _)) = self.locate(reference)
            && file.number == number
        {
            self.places.note_damage(reference);
        }
    }

    /// Adds a file that was there at the start. No version has claimed its values yet.
    pub(super) fn add_found(&mut self, file: ValueFile, index: Index) {
        for (reference, _) in &index {
            self.insert(*reference);
        }
        let number = self.add_file(file, &index);
        self.move_to(number, &index);
    }

    /// Adds a durable file that no value uses yet, and returns its number.
    pub(super) fn add_file(&mut self, file: ValueFile, index: &Index) -> u32 {
        let buckets = index.iter().map(|(reference, _)| bucket_of(reference.id));
        let number = file.number;
        let added = FileUse {
            file: Arc::new(file),
            used_bytes: 0,
            buckets: buckets.clone().min().unwrap_or(0)..=buckets.max().unwrap_or(0),
        };
        self.places.files.insert(number, added);
        number
    }

    /// Lets values be read from this file from now on. Returns the number of repairs that this completes.
    pub(super) fn move_to(&mut self, number: u32, values: &[(Reference, u64)]) -> usize {
        let unsaved = self.places.unsaved_repairs.len();
        for &(reference, offset) in values {
            let Some(bucket) = self.buckets.get_mut(&bucket_of(reference.id)) else {
                continue;
            };
            if let Ok(position) = bucket.search(reference) {
                let entry = &mut bucket.entries[position];
                self.places.vacate(entry);
                (entry.file, entry.offset) = (number, offset);
                let file = self.places.files.entry(number);
                file.and_modify(|file| file.used_bytes += space_bytes(reference));
            }
        }
        unsaved - self.places.unsaved_repairs.len()
    }

    /// Forgets a file that no value uses.
    pub(super) fn remove_file(&mut self, number: u32) {
        let removed = self.places.files.remove(&number);
        debug_assert!(removed.is_some_and(|it| it.used_bytes == 0));
    }
}

impl Places {
    fn can_read(&self, entry: &Entry) -> bool {
        let reference = entry.reference();
        let is_intact = entry.file != Entry::NO_FILE && !self.damaged.contains_key(&reference);
        is_intact || self.unwritten.contains_key(&reference)
    }

    fn is_expected(&self, reference: Reference) -> bool {
        let mut lists = self.expected.iter().filter_map(Weak::upgrade);
        lists.any(|list| list.binary_search(&reference).is_ok())
    }

    fn note_damage(&mut self, reference: Reference) {
        self.damaged.entry(reference).or_insert_with(clock::now);
    }

    /// Changes who needs a value. Returns the version that has needed it so far.
    fn set_need(&mut self, entry: &mut Entry, need: Need) -> Option<StoredValue> {
        self.uncount(entry);
        let bytes = u64::from(entry.reference().bytes);
        match need {
            Need::Checkpoints { before } => {
                *self.released_bytes.entry(before).or_default() += bytes
            }
            Need::Unknown | Need::Version(_) => self.kept_bytes += bytes,
        }
        match std::mem::replace(&mut entry.need, need) {
            Need::Version(version) => Some(version),
            Need::Unknown | Need::Checkpoints { .. } => None,
        }
    }

    fn uncount(&mut self, entry: &Entry) {
        let bytes = u64::from(entry.reference().bytes);
        let Need::Checkpoints { before } = entry.need else {
            self.kept_bytes -= bytes;
            return;
        };
        let released = self.released_bytes.entry(before).or_default();
        *released -= bytes;
        if *released == 0 {
            self.released_bytes.remove(&before);
        }
    }

    /// Takes a value from its file and from memory.
    fn vacate(&mut self, entry: &Entry) {
        let reference = entry.reference();
        if let Some(file) = self.files.get_mut(&entry.file) {
            file.used_bytes -= space_bytes(reference);
        }
        if self.unwritten.remove(&reference).is_some() {
            self.unwritten_bytes -= u64::from(reference.bytes);
        }
        self.damaged.remove(&reference);
        self.wanted.remove(&reference);
        self.unsaved_repairs.remove(&reference);
    }
}
