//! Reads and verifies the whole log at start.

use std::{collections::BTreeMap, mem};

use bytes::{Bytes, BytesMut};
use quorate_probe::probe;
use quorate_runtime::disk::Disk;

use super::{
    super::{
        ballast::Ballast,
        error::{Context, StorageError},
    },
    LogEntry, LogPosition, LostEnd, Recovered, Tolerance, TruncatedTail,
    batch::{END_BYTES, Link, decode_records},
    cache::EntryCache,
    end::Stop,
    gap::{self, AfterGap},
    index::{BatchPlace, LogIndex},
    preparer::NEW_SUFFIX,
    reader::read_entry_range,
    record::Record,
    segment::{
        FoundBatch, SEGMENT_HEADER_BYTES, Scan, SegmentReader, segment_name, segment_sequence,
    },
    state::LogState,
    synced::{self, Synced},
    vote_copy,
    writer::{Tail, apply},
};

/// The recovered log.
pub(super) struct Recovery {
    pub(super) tail: Tail,
    pub(super) cache: EntryCache,
    pub(super) index: LogIndex,
    /// Segments that the log no longer needs, oldest first.
    pub(super) free: Vec<u64>,
    pub(super) recovered: Recovered,
}

/// Recovers the log. All returned state is durable.
pub(super) async fn recover(
    ballast: Ballast<'_>,
    tolerance: Tolerance,
) -> Result<Recovery, StorageError> {
    let disk = ballast.disk;
    let (mut free, run) = find_segments(disk).await?;
    let (mut replay, skipped) = match (replay_all(disk, &run).await, tolerance.covered) {
        (Err(damage), Some(covered)) if damage.is_damage() => {
            let Some((replay, first)) = replay_after_gap(disk, &run, covered).await else {
                return Err(damage);
            };
            free.extend(run.iter().filter(|sequence| **sequence < first));
            (replay, Some(damage.finding()))
        }
        (replayed, _) => (replayed?, None),
    };
    replay.examine_end(disk, tolerance.lost_end).await?;
    let cut = replay.repair_end(ballast).await?;
    // The process may have ended between the sync of its last batch and this write.
    Synced::open(disk).await?.set(replay.acknowledged).await?;
    let purged = replay.state.purged;
    free.extend(
        purged
            .map(|purged| replay.index.free(purged.index))
            .unwrap_or_default(),
    );
    let last = replay.last_position(disk).await?;
    let recovered = Recovered {
        vote: replay.state.vote.clone(),
        vote_copy: vote_copy::recover(ballast).await?,
        committed: clamp(replay.state.committed, purged, last),
        purged,
        last,
        cut,
        skipped,
        tag_ends: mem::take(&mut replay.tag_ends),
    };
    let (tail, cache, index) = replay.into_parts();
    Ok(Recovery {
        tail,
        cache,
        index,
        free,
        recovered,
    })
}

async fn replay_all(disk: &dyn Disk, run: &[u64]) -> Result<Replay, StorageError> {
    let mut replay = Replay::new(run.first().copied());
    for sequence in run {
        let reader = SegmentReader::open(disk, &segment_name(*sequence)).await?;
        replay.segment(reader).await?;
    }
    if let Some(first) = run.first() {
        replay.check_beginning(disk, *first)?;
    }
    Ok(replay)
}

/// Reads the batches after the last damage, if the checkpoint and the copy of the vote replace those before.
/// Also returns the segment in which they begin.
async fn replay_after_gap(
    disk: &dyn Disk,
    run: &[u64],
    covered: LogPosition,
) -> Option<(Replay, u64)> {
    let start = gap::find_start(disk, run).await.ok()??;
    let mut replay = Replay {
        link: None,
        after_gap: Some(AfterGap::new(covered)),
        ..Replay::new(None)
    };
    for sequence in run.iter().filter(|it| **it >= start.sequence) {
        let reader = SegmentReader::open(disk, &segment_name(*sequence)).await;
        let mut reader = reader.ok()?;
        if *sequence == start.sequence {
            reader.file.offset = start.offset;
        }
        replay.segment(reader).await.ok()?;
    }
    let has_vote = replay.state.vote.is_some() || vote_copy::read(disk).await.ok()?.is_some();
    let is_sound = has_vote && (replay.after_gap.as_ref()?).continues_checkpoint(&replay.state);
    is_sound.then_some((replay, start.sequence))
}

