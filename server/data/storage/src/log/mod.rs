//! The write-ahead log: Raft entries, votes and positions, written and synced in batches.
//!
//! Path of an append: [`Log::append`] adds the entries to the cache, where they are readable at
//! once, and to the ordered [`queue`]. The [`flusher`] has its own thread. It takes all queued
//! operations, and the [`writer`] stores them as one [`batch`] with a single write and sync. Then
//! the callers are notified. The [`preparer`] creates the next [`segment`] in advance on another
//! thread. At start, [`recovery`] reads the whole log.
//!
//! `FORMAT.md` describes the file formats.

use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    sync::{Arc, Mutex, MutexGuard},
};

use bytes::Bytes;
use quorate_ids::Index;
use quorate_runtime::disk::{Disk, Offloaded};
use tokio::sync::{mpsc, oneshot};

use super::{
    background::{Background, on_thread},
    ballast::Ballast,
    error::{Context as _, StorageError, THE_LOG},
    metrics::SyncMetrics,
    space::Space,
};

mod batch;
mod cache;
pub(super) mod end;
mod flipped;
mod flusher;
mod gap;
mod index;
mod operation;
mod options;
mod pace;
mod preparer;
mod queue;
mod reader;
mod record;
mod recovery;
mod remains;
mod segment;
mod state;
pub(super) mod synced;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
pub(super) mod vote_copy;
mod walk;
mod writer;
mod zeros;

pub use options::{LogOptions, SEGMENT_BYTES};
pub use pace::Pace;
pub use remains::{CommittedEntry, Remains};

use flusher::Flusher;
use operation::Operation;
use preparer::{NEW_SUFFIX, Preparer, Request};
use queue::Queue;
use recovery::{Recovery, recover};
use segment::{segment_name, segment_sequence};

/// An entry of the log. The log does not interpret the payload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogEntry {
    /// Index of the entry. Indexes have no gaps.
    pub index: u64,
    /// The term of the leader that proposed it.
    pub term: u64,
    /// Less than 1 GiB. It is kept in memory as it is, so it should not be a slice of a larger
    /// buffer.
    pub payload: Bytes,
}

impl LogEntry {
    /// Returns the term and index of the entry.
    pub fn position(&self) -> LogPosition {
        LogPosition {
            term: self.term,
            index: self.index,
        }
    }
}

/// Identifies an entry, which may be purged or not appended yet. Positions are ordered as in Raft:
/// the log with the greater last position is more up-to-date.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogPosition {
    /// Term of the entry.
    pub term: u64,
    /// Index of the entry, starting at 0.
    pub index: u64,
}

impl LogPosition {
    /// The index as used by the state machine and by clients, starting at 1.
    pub fn entry_index(self) -> Index {
        Index(self.index + 1)
    }
}

/// State of the log after recovery. All of it is durable.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// The last saved vote.
    pub vote: Option<Bytes>,
    /// Its copy, if that is intact. It may be older after a crash, and newer only after damage.
    pub vote_copy: Option<Bytes>,
    /// The last saved committed position, at most `last`. It may be older than the one last passed
    /// to [`Log::save_committed`].
    pub committed: Option<LogPosition>,
    /// Position of the last purged entry.
    pub purged: Option<LogPosition>,
    /// Position of the last entry; the same as `purged` if the log has no entries.
    pub last: Option<LogPosition>,
    /// An incomplete batch that was removed from the end of the log.
    pub cut: Option<TruncatedTail>,
    /// Damage that a checkpoint makes harmless. The entries before it are gone, and the vote may be, too.
    pub skipped: Option<String>,
    /// For each first byte of a payload, an index above those of all entries that begin with it. This
    /// shortens the search for rare kinds of entries.
    pub tag_ends: BTreeMap<u8, u64>,
}

/// What to do with a log whose last entries or vote were durable, and are damaged or missing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LostEnd {
    /// Fail with [`StorageError::EndLost`], and change nothing.
    Refuse,
    /// Keep a copy of the damaged bytes, and go on without them. No later start notices the loss, so
    /// record it first.
    Accept,
}

/// The damage that a log may have.
#[derive(Clone, Copy, Debug)]
pub struct Tolerance {
    /// What to do if its end is lost.
    pub lost_end: LostEnd,
    /// The last entry of the newest checkpoint. Earlier entries may be lost; see [`Recovered::skipped`].
    pub covered: Option<LogPosition>,
}

impl From<LostEnd> for Tolerance {
    fn from(lost_end: LostEnd) -> Self {
        let covered = None;
        Self { lost_end, covered }
    }
}

