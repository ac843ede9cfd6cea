//! Frees the space of values that nobody needs.
//!
//! A sweep finds these values. A file is replaced when at least half of it is free. The emptiest files are
//! replaced earlier while all files together have too much free space.

use std::{
    collections::BTreeSet, io, ops::RangeInclusive, sync::atomic::Ordering::Relaxed, time::Duration,
};

use quorate_core::View;
use quorate_probe::probe;
use quorate_runtime::{BoxFuture, clock, disk::Disk};

use super::{
    Values,
    catalog::{Catalog, FileUse, Sweep},
    file::{self, Index},
    too_many_files,
    write::Batch,
};
use crate::{
    ballast::Ballast,
    error::{Context as _, StorageError},
    space::Need,
};

/// A sweep is worth its time if it may release this part of a full file (1/16).
const SWEEP_DIVISOR: u64 = 16;

/// A sweep pauses after this many buckets, for this time.
const SWEEP_BURST_BUCKETS: usize = 64;
const SWEEP_REST: Duration = Duration::from_millis(1);

/// Files with less than this part of the full size (1/4) are merged when there are this many.
const SMALL_DIVISOR: u64 = 4;
const SMALL_FILES_MAX: usize = 8;

/// Cleaning begins when the free space in all files exceeds a quarter of their used space plus one full file. Then at
/// least a fifth of the emptiest file is free, so cleaning copies at most four bytes for each byte that it frees.
const FREE_DIVISOR: u64 = 4;

/// Disk space that puts must leave for cleaning, in full files.
const RESERVED_FILES: u64 = 8;

impl Values {
    /// Length of the values that only checkpoints from this log index on keep from being freed.
    pub fn held_by_checkpoints(&self, oldest_checkpoint: u64) -> u64 {
        let catalog = self.catalog();
        let held = catalog
            .releases()
            .filter(|(index, _)| *index > oldest_checkpoint);
        held.map(|(_, bytes)| bytes).sum()
    }

    /// Whether a sweep is likely to release or free values. `state_bytes` is the length of those that
    /// the state has.
    pub fn needs_sweep(&self, state_bytes: u64, oldest_checkpoint: u64) -> bool {
        let catalog = self.catalog();
        catalog.kept_bytes().saturating_sub(state_bytes) > self.0.options.file_bytes / SWEEP_DIVISOR
            || catalog
                .releases()
                .any(|(index, _)| index <= oldest_checkpoint)
            || catalog.next_damaged(None).is_some()
    }

