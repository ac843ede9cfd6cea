//! Decides which operations are measured.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::{Duration, Instant},
};

/// A time in the future.
const NEVER: u64 = u64::MAX;

/// The kind of a measured operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Phase {
    /// The operation ended before the first disturbance.
    Quiet,
    /// The server was disturbed during a part of the operation.
    Disturbed,
}

/// Start and end of the measured time and of disturbances, shared by all clients. Times are in
/// nanoseconds since `start`.
pub struct Timeline {
    start: Instant,
    measured_from: AtomicU64,
    measured_until: AtomicU64,
    disturbed_from: AtomicU64,
    /// End of the last disturbance. [`NEVER`] during a disturbance.
    disturbed_until: AtomicU64,
    disturbed_operations: AtomicU64,
}

impl Timeline {
    pub(crate) fn new() -> Self {
        Self {
            start: Instant::now(),
            measured_from: AtomicU64::new(NEVER),
            measured_until: AtomicU64::new(NEVER),
            disturbed_from: AtomicU64::new(NEVER),
            disturbed_until: AtomicU64::new(0),
            disturbed_operations: AtomicU64::new(0),
        }
    }

    /// Runs a function that disturbs the server. Returns its result and its duration.
    pub fn disturb<T>(&self, function: impl FnOnce() -> T) -> (T, Duration) {
        let start = Instant::now();
        self.disturbed_until.store(NEVER, Relaxed);
        self.disturbed_from.fetch_min(self.now(), Relaxed);
        let result = function();
        self.disturbed_until.store(self.now(), Relaxed);
        (result, start.elapsed())
    }

    /// Number of disturbed operations that have ended so far.
    pub fn disturbed_operations(&self) -> u64 {
        self.disturbed_operations.load(Relaxed)
    }

    pub(crate) fn count_disturbed_operation(&self) {
        self.disturbed_operations.fetch_add(1, Relaxed);
    }

    pub(crate) fn begin_to_measure(&self) {
        self.measured_from.store(self.now(), Relaxed);
    }

    /// Ends the load and the measured time. Clients start no further operations.
    pub(crate) fn finish(&self) {
        self.measured_until.store(self.now(), Relaxed);
    }

    pub(crate) fn is_over(&self) -> bool {
        self.measured_until.load(Relaxed) != NEVER
    }

    /// Whether the load ended at least this long ago.
    pub(crate) fn is_over_for(&self, time: Duration) -> bool {
        let end = self.measured_until.load(Relaxed);
        self.now() >= end.saturating_add(time.as_nanos() as u64)
    }

    /// Returns the phase of an operation that was due at `due` and has just ended. `None` if it is
    /// not measured: before or after the measured time, or between disturbances.
    pub(crate) fn phase(&self, due: Instant, ended: Instant) -> Option<Phase> {
        let (due, ended) = (self.since_start(due), self.since_start(ended));
        let is_measured =
            due >= self.measured_from.load(Relaxed) && ended <= self.measured_until.load(Relaxed);
        if !is_measured {
            None
        } else if ended < self.disturbed_from.load(Relaxed) {
            Some(Phase::Quiet)
        } else {
            (due < self.disturbed_until.load(Relaxed)).then_some(Phase::Disturbed)
        }
    }

    fn now(&self) -> u64 {
        self.since_start(Instant::now())
    }

    fn since_start(&self, instant: Instant) -> u64 {
        instant.saturating_duration_since(self.start).as_nanos() as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn assigns_operations_to_phases() {
        let timeline = Timeline::new();
        let phase = |due| timeline.phase(due, Instant::now());
        let before = Instant::now();
        assert_eq!(phase(before), None);
        timeline.begin_to_measure();
        assert_eq!(phase(before), None);
        let quiet = Instant::now();
        assert_eq!(phase(quiet), Some(Phase::Quiet));
        let (disturbed, _) = timeline.disturb(|| {
            assert_eq!(phase(quiet), Some(Phase::Disturbed));
            Instant::now()
        });
        assert_eq!(phase(disturbed), Some(Phase::Disturbed));
        assert_eq!(phase(Instant::now()), None);
        timeline.finish();
        assert_eq!(phase(quiet), None);
        assert!(
            timeline.is_over_for(Duration::ZERO) && !timeline.is_over_for(Duration::from_secs(60))
        );
    }
}
