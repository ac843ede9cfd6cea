//! Starts checkpoints, which allow the log to be trimmed.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_ids::Index;
use quorate_probe::probe;
use quorate_replication::{
    raft::{Consensus, LogBudget},
    replica::Replica,
};
use quorate_runtime::{Signal, clock};
use quorate_storage::{LargeValues, Log, Need};

use crate::{NodeError, Setup};

/// How long a defragmentation waits for disk space, which a compaction may be about to free. `etcdctl` waits 5 s.
const SPACE_WAIT_MAX: Duration = Duration::from_secs(3);

/// Interval between checks whether a requested checkpoint is complete.
const POLL: Duration = Duration::from_millis(10);

/// While a checkpoint is being sent to a peer, the log may grow to this many times the size that
/// otherwise triggers the next one.
pub(crate) const SENDING_LOG_FACTOR: u64 = 4;

/// Size of the state from which the number of entries starts no checkpoint. Each one writes all
/// keys, and deployments pass a `--snapshot-count` that suits etcd, which writes only what has changed.
const COUNTED_STATE_BYTES_MAX: u64 = 64 << 20;

/// Below that size, the number of entries starts a checkpoint only if they have written as much as the checkpoint
/// will. Each counts with its own size and with the page that its sync writes. Kubespray sets
/// `--snapshot-count=1` before upgrades.
const ENTRY_WRITE_BYTES: u64 = 4096;

/// On a small disk, a checkpoint is due when the log has grown by this part (1/8) of the space that it can have, but
/// by at least [`LOG_BYTES_MIN`]. The log takes twice that growth, and five times while a snapshot is sent.
const DISK_DIVISOR: u64 = 8;
const LOG_BYTES_MIN: u64 = 8 << 20;

/// The entries for a raised `--snapshot-catchup-entries` may take this part (1/2) of that space.
const RAISED_DISK_DIVISOR: u64 = 2;

/// How long the upkeep waits for the free space of a stalled disk.
const DISK_TIMEOUT: Duration = Duration::from_millis(200);

/// Checkpoints are written to free disk space if that is this many times their size. It takes two to
/// replace both old ones.
const FREED_FACTOR_MIN: u64 = 2;

/// After an entry has read a stored value, the next checkpoint is due when the last one is this old, and a
/// second older for each of these bytes that it has.
const READING_INTERVAL: Duration = Duration::from_secs(60);
const READING_BYTES_PER_S: u64 = 256 << 10;

/// Decides when checkpoints are written.
pub(crate) struct Checkpoints {
    replica: Arc<Replica>,
    consensus: Consensus,
    /// See [`NodeOptions::checkpoint_log_bytes`](crate::NodeOptions::checkpoint_log_bytes).
    log_bytes: u64,
    /// See [`NodeOptions::checkpoint_entries`](crate::NodeOptions::checkpoint_entries).
    entries: Option<u64>,
    log: Log,
    /// The size of the log and the free space of its disk together, when they were last measured.
    room_bytes: AtomicU64,
    created: clock::Instant,
    /// Seconds from `created` until the last checkpoint was started.
    started_s: AtomicU64,
    stopping: Signal,
}

