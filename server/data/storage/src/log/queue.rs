//! State shared by the callers of the log and the flusher: the queue of operations and the accepted
//! log.

use std::{collections::VecDeque, io, sync::Arc};

use quorate_probe::probe;
use tokio::sync::Notify;

use super::{
    LogEntry, LogPosition, Mutex, MutexGuard, OnDurable, OnFatal, StorageError,
    cache::{EntryCache, entry_bytes},
    index::{BatchPlace, EntryRange, LogIndex},
    operation::{Batch, Operation, check_size},
    options::LogOptions,
    pace::Pace,
    record::Record,
    state::LogState,
    writer::apply,
};

pub(super) struct Queue {
    shared: Mutex<Shared>,
    options: LogOptions,
    pub(super) pace: Pace,
    /// Wakes the flusher when there are operations.
    work: Notify,
    /// Wakes appends when there is room in the queue.
    room: Notify,
    on_fatal: OnFatal,
}

struct Shared {
    operations: VecDeque<Operation>,
    /// Memory used by entries that are not durable.
    pending_bytes: usize,
    /// Number of the last operation. Operations are numbered from 1.
    last_ticket: u64,
    durable_ticket: u64,
    /// Committed position to save. It is not written on its own, but with the first batch after
    /// which the log contains its entry.
    committed: Option<LogPosition>,
    /// Ticket of the last truncation or purge.
    last_removal: u64,
    /// State of the log after all accepted operations.
    accepted: LogState,
    /// State of the log after all batches taken by the flusher.
    taken: LogState,
    cache: EntryCache,
    index: LogIndex,
    /// Reason why no more operations are accepted.
    ended: Option<Arc<str>>,
}

/// The parts of a read. The entries on disk come before those in memory.
pub(super) struct ReadPlan {
    pub(super) from_disk: Vec<EntryRange>,
    pub(super) from_memory: Vec<LogEntry>,
}

impl Queue {
    pub(super) fn new(
        options: LogOptions,
        on_fatal: OnFatal,
        accepted: LogState,
        cache: EntryCache,
        index: LogIndex,
    ) -> Self {
        let shared = Shared {
            operations: VecDeque::new(),
            pending_bytes: 0,
            last_ticket: 0,
            durable_ticket: 0,
            committed: None,
            last_removal: 0,
            taken: accepted.clone(),
            accepted,
            cache,
            index,
            ended: None,
        };
        let (work, room) = (Notify::new(), Notify::new());
        Self {
            shared: Mutex::new(shared),
            options,
            pace: Pace::default(),
            work,
            room,
            on_fatal,
        }
    }

    /// Accepts entries. Waits until there is room in the queue.
    pub(super) async fn append(&self, entries: Vec<LogEntry>, done: OnDurable) -> io::Result<()> {
        let bytes = entries.iter().map(entry_bytes).sum();
        check_size(bytes).map_err(invalid)?;
        loop {
            // Created before the check, so that an end of the log right after the check wakes this append, too.
            let room = self.room.notified();
            {
                let shared = &mut *self.lock();
                shared.check_alive()?;
                let pending_bytes = shared.pending_bytes;
                // An append that is larger than the queue is accepted when the queue is empty.
                if pending_bytes == 0 || pending_bytes + bytes <= self.options.queue_bytes_max {
                    shared.accept_entries(entries, bytes, done)?;
                    break;
                }
            }
            probe!(AppendWaits);
            room.await;
        }
        // Notify after releasing the lock, because the woken task needs it.
        self.work.notify_one();
        // Only one waiter is woken at a time. There may be room for the next one as well.
        self.room.notify_one();
        Ok(())
    }

    /// Accepts an operation other than an append.
    pub(super) fn push(&self, operation: Operation) -> io::Result<()> {
        self.lock().accept(operation)?;
        self.work.notify_one();
        Ok(())
    }

    pub(super) fn pending_bytes(&self) -> usize {
        self.lock().pending_bytes
    }

    pub(super) fn evict_old(&self) {
        let shared = &mut *self.lock();
        shared.cache.evict_old(shared.durable_ticket);
    }

    pub(super) fn save_committed(&self, committed: LogPosition) {
        self.lock().committed = Some(committed);
    }

    /// Waits for operations and returns the next batch.
    pub(super) async fn next_batch(&self) -> Batch {
        loop {
            if let Some(batch) = self.lock().take_batch(self.options.batch_bytes_max) {
                return batch;
            }
            self.work.notified().await;
        }
    }

    /// Records that a batch is durable. Returns the segments that are no longer needed.
    pub(super) fn complete(&self, batch: &Batch, place: Option<BatchPlace>) -> Vec<u64> {
        let shared = &mut *self.lock();
        shared.pending_bytes -= batch.bytes;
        shared.durable_ticket = batch.ticket;
        let mut freed = Vec::new();
        if let Some(place) = place {
            shared.index.note(place, &batch.records);
            for record in &batch.records {
                if let Record::Purge(last) = record {
                    freed = shared.index.free(last.index);
                }
            }
        }
        shared
            .cache
            .evict(self.options.cache_bytes_max, batch.ticket);
        self.room.notify_one();
        freed
    }