/// Returns the segments of the log, preceded by older segments that no longer belong to it. Removes
/// incomplete segments.
async fn find_segments(disk: &dyn Disk) -> Result<(Vec<u64>, Vec<u64>), StorageError> {
    let directory = disk.path("");
    let mut sequences = Vec::new();
    for name in disk.list().await.context("list", &directory)? {
        if let Some(sequence) = segment_sequence(&name) {
            sequences.push(sequence);
        } else if name
            .strip_suffix(NEW_SUFFIX)
            .and_then(segment_sequence)
            .is_some()
        {
            disk.remove(&name)
                .await
                .context("remove", &disk.path(&name))?;
        }
    }
    sequences.sort_unstable();
    let gap = sequences
        .windows(2)
        .rposition(|pair| pair[0] + 1 != pair[1]);
    let run = sequences.split_off(gap.map_or(0, |gap| gap + 1));
    Ok((sequences, run))
}

struct Replay {
    state: LogState,
    index: LogIndex,
    cache: EntryCache,
    tag_ends: BTreeMap<u8, u64>,
    /// Expected link of the next batch. `None` before the first batch if earlier segments are
    /// purged.
    link: Option<Link>,
    /// The next index according to the state record of the first segment.
    opening_next_index: Option<u64>,
    last_batch: Option<BatchPlace>,
    /// Number of the last batch with entries or a vote; 0 if there is none.
    acknowledged: u64,
    /// Whether a later such batch was complete, and is damaged or missing.
    has_lost_end: bool,
    /// End of the last segment that contains batches.
    stop: Option<Stop>,
    /// Segments after that one, which contain no batches.
    empty: Vec<Stop>,
    /// `None` if the replay has begun with the first batch of the log.
    after_gap: Option<AfterGap>,
}

impl Replay {
    fn new(first_sequence: Option<u64>) -> Self {
        let is_whole = first_sequence.is_none_or(|sequence| sequence == 1);
        Self {
            state: LogState::default(),
            index: LogIndex::default(),
            cache: EntryCache::default(),
            tag_ends: BTreeMap::new(),
            link: is_whole.then_some(Link {
                number: 1,
                previous_crc: 0,
            }),
            opening_next_index: None,
            last_batch: None,
            acknowledged: 0,
            has_lost_end: false,
            stop: None,
            empty: Vec::new(),
            after_gap: None,
        }
    }

    async fn segment(&mut self, mut reader: SegmentReader) -> Result<(), StorageError> {
        let mut batches = 0;
        let bad = loop {
            match reader.next().await? {
                Scan::Batch(found) => {
                    self.check_place(&reader, &found, batches == 0)?;
                    self.batch(&reader, &found)?;
                    batches += 1;
                }
                Scan::End => break None,
                Scan::Bad(cause) => break Some(cause),
            }
        };
        let stop = Stop {
            segment: reader.id,
            path: reader.file.path.clone(),
            offset: reader.file.offset,
            bad,
        };
        let expected = self.link.map_or(0, |link| link.number);
        if reader.has_later_batch(expected).await? {
            return Err(stop.corrupt(bad.unwrap_or("a batch is missing here")));
        }
        if batches == 0 {
            self.empty.push(stop);
        } else {
            self.stop = Some(stop);
        }
        Ok(())
    }

    /// Checks that a batch continues the previous one and that there is no damage before it.
    fn check_place(
        &self,
        reader: &SegmentReader,
        found: &FoundBatch,
        is_first: bool,
    ) -> Result<(), StorageError> {
        if let Some(before) = self.empty.first() {
            return Err(before.corrupt(
                before
                    .bad
                    .unwrap_or("the batches of the segment are missing"),
            ));
        }
        let before = self.stop.as_ref().filter(|_| is_first);
        if let Some((before, bad)) = before.and_then(|stop| Some((stop, stop.bad?))) {
            return Err(before.corrupt(bad));
        }
        if self.link.is_none_or(|link| link == found.link) {
            return Ok(());
        }
        match before {
            Some(before) => Err(before.corrupt("batches are missing here")),
            None => Err(corrupt(
                reader,
                found,
                "the batch does not continue the previous one",
            )),
        }
    }