/// What looks like an interrupted write at the end of the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TruncatedTail {
    /// The segment.
    pub file: String,
    /// The new end of the log: an offset in the segment, in bytes.
    pub offset: u64,
    /// Why the data at this offset is not a valid batch.
    pub cause: &'static str,
}

/// Called when an operation is durable or has failed. It runs on the log's thread and must not
/// block.
pub type OnDurable = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Called once if the log fails. It is then unknown which data is durable, so nothing may be
/// acknowledged any more, and the process has to exit.
pub type OnFatal = Arc<dyn Fn(&StorageError) + Send + Sync>;

/// The log. Clones share the state. Operations take effect in the order of the calls, in memory and
/// on disk. After a failed write or sync, all operations fail.
#[derive(Clone)]
pub struct Log {
    queue: Arc<Queue>,
    /// Reads run on a separate thread.
    disk: Offloaded,
    syncs: Arc<SyncMetrics>,
}

impl Log {
    /// Recovers the log of a directory, or creates a new one, and starts the log's threads.
    ///
    /// Fails if acknowledged data is damaged or missing, except as `tolerance` allows. An interrupted
    /// write is removed, logged and reported in [`Recovered::cut`]. If there is no disk space for new
    /// segments, this is recorded in `space`, and the log retries until it succeeds. Appends wait once
    /// the reserve is used up.
    pub async fn open(
        disk: Arc<dyn Disk>,
        options: LogOptions,
        space: Space,
        on_fatal: OnFatal,
        tolerance: impl Into<Tolerance>,
    ) -> Result<(Self, Recovered), StorageError> {
        Self::open_on(disk, options, space, on_fatal, tolerance, on_thread).await
    }

    async fn open_on(
        disk: Arc<dyn Disk>,
        options: LogOptions,
        space: Space,
        on_fatal: OnFatal,
        tolerance: impl Into<Tolerance>,
        mut spawn: impl FnMut(&str, Background) -> Result<(), StorageError> + Send,
    ) -> Result<(Self, Recovered), StorageError> {
        let tolerance = tolerance.into();
        let (offloaded, reads) = Offloaded::new(disk.clone());
        spawn("log-read", Box::pin(reads))?;
        let recovery = offloaded.run(|disk| {
            let space = space.clone();
            async move {
                let (disk, space) = (&*disk, &space);
                recover(Ballast { disk, space }, tolerance).await
            }
        });
        let Recovery {
            tail,
            cache,
            index,
            free,
            recovered,
        } = recovery.await.context("read", THE_LOG)??;

        let (requests, preparer_requests) = mpsc::unbounded_channel();
        let (ended, preparer_ended) = oneshot::channel();
        let queue = Arc::new(Queue::new(
            options.clone(),
            on_fatal,
            tail.state.clone(),
            cache,
            index,
        ));
        let preparer = Preparer {
            disk: disk.clone(),
            options,
            space: space.clone(),
            queue: queue.clone(),
            requests: preparer_requests,
            ended,
        };
        requests
            .send(Request::Free(free))
            .expect("the receiver is in the preparer");
        let syncs = Arc::<SyncMetrics>::default();
        let flusher = Flusher {
            disk,
            space,
            syncs: syncs.clone(),
            queue: queue.clone(),
            tail,
            preparer: requests,
            preparer_ended,
        };
        spawn("log-prepare", Box::pin(preparer.run()))?;
        spawn("log", Box::pin(flusher.run()))?;

        let log = Self {
            queue,
            disk: offloaded,
            syncs,
        };
        Ok((log, recovered))
    }

    /// The batches that were written so far.
    pub fn syncs(&self) -> &SyncMetrics {
        &self.syncs
    }

    /// How long batches currently take.
    pub fn pace(&self) -> &Pace {
        &self.queue.pace
    }

    /// Memory used by entries that are not durable yet, bytes.
    pub fn pending_bytes(&self) -> usize {
        self.queue.pending_bytes()
    }

    /// Appends entries. The first one has to follow the last entry of the log. The entries are
    /// readable on return; `done` is called when they are durable. Waits while too much data is not
    /// durable yet.
    pub async fn append(&self, entries: Vec<LogEntry>, done: OnDurable) -> io::Result<()> {
        self.queue.append(entries, done).await
    }

    /// Saves the vote. Durable on return.
    pub async fn save_vote(&self, vote: Bytes) -> io::Result<()> {
        self.durably(|done| Operation::Vote { vote, done }).await
    }

    /// Stores a copy of the vote, now and with each later one. Durable on return. After an error, the
    /// log continues.
    pub async fn copy_vote(&self) -> io::Result<()> {
        self.durably(|done| Operation::CopyVote { done }).await
    }