    /// Ends the log after an error. All queued and later operations fail.
    pub(super) fn fail(&self, error: &StorageError) {
        if self.end(&format!("the log failed: {error}")) {
            (self.on_fatal)(error);
        }
    }

    /// Ends the log after a clean shutdown.
    pub(super) fn close(&self) {
        self.end("the log is closed");
    }

    /// Returns `false` if the log had already ended.
    fn end(&self, reason: &str) -> bool {
        let waiting = {
            let shared = &mut *self.lock();
            if shared.ended.is_some() {
                return false;
            }
            shared.ended = Some(reason.into());
            std::mem::take(&mut shared.operations)
        };
        for operation in waiting {
            operation.fail(reason);
        }
        self.room.notify_waiters();
        true
    }

    /// Returns the locations of the available entries in `from..to`.
    pub(super) fn plan_read(&self, from: u64, to: u64, bytes_max: usize) -> io::Result<ReadPlan> {
        let shared = &*self.lock();
        shared.check_alive()?;
        let from = from.max(shared.accepted.first_index());
        let to = to.min(shared.accepted.next_index.unwrap_or(0));
        let from_memory = shared.cache.read(from, to, bytes_max);
        let disk_end = shared.cache.first_index().unwrap_or(u64::MAX).min(to);
        let from_disk = if from < disk_end {
            probe!(LogReadFromDisk);
            shared.index.entry_ranges(from, disk_end)
        } else {
            Vec::new()
        };
        Ok(ReadPlan {
            from_disk,
            from_memory,
        })
    }

    /// Whether the entries have been purged since the read was planned.
    pub(super) fn is_freed(&self, range: &EntryRange) -> bool {
        !self.lock().index.holds(range.segment)
    }

    pub(super) fn last_before(&self, bytes: u64) -> Option<u64> {
        self.lock().index.last_before(bytes)
    }

    pub(super) fn size_bytes(&self) -> u64 {
        self.lock().index.used_bytes()
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().expect("lock is not poisoned")
    }
}

fn invalid(what: &str) -> io::Error {
    io::Error::new(
        io::ErrorKind::InvalidInput,
        format!("invalid log operation: {what}"),
    )
}

impl Shared {
    fn check_alive(&self) -> io::Result<()> {
        match &self.ended {
            Some(reason) => Err(io::Error::other(reason.to_string())),
            None => Ok(()),
        }
    }

    fn accept_entries(
        &mut self,
        entries: Vec<LogEntry>,
        bytes: usize,
        done: OnDurable,
    ) -> io::Result<()> {
        let mut accepted = self.accepted.clone();
        for entry in &entries {
            accepted.append(entry).map_err(invalid)?;
        }
        self.accepted = accepted;
        self.pending_bytes += bytes;
        let ticket = self.enqueue();
        for entry in &entries {
            self.cache.push(entry.clone(), ticket);
        }
        self.operations
            .push_back(Operation::Append { entries, done });
        Ok(())
    }

    fn accept(&mut self, operation: Operation) -> io::Result<()> {
        self.check_alive()?;
        match &operation {
            Operation::Truncate { from } => {
                probe!(LogTruncated if self.accepted.next_index > Some(*from));
                self.accepted.truncate(*from).map_err(invalid)?;
                self.cache.truncate(*from);
            }
            Operation::Purge(last) => {
                probe!(LogPurged);
                self.accepted.purge(*last).map_err(invalid)?;
                self.cache.purge(last.index);
            }
            Operation::Vote { vote, .. } => check_size(vote.len()).map_err(invalid)?,
            Operation::Append { .. }
            | Operation::CopyVote { .. }
            | Operation::Flush { .. }
            | Operation::Close { .. } => {}
        }
        let ticket = self.enqueue();
        if matches!(operation, Operation::Truncate { .. } | Operation::Purge(_)) {
            self.last_removal = ticket;
        }
        self.operations.push_back(operation);
        Ok(())
    }

    fn enqueue(&mut self) -> u64 {
        self.last_ticket += 1;
        self.last_ticket
    }

    fn take_batch(&mut self, bytes_max: usize) -> Option<Batch> {
        let mut batch = Batch::default();
        while let Some(operation) = self
            .operations
            .pop_front_if(|next| batch.has_room_for(next, bytes_max))
        {
            batch.push(operation);
        }
        if batch.is_empty() {
            return None;
        }
        for record in &batch.records {
            apply(&mut self.taken, record).expect("accepted operations are valid");
        }
        batch.ticket = self.last_ticket - self.operations.len() as u64;
        // If the next batch is lost, the log on disk must contain the committed entry, not one that
        // the next batch would have replaced by it.
        if batch.ticket >= self.last_removal {
            let next_index = self.taken.next_index.unwrap_or(0);
            let committed = self
                .committed
                .take_if(|committed| committed.index < next_index);
            batch.records.extend(committed.map(Record::Committed));
        }
        Some(batch)
    }
}