    /// Finds the values that are no longer needed in memory or by a checkpoint. `oldest_checkpoint` is
    /// the log index of the oldest checkpoint that may still be used.
    ///
    /// # Errors
    /// The thread of the files has stopped.
    pub fn sweep(
        &self,
        state: View,
        oldest_checkpoint: u64,
    ) -> BoxFuture<'_, Result<(), StorageError>> {
        let sweep = Sweep {
            index: state.applied_index(),
            revision: state.revision(),
            oldest_checkpoint,
            kept_revision: i64::MAX,
        };
        Box::pin(self.on_disk(move |values, _| async move {
            values.sweep_all(sweep).await;
            // Until now, it has kept a later compaction from releasing what a checkpoint at its index
            // would need.
            drop(state);
            Ok(())
        }))
    }

    /// Frees what earlier transfers of snapshots have left, once the values of a new one are [expected](Self::expect).
    ///
    /// # Errors
    /// The thread of the files has stopped.
    pub fn free_abandoned(&self) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(self.on_disk(|values, disk| async move {
            let sweep = Sweep {
                index: u64::MAX,
                revision: i64::MIN,
                oldest_checkpoint: 0,
                kept_revision: values.0.checkpointed_revision.load(Relaxed),
            };
            values.sweep_all(sweep).await;
            values.remove_unused(&*disk).await;
            Ok(())
        }))
    }

    /// Records that a checkpoint may refer to values up to this revision.
    pub fn note_checkpoint(&self, revision: i64) {
        self.0.checkpointed_revision.fetch_max(revision, Relaxed);
    }

    async fn sweep_all(&self, sweep: Sweep) {
        for (count, bucket) in (1..).zip(self.buckets(i64::MIN..=i64::MAX)) {
            let is_needed = self.catalog().needs_sweep(bucket, sweep);
            if is_needed {
                self.change().sweep(bucket, sweep);
            }
            if count % SWEEP_BURST_BUCKETS == 0 {
                clock::sleep(SWEEP_REST).await;
            }
        }
    }

    /// Removes the files that nobody needs, and copies the values of some wasteful or damaged ones to a
    /// new file. Returns whether it has copied any.
    ///
    /// # Errors
    /// The file cannot be written. Nothing is lost.
    pub async fn clean(&self) -> Result<bool, StorageError> {
        if self.wasteful().is_empty() {
            return Ok(false);
        }
        Box::pin(self.on_disk(|values, disk| async move {
            values.remove_unused(&*disk).await;
            let free_bytes = match values.is_short_of_space() {
                true => disk.free_bytes().await.unwrap_or(0),
                false => u64::MAX,
            };
            let batch = values.read_wasteful(free_bytes).await;
            if !batch.is_empty() {
                values.write_file(&*disk, &batch).await?;
                probe!(ValuesMoved);
                values.remove_unused(&*disk).await;
            }
            Ok(!batch.is_empty())
        }))
        .await
    }

    /// Writes the values of files again that somebody has removed. They can be read as long as they are open.
    ///
    /// # Errors
    /// The directory cannot be read, or a file cannot be written.
    pub fn replace_removed(&self) -> BoxFuture<'_, Result<(), StorageError>> {
        Box::pin(self.on_disk(|values, disk| async move {
            let names = disk.list().await.context("list", &disk.path(""))?;
            let listed: BTreeSet<u32> = names.iter().filter_map(|it| file::number(it)).collect();
            let is_removed = |it: &&FileUse| !listed.contains(&it.file.number);
            let removed: Vec<FileUse> = (values.catalog().files())
                .filter(is_removed)
                .cloned()
                .collect();
            for old in removed {
                old.file.note_damage(0, &"the file was removed");
                let batch = values.read_file(&old).await;
                if !batch.is_empty() {
                    values.write_file(&*disk, &batch).await?;
                }
                values.remove_unused(&*disk).await;
            }
            Ok(())
        }))
    }

    /// Removes the ballast if the files have more unused space than a checkpoint of this size and the unwritten
    /// values take. Call this when that space cannot be freed because the disk is full.
    ///
    /// # Errors
    /// The file cannot be removed.
    pub async fn spend_ballast(&self, checkpoint_bytes: u64) -> Result<(), StorageError> {
        let wasteful = self.wasteful();
        let unused = wasteful.iter().map(|it| it.file.bytes - it.used_bytes);
        let freed_bytes = unused.sum::<u64>() + self.held_by_checkpoints(0);
        if freed_bytes > self.unwritten_bytes() + checkpoint_bytes {
            let (disk, space) = (&self.0.disk, &self.0.space);
            Ballast { disk, space }.remove().await?;
        }
        Ok(())
    }

    /// Treats the disk as full while there is just enough space to free more: for the unwritten values,
    /// for a checkpoint of this size, and for cleaning. The same holds if no more files may be open.
    ///
    /// # Errors
    /// The free space is not known.
    pub async fn check_reserve(&self, checkpoint_bytes: u64) -> Result<(), StorageError> {
        let (usage, disk) = (self.usage(), &self.0.disk);
        let for_cleaning = (usage.file_bytes / 2).min(RESERVED_FILES * self.0.options.file_bytes);
        let needed_bytes = usage.unwritten_bytes + checkpoint_bytes + for_cleaning;
        let free_bytes = match usage.files {
            0 => u64::MAX,
            _ => disk
                .free_bytes()
                .await
                .context("check free space for", &disk.path(""))?,
        };
        if free_bytes < needed_bytes || usage.files >= self.0.options.files_max {
            let (action, file) = ("reserve space for cleaning in", disk.path(""));
            let source = match free_bytes < needed_bytes {
                true => io::ErrorKind::StorageFull.into(),
                false => too_many_files(usage.files),
            };
            let full = StorageError::Io {
                action,
                file,
                source,
            };
            self.0.space.lacks(Need::Reserve, &full);
        } else {
            self.0.space.has(Need::Reserve);
        }
        Ok(())
    }

    /// Iterates over the buckets in a range. The lock is not held between them.
    fn buckets(&self, mut range: RangeInclusive<i64>) -> impl Iterator<Item = i64> {
        std::iter::from_fn(move || {
            let bucket = self.catalog().next_bucket(&range)?;
            range = bucket + 1..=*range.end();
            Some(bucket)
        })
    }

    /// Returns the values that are read from a file, except those that are known to be damaged.
    pub(super) fn values_in(&self, file: &FileUse) -> Index {
        let mut index = Index::new();
        for bucket in self.buckets(file.buckets.clone()) {
            let catalog = self.catalog();
            let values = catalog.in_file(bucket, file.file.number);
            index.extend(values.filter(|(reference, _)| catalog.is_read_from_file(*reference)));
        }
        index
    }

    /// Returns the files that should be replaced, ordered by revision, so that neighbours are merged.
    fn wasteful(&self) -> Vec<FileUse> {
        let catalog = self.catalog();
        let is_small = |it: &FileUse| it.used_bytes < self.0.options.file_bytes / SMALL_DIVISOR;
        // A damaged file stays as long as its values are not repaired, so no merge would reduce their number.
        let intact = catalog.files().filter(|it| !it.file.is_damaged());
        // Merging frees no space, but needs some.
        let merges = !self.is_short_of_space()
            && intact.filter(|it| is_small(it)).count() >= SMALL_FILES_MAX;
        // On a full disk, these would free little for the space that they need.
        let emptiest = match self.0.space.is_out() {
            true => BTreeSet::new(),
            false => emptiest(&catalog, self.0.options.file_bytes),
        };
        let is_wasteful = |it: &&FileUse| {
            2 * it.used_bytes <= it.file.bytes
                || it.file.is_damaged()
                || merges && is_small(it)
                || emptiest.contains(&it.file.number)
        };
        let mut files: Vec<FileUse> = catalog.files().filter(is_wasteful).cloned().collect();
        files.sort_by_key(|it| *it.buckets.start());
        files
    }

    /// Whether the disk is full. With too many files, it only counts as full.
    fn is_short_of_space(&self) -> bool {
        let needs = [Need::Segment, Need::Checkpoint, Need::Ballast, Need::Values];
        needs.into_iter().any(|it| self.0.space.is_lacking(it))
    }

    /// Reads the values of wasteful files, until they fill a new one or half of the free space. If that is
    /// little, the files with the fewest values come first.
    async fn read_wasteful(&self, free_bytes: u64) -> Batch {
        let bytes_max = self.0.options.file_bytes.min(free_bytes / 2);
        let mut files = self.wasteful();
        if self.is_short_of_space() {
            files.sort_by_key(|it| it.used_bytes);
        }
        let (mut batch, mut bytes) = (Batch::new(), 0);
        for old in files {
            let is_full = bytes + old.used_bytes > bytes_max;
            if bytes == 0 || !is_full {
                let values = self.read_file(&old).await;
                bytes += (values.iter().map(|(it, _)| file::space_bytes(*it))).sum::<u64>();
                batch.extend(values);
            }
        }
        batch.sort_unstable_by_key(|(reference, _)| *reference);
        batch
    }

    /// Reads the intact values of a file that are still needed.
    async fn read_file(&self, old: &FileUse) -> Batch {
        let mut batch = Batch::new();
        for (reference, offset) in self.values_in(old) {
            if let Ok(value) = self.read_in(&old.file, reference, offset).await {
                batch.push((reference, value));
            }
        }
        batch
    }

    async fn remove_unused(&self, disk: &dyn Disk) {
        let mut unused = self.wasteful();
        unused.retain(|it| it.used_bytes == 0);
        for FileUse { file, .. } in unused {
            self.change().remove_file(file.number);
            crate::file::remove(disk, &file::name(file.number)).await;
            probe!(ValueFileRemoved);
        }
    }
}

/// Returns the numbers of the emptiest files that have to be replaced to meet [`FREE_DIVISOR`].
fn emptiest(catalog: &Catalog, full_file_bytes: u64) -> BTreeSet<u32> {
    let intact = || catalog.files().filter(|it| !it.file.is_damaged());
    let used: u64 = intact().map(|it| it.used_bytes).sum();
    let free: u64 = intact().map(FileUse::free_bytes).sum();
    let mut excess = free.saturating_sub((used / FREE_DIVISOR).saturating_add(full_file_bytes));
    if excess == 0 {
        return BTreeSet::new();
    }
    let share = |it: &FileUse| it.free_bytes() as f64 / it.file.bytes as f64;
    let mut files: Vec<&FileUse> = intact().collect();
    files.sort_by(|a, b| share(b).total_cmp(&share(a)));
    let needed = files.into_iter().take_while(|it| {
        let is_needed = excess > 0;
        excess = excess.saturating_sub(it.free_bytes());
        is_needed
    });
    needed.map(|it| it.file.number).collect()
}
