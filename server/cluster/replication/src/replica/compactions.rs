//! Removes compacted versions in steps, and measures that.

use std::{
    sync::{
        Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_core::StateMachine;
use quorate_runtime::{
    clock::{self, Instant},
    metrics::{Counter, Histogram},
};

use super::Replica;

/// Upper bound of the first bucket in milliseconds, and number of buckets, as in etcd.
const STEP_BUCKETS: (u64, u32) = (1, 13);
const TOTAL_BUCKETS: (u64, u32) = (100, 14);

/// The outcome of [`Replica::compact_step`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactStep {
    /// There is more to remove.
    More,
    /// An entry is being applied to a copy of the state. Try again soon.
    Held,
    /// Nothing is left to remove.
    Done,
}

/// One step of a compaction.
pub(super) struct Removal {
    began: Instant,
    took: Duration,
    versions: usize,
    /// The compact revision, if this was the last step.
    completed: Option<i64>,
}

impl Removal {
    /// Removes compacted history of up to `keys_max` keys. Returns `None` if there is none.
    pub(super) fn step(state: &mut StateMachine, keys_max: usize) -> Option<Self> {
        let began = state.is_compacting().then(clock::now)?;
        let versions = state.remove_compacted(keys_max);
        Some(Self {
            began,
            took: began.elapsed(),
            versions,
            completed: (!state.is_compacting()).then(|| state.compact_revision()),
        })
    }
}

impl Replica {
    /// Removes compacted history of up to `keys_max` keys.
    pub fn compact_step(&self, keys_max: usize) -> CompactStep {
        let mut state = self.state.write().expect("apply does not panic");
        if !state.is_compacting() {
            return CompactStep::Done;
        }
        if self.is_compaction_held.load(Relaxed) {
            return CompactStep::Held;
        }
        let removal = Removal::step(&mut state, keys_max);
        self.note_state(&state);
        let outcome = match state.is_compacting() {
            true => CompactStep::More,
            false => CompactStep::Done,
        };
        drop(state);
        self.note_removal(removal);
        outcome
    }

    /// Call this without the lock of the state.
    pub(super) fn note_removal(&self, removal: Option<Removal>) {
        let Some(removal) = removal else { return };
        self.metrics.compactions.stepped(&removal);
        if let Some(compact_revision) = removal.completed {
            self.watches.compacted(compact_revision);
        }
    }
}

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
    fn stepped(&self, removal: &Removal) {
        let ms = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        self.removed.add(removal.versions as u64);
        self.steps_ms.observe(ms(removal.took));
        let mut first = self.began.lock().expect("no holder of this lock panics");
        let began = first.take().unwrap_or(removal.began);
        if removal.completed.is_none() {
            *first = Some(began);
        } else {
            self.totals_ms.observe(ms(began.elapsed()));
            self.ended_at_s.store(clock::wall().as_secs(), Relaxed);
        }
    }
}