impl Checkpoints {
    pub(crate) fn new(setup: &Setup, log: Log) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log_bytes: setup.options.checkpoint_log_bytes,
            entries: setup.options.checkpoint_entries,
            log,
            room_bytes: AtomicU64::new(u64::MAX),
            created: clock::now(),
            started_s: AtomicU64::new(0),
            stopping: setup.stopping.clone(),
        }
    }

    /// Trims the log behind the checkpoints. Starts another one if the log has grown enough or needs stored
    /// values, if the last one cannot be sent, or to free space.
    pub(crate) async fn start_if_due(&self) {
        let growth = self.replica.log_growth();
        let room_bytes = self.measure_room().await;
        let log_bytes = (room_bytes / DISK_DIVISOR).max(LOG_BYTES_MIN);
        let bytes_max = log_bytes.min(self.log_bytes).max(self.next_bytes());
        let budget = match self.replica.values.space().is_out() {
            true => LogBudget::default(),
            false => LogBudget {
                usual_bytes: bytes_max,
                raised_bytes: bytes_max.max(room_bytes / RAISED_DISK_DIVISOR),
            },
        };
        self.consensus.checkpoints.purge_log(budget).await;
        let applied_index = self.replica.applied_index.get();
        let entries = applied_index.since(growth.checkpoint_index());
        let is_small = self.replica.size_bytes() < COUNTED_STATE_BYTES_MAX;
        let entries_max = self.entries.filter(|_| is_small);
        let written_bytes = growth.bytes() + entries * ENTRY_WRITE_BYTES;
        let many =
            entries_max.is_some_and(|max| entries >= max) && written_bytes >= self.next_bytes();
        let is_due = growth.bytes() >= bytes_max
            || many
            || self.has_read_values()
            || self.frees_log(room_bytes);
        let damaged = self.consensus.checkpoints.take_damaged();
        // A new checkpoint trims the log. But a peer that is receiving the last one then continues
        // with the entries after it, so it is better to keep the log for a while. If its link outruns
        // the writes, these entries are smaller than the state.
        let in_use = self.consensus.checkpoints.is_sending()
            && growth.bytes() / SENDING_LOG_FACTOR < bytes_max
            && growth.bytes().saturating_sub(self.replica.size_bytes()) < bytes_max
            && entries_max.is_none_or(|max| entries / SENDING_LOG_FACTOR < max);
        let frees_space = !self.consensus.checkpoints.is_sending() && self.holds_space();
        if frees_space && growth.written_index() >= applied_index {
            self.consensus.checkpoints.retire_older().await;
        } else if frees_space || damaged || is_due && !in_use {
            probe!(CheckpointForLogSize if growth.bytes() >= bytes_max);
            growth.restart(applied_index);
            (self.started_s).store(self.created.elapsed().as_secs(), Relaxed);
            self.consensus.checkpoints.start().await;
        }
    }

    /// Estimates the size of the next checkpoint. After a compaction, it can be much smaller than the last one.
    fn next_bytes(&self) -> u64 {
        let last_bytes = self.replica.log_growth().checkpoint_bytes();
        last_bytes.min(self.replica.with_state(|it| it.memory_bytes()))
    }

    /// Whether the disk is full, but has room for a checkpoint, and the oldest one keeps more of the log than
    /// further ones would take. The log does not grow then, so nothing else would start a checkpoint.
    fn frees_log(&self, room_bytes: u64) -> bool {
        let written_index = self.replica.log_growth().written_index();
        let oldest_index = || Some(self.consensus.checkpoints.oldest()?.position.index);
        self.replica.values.space().is_out()
            && written_index < self.replica.applied_index.get()
            && self.log.size_bytes() + self.next_bytes() < room_bytes
            && self.log.last_before(FREED_FACTOR_MIN * self.next_bytes()) > oldest_index()
    }

    /// Whether a restart would need a value that an entry has read, and that has been so for long enough. It
    /// is urgent if values are damaged.
    fn has_read_values(&self) -> bool {
        let growth = self.replica.log_growth();
        let age_s = self.created.elapsed().as_secs() - self.started_s.load(Relaxed);
        let age_s_min = match self.replica.values.damaged().next() {
            Some(_) => 1,
            None => READING_INTERVAL.as_secs() + growth.checkpoint_bytes() / READING_BYTES_PER_S,
        };
        growth.needs_values() && age_s >= age_s_min
    }

    /// Returns the space that the log can have on its disk. That does not matter while the log is small.
    async fn measure_room(&self) -> u64 {
        if self.log.size_bytes() >= LOG_BYTES_MIN
            && let Ok(Ok(free_bytes)) = clock::timeout(DISK_TIMEOUT, self.log.free_bytes()).await
        {
            let room_bytes = free_bytes.saturating_add(self.log.size_bytes());
            self.room_bytes.store(room_bytes, Relaxed);
        }
        self.room_bytes.load(Relaxed)
    }

    /// Whether the oldest checkpoint keeps much space in use: by values that only it needs, or by values
    /// that it includes although they are in files now.
    fn holds_space(&self) -> bool {
        let values = &self.replica.values;
        let Some(oldest) = self.consensus.checkpoints.oldest() else {
            return false;
        };
        let stored_bytes = self.replica.with_state(|it| it.stored_value_bytes());
        let held_bytes = values.held_by_checkpoints(oldest.position.entry_index().get())
            + match oldest.values {
                LargeValues::Included => oldest.content.bytes.min(stored_bytes),
                LargeValues::InFiles => 0,
            };
        let worthwhile_bytes = match values.space().is_out() {
            true => 0,
            false => values.options().file_bytes,
        };
        held_bytes > (FREED_FACTOR_MIN * self.next_bytes()).max(worthwhile_bytes)
    }

    /// Starts a checkpoint if this member has applied `index`, and no checkpoint contains it yet.
    pub(crate) async fn start_for(&self, index: Index) {
        let (growth, applied_index) = (self.replica.log_growth(), self.replica.applied_index.get());
        if growth.written_index() < index && index <= applied_index {
            growth.restart(applied_index);
            self.consensus.checkpoints.start().await;
        }
    }

    /// See [`Node::defragment`](crate::Node::defragment).
    pub(crate) async fn defragment(&self) -> Result<(), NodeError> {
        let growth = self.replica.log_growth();
        let index = self.replica.applied_index.get();
        let mut began = false;
        let mut fitted_at = clock::now();
        while growth.written_index() < index {
            if self.stopping.is_raised() {
                return Err(NodeError::Stopped);
            }
            if !self.replica.values.space().is_lacking(Need::Checkpoint) {
                fitted_at = clock::now();
            } else if fitted_at.elapsed() >= SPACE_WAIT_MAX {
                return Err(NodeError::DiskFull);
            }
            // While a checkpoint is sent to a peer, the log must keep the entries after it. The
            // request has no effect while another checkpoint is being written, so it is repeated.
            if !self.consensus.checkpoints.is_sending() {
                if !began {
                    growth.restart(self.replica.applied_index.get());
                    began = true;
                }
                self.consensus.checkpoints.start().await;
            }
            clock::sleep(POLL).await;
        }
        Ok(())
    }
}