    fn batch(&mut self, reader: &SegmentReader, found: &FoundBatch) -> Result<(), StorageError> {
        let malformed = |cause| corrupt(reader, found, cause);
        let mut records = decode_records(found.body.clone()).map_err(malformed)?;
        if found.offset == SEGMENT_HEADER_BYTES {
            if !matches!(records.first(), Some(Record::State(_))) {
                return Err(malformed("the segment does not start with a state record"));
            }
            if let Record::State(state) = records.remove(0) {
                self.apply_state_record(state).map_err(malformed)?;
            }
        }
        for record in &records {
            apply(&mut self.state, record).map_err(malformed)?;
            if let Some(after_gap) = &mut self.after_gap {
                after_gap.note(record, &mut self.state);
            }
            if let Record::Entry(entry) = record
                && let Some(tag) = entry.payload.first()
            {
                // Entries with higher indexes have been truncated.
                self.tag_ends.insert(*tag, entry.index + 1);
            }
        }
        let place = BatchPlace {
            segment: reader.id,
            offset: found.offset,
            end: found.end,
        };
        self.index.note(place, &records);
        if records.iter().any(Record::is_acknowledged) {
            self.acknowledged = found.link.number;
        }
        records
            .into_iter()
            .for_each(|record| self.update_cache(record));
        self.last_batch = Some(place);
        self.link = Some(Link {
            number: found.link.number + 1,
            previous_crc: found.crc,
        });
        // Keeping only the last entry lets the next read reuse memory that is in the CPU's cache.
        self.cache.evict(0, 0);
        Ok(())
    }

