//! Writes batches and switches to the next segment when one is full.

use std::{collections::VecDeque, io, sync::Arc};

use bytes::{BufMut as _, BytesMut};
use quorate_probe::probe;
use quorate_runtime::{
    clock,
    disk::{Disk, DiskFile},
};
use tokio::sync::{mpsc, oneshot};

use super::{
    super::{
        ballast::Ballast,
        error::{Context, StorageError},
        metrics::SyncMetrics,
        space::{Need, SPACE_RETRY_INTERVAL, Space},
    },
    batch::{END_BYTES, Link, batch_bytes, encode_batch},
    index::BatchPlace,
    preparer::{EmptySegment, RESERVE_SEGMENTS, Request},
    record::Record,
    segment::{SEGMENT_HEADER_BYTES, SegmentId},
    state::LogState,
    synced::Synced,
    vote_copy, zeros,
};

/// Size of a page of the page cache, and of a block of most file systems.
const PAGE_BYTES: u64 = 4096;

/// The end of the log, where the next batch is written.
#[derive(Debug)]
pub(super) struct Tail {
    /// The segment in use. `None` for a new log.
    pub(super) segment: Option<SegmentId>,
    pub(super) offset: u64,
    pub(super) link: Link,
    /// Empty segments after the one in use.
    pub(super) prepared: Vec<SegmentId>,
    /// The state after all records so far.
    pub(super) state: LogState,
}

/// Writes to the end of the log. It must not be used after an error, because it is then unknown
/// which data is durable.
pub(super) struct Writer {
    disk: Arc<dyn Disk>,
    space: Space,
    syncs: Arc<SyncMetrics>,
    preparer: mpsc::UnboundedSender<Request>,
    active: ActiveSegment,
    synced: Synced,
    /// Empty segments found by recovery. The next one is the last element.
    prepared: Vec<SegmentId>,
    /// Segments requested from the preparer, in order.
    requested: VecDeque<oneshot::Receiver<EmptySegment>>,
    link: Link,
    state: LogState,
    buffer: BytesMut,
}

struct ActiveSegment {
    id: SegmentId,
    seed: u32,
    path: String,
    file: Arc<dyn DiskFile>,
    file_bytes: u64,
    offset: u64,
}

impl Writer {
    /// Opens the segment in use. Like all functions here, this blocks on the disk.
    pub(super) async fn open(
        disk: Arc<dyn Disk>,
        space: Space,
        syncs: Arc<SyncMetrics>,
        tail: Tail,
        preparer: mpsc::UnboundedSender<Request>,
    ) -> Result<Self, StorageError> {
        let Tail {
            segment,
            offset,
            link,
            mut prepared,
            state,
        } = tail;
        let segment = match segment {
            Some(id) => open_segment(&*disk, id).await?,
            None => request(&preparer, 1).await.map_err(preparer_ended)?,
        };
        let mut active = ActiveSegment::new(&*disk, segment);
        active.offset = offset;
        prepared.sort_by_key(|id| std::cmp::Reverse(id.sequence));
        let (buffer, synced) = (BytesMut::new(), Synced::open(&*disk).await?);
        let mut writer = Self {
            disk,
            space,
            syncs,
            preparer,
            active,
            synced,
            prepared,
            requested: VecDeque::new(),
            link,
            state,
            buffer,
        };
        writer.request_ahead();
        writer.request_ballast();
        Ok(writer)
    }

    /// Writes a batch. Durable on return. Starts a new segment if the batch does not fit into the
    /// current one.
    pub(super) async fn write(&mut self, records: &[Record]) -> Result<BatchPlace, StorageError> {
        if !self.active.is_empty() && !self.active.has_room(batch_bytes(records)) {
            self.roll().await?;
        }
        let active = &self.active;
        let opening = active.is_empty().then(|| Record::State(self.state.clone()));
        let all = opening.iter().chain(records);
        let crc = encode_batch(active.seed, self.link, all, &mut self.buffer);
        let file_bytes = active.offset + self.buffer.len() as u64;
        let place = BatchPlace {
            segment: active.id,
            offset: active.offset,
            end: file_bytes - END_BYTES as u64,
        };
        self.buffer.put_bytes(0, active.padding(file_bytes));
        let bytes = self.buffer.split().freeze();
        if file_bytes > active.file_bytes {
            self.extend(file_bytes).await?;
        }
        let active = &mut self.active;
        let ballast = Ballast {
            disk: &*self.disk,
            space: &self.space,
        };
        probe!(BatchTaken);
        let (file, path) = (&*active.file, &active.path);
        let began = clock::now();
        ballast.overwrite(file, path, active.offset, bytes).await?;
        self.syncs
            .synced(file_bytes - active.offset, began.elapsed());
        probe!(BatchDurable);
        active.offset = place.end;
        if records.iter().any(Record::is_acknowledged) {
            self.synced.set(self.link.number).await?;
        }
        self.link = Link {
            number: self.link.number + 1,
            previous_crc: crc,
        };
        for record in records {
            apply(&mut self.state, record).expect("accepted operations are valid");
        }
        if let Some(vote) = &self.state.vote
            && records.iter().any(|it| matches!(it, Record::Vote(_)))
        {
            probe!(VoteLogged);
            vote_copy::update(ballast, vote).await?;
        }
        Ok(place)
    }

