//! Measures the removal of compacted versions.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_runtime::{
    clock::{self, Instant},
    metrics::{Counter, Histogram},
};

/// Upper bound of the first bucket in milliseconds, and number of buckets, as in etcd.
const STEP_BUCKETS: (u64, u32) = (1, 13);
const TOTAL_BUCKETS: (u64, u32) = (100, 14);

/// The compactions since the start of a member.
#[derive(Debug)]
pub struct CompactionMetrics {
    /// Versions that were removed.
    pub removed: Counter,
    /// When the last compaction ended, in seconds since the Unix epoch; 0 if none has.
    pub ended_at_s: AtomicU64,
    /// How long steps took, in milliseconds.
    pub steps_ms: Histogram,
    /// How long whole compactions took, in milliseconds.
    pub totals_ms: Histogram,
    /// The first step of the compaction in progress.
    began: Mutex<Option<Instant>>,
}

impl Default for CompactionMetrics {
    fn default() -> Self {
        let histogram = |(first, buckets)| Histogram::doubling_numbers(first, buckets);
        Self {
            removed: Counter::new(),
            ended_at_s: AtomicU64::new(0),
            steps_ms: histogram(STEP_BUCKETS),
            totals_ms: histogram(TOTAL_BUCKETS),
            began: Mutex::default(),
        }
    }
}

impl CompactionMetrics {
    /// Counts a step that has just ended.
    pub(super) fn stepped(&self, began: Instant, removed: usize, has_more: bool) {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.removed.add(removed as u64);
        self.steps_ms.observe(ms(began.elapsed()));
        let mut first = self.began.lock().expect("no holder of this lock panics");
        let began = first.take().unwrap_or(began);
        if has_more {
            *first = Some(began);
        } else {
            self.totals_ms.observe(ms(began.elapsed()));
            self.ended_at_s.store(clock::wall().as_secs(), Relaxed);
        }
    }
}
