//! Tells whether a fault is alone. Only then does the plan determine how and when a member must react to it.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

/// Counts the faults that disturb members. Clones share the counts.
#[derive(Clone, Default)]
pub(super) struct Overlaps {
    begun: Arc<AtomicU64>,
    ended: Arc<AtomicU64>,
}

/// A fault that lasts until this is dropped.
pub(super) struct Active {
    overlaps: Overlaps,
    /// The number of the faults that had ended when it began.
    ended_before: u64,
}

impl Overlaps {
    pub(super) fn begin(&self) -> Active {
        self.begun.fetch_add(1, Relaxed);
        Active {
            overlaps: self.clone(),
            ended_before: self.ended.load(Relaxed),
        }
    }
}

impl Active {
    /// Whether no other fault has been active since this one began.
    pub(super) fn is_alone(&self) -> bool {
        self.overlaps.begun.load(Relaxed) == self.ended_before + 1
    }
}

impl Drop for Active {
    fn drop(&mut self) {
        self.overlaps.ended.fetch_add(1, Relaxed);
    }
}