    /// Handles the state record of a segment. That of the first segment replaces all purged
    /// records. Later ones have to match the records before them.
    fn apply_state_record(&mut self, state: LogState) -> Result<(), &'static str> {
        let is_first = match &mut self.after_gap {
            Some(after_gap) => after_gap.note_state(&state),
            None => self.last_batch.is_none(),
        };
        if is_first {
            self.opening_next_index = state.next_index;
            self.state = state;
        } else if state != self.state {
            return Err("the state record does not match the preceding records");
        }
        Ok(())
    }

    fn update_cache(&mut self, record: Record) {
        match record {
            Record::Entry(entry) => self.cache.push(entry, 0),
            Record::Truncate { from } => self.cache.truncate(from),
            Record::Purge(last) => self.cache.purge(last.index),
            Record::State(_) | Record::Vote(_) | Record::Committed(_) => {}
        }
    }

    /// Fails if segments before the first one are missing and contained entries that are not
    /// purged.
    fn check_beginning(&self, disk: &dyn Disk, first_sequence: u64) -> Result<(), StorageError> {
        let needed_from = self.state.first_index();
        let is_sound = match self.last_batch {
            _ if first_sequence == 1 => true,
            None => false,
            Some(_) => self
                .opening_next_index
                .is_none_or(|next| next <= needed_from),
        };
        if is_sound {
            return Ok(());
        }
        Err(StorageError::SegmentMissing {
            file: disk.path(&segment_name(first_sequence - 1)),
        })
    }

    /// The places at which the batches end: in the last segment that has some, and in all later ones.
    fn stops(&self) -> impl Iterator<Item = &Stop> {
        self.stop.iter().chain(&self.empty)
    }

    /// Tells damage at the end of the log from an interrupted write, and keeps a copy of either.
    async fn examine_end(
        &mut self,
        disk: &dyn Disk,
        lost_end: LostEnd,
    ) -> Result<(), StorageError> {
        let Some(link) = self.link else {
            return Ok(());
        };
        let invalid = self.stops().find(|stop| stop.bad.is_some());
        let is_behind_mark = synced::recover(disk).await? >= link.number;
        // Without any segment, the number is that of a log which a repair has set aside.
        let mut is_lost = is_behind_mark && self.stops().next().is_some();
        if let Some(invalid) = invalid.filter(|_| !is_lost) {
            is_lost = invalid.has_flipped_bit(disk, link).await?;
            probe!(LogEndFlipped if is_lost);
        }
        match (is_lost, lost_end, invalid) {
            (true, LostEnd::Refuse, _) => {
                probe!(LogEndLost);
                let directory = disk.path("");
                return Err(StorageError::EndLost { directory });
            }
            (true, LostEnd::Accept, _) => {
                for stop in self.stops() {
                    stop.keep_damaged(disk).await?;
                }
            }
            (false, _, Some(invalid)) => invalid.keep_interrupted(disk).await?,
            (false, _, None) => {}
        }
        if is_behind_mark {
            synced::remove(disk).await?;
        }
        self.has_lost_end = is_lost;
        Ok(())
    }

    /// Removes an incomplete batch and makes the rest of the log durable.
    async fn repair_end(
        &mut self,
        ballast: Ballast<'_>,
    ) -> Result<Option<TruncatedTail>, StorageError> {
        let disk = ballast.disk;
        if let Some(last) = self.last_batch {
            // The last batch may exist only in the page cache, because the process was killed
            // before the sync, or because the sync failed. After a failed sync, another sync is
            // only reliable if the data is written again.
            let reader = SegmentReader::open(disk, &last.segment.name()).await?;
            let len = usize::try_from(last.end - last.offset).expect("a batch fits into memory");
            let mut bytes = BytesMut::from(reader.file.read_at(last.offset, len).await?);
            bytes.resize(bytes.len() + END_BYTES, 0);
            let bytes = bytes.freeze();
            reader.overwrite(ballast, last.offset, bytes).await?;
        }
        for stop in self.empty.iter().filter(|stop| stop.bad.is_some()) {
            let reader = SegmentReader::open(disk, &stop.segment.name()).await?;
            reader
                .overwrite(ballast, stop.offset, Bytes::from_static(&[0; END_BYTES]))
                .await?;
        }
        // The last process may have renamed or removed files without making this durable.
        disk.sync_dir().await.context("sync", &disk.path(""))?;
        probe!(LogRecovered);
        if self.has_lost_end {
            return Ok(None);
        }
        let cut = self.stops().find_map(|stop| {
            let (file, offset) = (stop.path.clone(), stop.offset);
            stop.bad.map(|cause| TruncatedTail {
                file,
                offset,
                cause,
            })
        });
        if let Some(TruncatedTail {
            file,
            offset,
            cause,
        }) = &cut
        {
            probe!(LogEndTorn);
            tracing::warn!(
                code = "log-truncated",
                "{file}: truncated at offset {offset}: {cause}; nothing shows that this batch \
                 was complete when the process or the machine stopped"
            );
        }
        Ok(cut)
    }

    async fn last_position(&self, disk: &dyn Disk) -> Result<Option<LogPosition>, StorageError> {
        let Some(next) = self.state.next_index.filter(|_| self.state.has_entries()) else {
            return Ok(self.state.purged);
        };
        let mut entries: Vec<_> = self.cache.last().cloned().into_iter().collect();
        if entries.is_empty() {
            // A truncation has removed all cached entries. Read the last one from disk.
            for range in self.index.entry_ranges(next - 1, next) {
                read_entry_range(disk, &range, 0, &mut entries).await?;
            }
        }
        Ok(entries.last().map(LogEntry::position))
    }

    fn into_parts(self) -> (Tail, EntryCache, LogIndex) {
        let mut empty = self.empty.into_iter().map(|stop| stop.segment);
        let segment = self
            .last_batch
            .map(|last| last.segment)
            .or_else(|| empty.next());
        let tail = Tail {
            segment,
            offset: self
                .last_batch
                .map_or(SEGMENT_HEADER_BYTES, |last| last.end),
            link: self.link.unwrap_or(Link {
                number: 1,
                previous_crc: 0,
            }),
            prepared: empty.collect(),
            state: self.state,
        };
        (tail, self.cache, self.index)
    }
}

fn corrupt(reader: &SegmentReader, found: &FoundBatch, cause: &str) -> StorageError {
    StorageError::corrupt(&reader.file.path, found.offset, cause)
}

/// Limits the committed position to `purged..=last`. It is saved with a delay, so it may be older
/// than a purge. It must not be after the last durable entry.
pub(super) fn clamp(
    committed: Option<LogPosition>,
    purged: Option<LogPosition>,
    last: Option<LogPosition>,
) -> Option<LogPosition> {
    let by_index = |position: &LogPosition| position.index;
    let at_least = committed.into_iter().chain(purged).max_by_key(by_index)?;
    last.map(|last| {
        if last.index < at_least.index {
            last
        } else {
            at_least
        }
    })
}