    /// Saves the committed position with the next batch that is written for other reasons. After a
    /// crash, an older position may be recovered.
    pub fn save_committed(&self, committed: LogPosition) {
        self.queue.save_committed(committed);
    }

    /// Removes the entries after `index`, or all entries for `None`. Durable before any later
    /// operation. Fails if this includes purged entries.
    pub fn truncate_after(&self, index: Option<u64>) -> io::Result<()> {
        let from = index.map_or(0, |index| index + 1);
        self.queue.push(Operation::Truncate { from })
    }

    /// Purges the entries up to `last`. If `last` is after the end of the log, the next entry has
    /// to follow `last`. Call this only when a durable checkpoint covers the entries.
    pub fn purge(&self, last: LogPosition) -> io::Result<()> {
        self.queue.push(Operation::Purge(last))
    }

    /// Returns consecutive entries from the start of the range, or from the first available entry
    /// in it, with up to `bytes_max` bytes of payload, but at least one entry. The result is empty
    /// if the log has no entries in the range.
    pub async fn read(&self, range: Range<u64>, bytes_max: usize) -> io::Result<Vec<LogEntry>> {
        let plan = self.queue.plan_read(range.start, range.end, bytes_max)?;
        if plan.from_disk.is_empty() {
            return Ok(plan.from_memory);
        }
        let mut entries = Vec::new();
        for range in plan.from_disk {
            let read = self.disk.run(|disk| async move {
                let read = reader::read_entry_range(&*disk, &range, bytes_max, &mut entries).await;
                (read, entries)
            });
            let is_complete;
            (is_complete, entries) = read.await?;
            match is_complete {
                Ok(true) => {}
                Ok(false) => return Ok(entries),
                // The segment was purged and recycled during the read.
                Err(_) if self.queue.is_freed(&range) => entries.clear(),
                Err(error) => {
                    self.queue.fail(&error);
                    return Err(io::Error::new(io::ErrorKind::InvalidData, error));
                }
            }
        }
        let mut bytes: usize = entries.iter().map(|entry| entry.payload.len()).sum();
        for entry in plan.from_memory {
            bytes += entry.payload.len();
            if bytes > bytes_max && !entries.is_empty() {
                break;
            }
            entries.push(entry);
        }
        Ok(entries)
    }

    /// Free space on the disk of the log, in bytes.
    pub async fn free_bytes(&self) -> io::Result<u64> {
        self.disk.free_bytes().await
    }

    /// Returns the index up to which a purge frees whole segments, and leaves at least `bytes` of the log.
    pub fn last_before(&self, bytes: u64) -> Option<u64> {
        self.queue.last_before(bytes)
    }

    /// Size of the segments in use, in bytes.
    pub fn size_bytes(&self) -> u64 {
        self.queue.size_bytes()
    }

    /// Frees the memory of the entries that were already durable at the previous call. They are then read from disk.
    pub fn evict_old(&self) {
        self.queue.evict_old();
    }

    /// Returns when all earlier operations are durable.
    pub async fn flush(&self) -> io::Result<()> {
        self.durably(|done| Operation::Flush { done }).await
    }

    /// Makes all operations and the committed position durable and stops the log's threads. Later
    /// operations fail.
    pub async fn close(&self) -> io::Result<()> {
        let (closed, answer) = oneshot::channel();
        self.queue.push(Operation::Close { closed })?;
        answer
            .await
            .map_err(|_| io::Error::other("the log failed before it could be closed"))
    }

    async fn durably(&self, operation: impl FnOnce(OnDurable) -> Operation) -> io::Result<()> {
        let (done, answer) = oneshot::channel();
        self.queue.push(operation(Box::new(move |result| {
            // The caller may have been cancelled.
            let _ = done.send(result);
        })))?;
        answer
            .await
            .map_err(|_| io::Error::other("the log was closed"))?
    }
}

/// Whether a file is a segment, complete or not.
pub(super) fn is_segment_file(name: &str) -> bool {
    segment_sequence(name.strip_suffix(NEW_SUFFIX).unwrap_or(name)).is_some()
}

/// Fails if there is no segment: an existing log always has at least one.
pub(super) async fn check_not_lost(disk: &dyn Disk) -> Result<(), StorageError> {
    let names = disk.list().await.context("list", &disk.path(""))?;
    if names.iter().any(|name| segment_sequence(name).is_some()) {
        return Ok(());
    }
    Err(StorageError::SegmentMissing {
        file: disk.path(&segment_name(1)),
    })
}
