//! Measures the disk.

use std::time::Duration;

use quorate_runtime::metrics::{Counter, Histogram};

/// Shortest time that is distinguished, and number of buckets, as in etcd.
const FIRST_BOUND: Duration = Duration::from_millis(1);
const BUCKETS: u32 = 14;

/// Writes that were made durable.
#[derive(Debug)]
pub struct SyncMetrics {
    /// How long each write with its sync took.
    pub times: Histogram,
    /// Size of the writes.
    pub bytes: Counter,
}

impl Default for SyncMetrics {
    fn default() -> Self {
        Self {
            times: Histogram::doubling_times(FIRST_BOUND, BUCKETS),
            bytes: Counter::new(),
        }
    }
}

impl SyncMetrics {
    pub(super) fn synced(&self, bytes: u64, took: Duration) {
        self.times.observe_time(took);
        self.bytes.add(bytes);
    }
}