    /// See [`Log::copy_vote`](super::Log::copy_vote).
    pub(super) async fn copy_vote(&self) -> io::Result<()> {
        vote_copy::create(&*self.disk, self.state.vote.as_ref()).await
    }

    /// Releases segments that the log no longer needs.
    pub(super) fn free(&self, sequences: Vec<u64>) {
        if !sequences.is_empty() {
            // If the preparer has ended, the next call of `roll` reports it.
            let _ = self.preparer.send(Request::Free(sequences));
        }
    }

    async fn roll(&mut self) -> Result<(), StorageError> {
        let segment = match self.prepared.pop() {
            Some(id) => open_segment(&*self.disk, id).await?,
            None => match self.requested.pop_front() {
                Some(next) => next.await.map_err(preparer_ended)?,
                None => unreachable!("segments are requested in advance"),
            },
        };
        probe!(SegmentRolled);
        self.active = ActiveSegment::new(&*self.disk, segment);
        self.request_ahead();
        Ok(())
    }

    fn request_ahead(&mut self) {
        let ahead = self.prepared.len() + self.requested.len();
        for more in ahead..1 + RESERVE_SEGMENTS {
            let sequence = self.active.id.sequence + 1 + more as u64;
            self.requested.push_back(request(&self.preparer, sequence));
        }
    }

    fn request_ballast(&self) {
        // If the preparer has ended, the next call of `roll` reports it.
        let _ = self.preparer.send(Request::Ballast);
    }

    /// Extends the segment in use with zeros, and waits for disk space if necessary. Otherwise the
    /// batch could fail for lack of space, and it would be unknown which part of it is durable.
    async fn extend(&mut self, file_bytes: u64) -> Result<(), StorageError> {
        let active = &mut self.active;
        while active.file_bytes < file_bytes {
            let (file, path) = (&*active.file, &active.path);
            match zeros::fill(file, path, active.file_bytes, file_bytes, true).await {
                Ok(()) => active.file_bytes = file_bytes,
                Err(error) if error.is_out_of_space() => {
                    self.space.lacks(Need::Batch, &error);
                    let cut = file.truncate(active.file_bytes).await;
                    cut.context("truncate", path)?;
                    clock::sleep(SPACE_RETRY_INTERVAL).await;
                }
                Err(error) => return Err(error),
            }
        }
        self.space.has(Need::Batch);
        Ok(())
    }
}

pub(super) fn apply(state: &mut LogState, record: &Record) -> Result<(), &'static str> {
    match record {
        Record::State(_) => return Err("state record that is not the first one of a segment"),
        Record::Entry(entry) => state.append(entry)?,
        Record::Vote(vote) => state.vote = Some(vote.clone()),
        Record::Committed(position) => state.committed = Some(*position),
        Record::Truncate { from } => state.truncate(*from)?,
        Record::Purge(position) => state.purge(*position)?,
    }
    Ok(())
}

impl ActiveSegment {
    fn new(disk: &dyn Disk, segment: EmptySegment) -> Self {
        let EmptySegment {
            id,
            file,
            file_bytes,
        } = segment;
        let path = disk.path(&id.name());
        Self {
            id,
            seed: id.seed(),
            path,
            file,
            file_bytes,
            offset: SEGMENT_HEADER_BYTES,
        }
    }

    fn is_empty(&self) -> bool {
        self.offset == SEGMENT_HEADER_BYTES
    }

    /// Number of zeros that fill the page of a write up to `end`, if that write is the first to reach it.
    /// The system may have evicted that page, and would otherwise read it from the disk first.
    fn padding(&self, end: u64) -> usize {
        let page_end = end.next_multiple_of(PAGE_BYTES);
        match page_end > (self.offset + END_BYTES as u64).next_multiple_of(PAGE_BYTES) {
            true => page_end.min(self.file_bytes).saturating_sub(end) as usize,
            false => 0,
        }
    }

    fn has_room(&self, batch_bytes: usize) -> bool {
        self.offset + (batch_bytes + END_BYTES) as u64 <= self.file_bytes
    }
}

async fn open_segment(disk: &dyn Disk, id: SegmentId) -> Result<EmptySegment, StorageError> {
    let path = disk.path(&id.name());
    let file = disk.open(&id.name(), false).await.context("open", &path)?;
    let file_bytes = file.size_bytes().await.context("read", &path)?;
    Ok(EmptySegment {
        id,
        file,
        file_bytes,
    })
}

fn request(
    preparer: &mpsc::UnboundedSender<Request>,
    sequence: u64,
) -> oneshot::Receiver<EmptySegment> {
    let (reply, answer) = oneshot::channel();
    // If the preparer has ended, the receiver returns an error.
    let _ = preparer.send(Request::Prepare { sequence, reply });
    answer
}

fn preparer_ended(_: oneshot::error::RecvError) -> StorageError {
    StorageError::Io {
        action: "prepare",
        file: "the next log segment".to_owned(),
        source: io::Error::other("the thread that creates segments has ended"),
    }
}
