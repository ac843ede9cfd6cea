//! How much the log has grown since the last checkpoint.

use std::sync::atomic::{AtomicU64, Ordering};

use quorate_ids::Index;

/// Size of the log since the last checkpoint, which has to be replayed after a restart.
pub struct LogGrowth {
    total_bytes: AtomicU64,
    bytes: AtomicU64,
    checkpoint_bytes: AtomicU64,
    checkpoint_index: AtomicU64,
    written_index: AtomicU64,
    /// The last entry that has read a stored value.
    reading_index: AtomicU64,
}

impl LogGrowth {
    pub(super) fn new(checkpoint_bytes: u64, checkpoint_index: Index) -> Self {
        Self {
            bytes: AtomicU64::new(0),
            total_bytes: AtomicU64::new(0),
            checkpoint_bytes: AtomicU64::new(checkpoint_bytes),
            checkpoint_index: AtomicU64::new(checkpoint_index.get()),
            written_index: AtomicU64::new(checkpoint_index.get()),
            reading_index: AtomicU64::new(0),
        }
    }

    pub(super) fn add(&self, bytes: u64) {
        self.bytes.fetch_add(bytes, Ordering::Relaxed);
        self.total_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn note_reading(&self, index: Index) {
        self.reading_index.store(index.get(), Ordering::Relaxed);
    }

    /// Whether an entry after the last complete checkpoint has read a stored value. A restart needs this value,
    /// even if its key is long gone.
    pub fn needs_values(&self) -> bool {
        self.reading_index.load(Ordering::Relaxed) > self.written_index().get()
    }

    pub(super) fn checkpointed(&self, index: Index, bytes: u64) {
        self.checkpoint_bytes.store(bytes, Ordering::Relaxed);
        self.checkpoint_index.store(index.get(), Ordering::Relaxed);
        self.written_index.fetch_max(index.get(), Ordering::Relaxed);
    }

    /// Starts counting again, because a checkpoint is being written that covers `index`.
    pub fn restart(&self, index: Index) {
        self.bytes.store(0, Ordering::Relaxed);
        self.checkpoint_index.store(index.get(), Ordering::Relaxed);
    }

    /// Size of the payloads, and of the values that they have copied, applied since the last checkpoint was started.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// The same since the start of the process.
    pub(crate) fn total_bytes(&self) -> u64 {
        self.total_bytes.load(Ordering::Relaxed)
    }

    /// Size of the last checkpoint, bytes.
    pub fn checkpoint_bytes(&self) -> u64 {
        self.checkpoint_bytes.load(Ordering::Relaxed)
    }

    /// Last index that a complete checkpoint covers.
    pub fn written_index(&self) -> Index {
        Index(self.written_index.load(Ordering::Relaxed))
    }

    /// Last index that the last checkpoint covers, whether or not it is complete.
    pub fn checkpoint_index(&self) -> Index {
        Index(self.checkpoint_index.load(Ordering::Relaxed))
    }
}
