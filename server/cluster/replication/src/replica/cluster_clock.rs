//! Cluster time: the timestamps that leaders put on log entries.

use std::sync::{
    Mutex, MutexGuard,
    atomic::{AtomicU64, Ordering},
};

use quorate_ids::Term;
use quorate_probe::probe;
use quorate_runtime::clock::{self, Instant};

/// Cluster time on a leader. It continues from the last timestamp that was applied when the member
/// became leader, at the rate of the member's own monotonic clock. It never falls behind the
/// timestamp of an applied entry.
pub struct ClusterClock {
    /// Timestamp of the last applied entry. It may lag slightly behind the state.
    applied_ms: AtomicU64,
    inner: Mutex<Inner>,
}

#[derive(Default)]
struct Inner {
    start: Option<Start>,
    /// Timestamp of the last entry that was proposed, or the time with which the clock was started.
    stamped_ms: u64,
}

/// When the clock of a term was started, and with which time.
#[derive(Clone, Copy)]
struct Start {
    term: Term,
    base_ms: u64,
    at: Instant,
}

impl ClusterClock {
    /// `applied_ms` is the newest timestamp in the state.
    pub fn new(applied_ms: u64) -> Self {
        Self {
            applied_ms: AtomicU64::new(applied_ms),
            inner: Mutex::default(),
        }
    }

    /// Returns the timestamp for an entry that the leader of `term` proposes now.
    pub fn stamp_ms(&self, term: Term) -> u64 {
        let mut inner = self.inner();
        inner.stamped_ms = inner.now_ms(term, self.applied_ms());
        inner.stamped_ms
    }

    /// Returns the current time of the leader of `term`.
    pub(super) fn now_ms(&self, term: Term) -> u64 {
        self.inner().now_ms(term, self.applied_ms())
    }

    /// Returns the time since the last timestamp that was proposed or applied.
    pub(super) fn unstamped_ms(&self, term: Term) -> u64 {
        let mut inner = self.inner();
        let applied_ms = self.applied_ms();
        inner.now_ms(term, applied_ms) - inner.stamped_ms.max(applied_ms)
    }

    /// Records the newest timestamp in the state.
    pub(super) fn applied(&self, applied_ms: u64) {
        self.applied_ms.store(applied_ms, Ordering::Release);
    }

    /// Stops the clock. Its next use starts it again at the newest timestamp in the state.
    pub(super) fn stop(&self) {
        *self.inner() = Inner::default();
    }

    /// The newest timestamp in the state.
    fn applied_ms(&self) -> u64 {
        self.applied_ms.load(Ordering::Acquire)
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of this lock panics")
    }
}

impl Inner {
    fn now_ms(&mut self, term: Term, applied_ms: u64) -> u64 {
        // A new leader assigns timestamps while it still applies entries of earlier terms. These must
        // not restart the clock: it would later jump ahead to those timestamps, and could shorten leases.
        let running = self.start.filter(|start| start.term >= term);
        if let Some(start) = running {
            probe!(StampedBeforeCatchingUp if start.term > term && self.stamped_ms > applied_ms);
            let elapsed_ms = u64::try_from(start.at.elapsed().as_millis()).unwrap_or(u64::MAX);
            let now_ms = start.base_ms.saturating_add(elapsed_ms);
            if now_ms >= applied_ms {
                return now_ms;
            }
        }
        self.start = Some(Start {
            term: running.map_or(term, |start| start.term),
            base_ms: applied_ms,
            at: clock::now(),
        });
        self.stamped_ms = applied_ms;
        applied_ms
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    /// A clock whose member has led `term` for an hour, and has applied nothing since.
    fn stamped_for_an_hour(term: Term) -> ClusterClock {
        let clock = ClusterClock::new(0);
        clock.stamp_ms(term);
        clock.inner().start.as_mut().expect("it runs").base_ms += HOUR_MS;
        assert!(clock.stamp_ms(term) >= HOUR_MS);
        clock
    }

    #[test]
    fn entries_of_earlier_terms_do_not_set_it_back() {
        let clock = stamped_for_an_hour(Term(9));
        clock.applied(10);
        clock.now_ms(Term(8));
        assert!(clock.now_ms(Term(9)) >= HOUR_MS);
    }

    #[test]
    fn a_later_term_continues_from_the_state() {
        let clock = stamped_for_an_hour(Term(7));
        clock.applied(10);
        assert_eq!(clock.now_ms(Term(9)), 10);
        assert!(clock.unstamped_ms(Term(9)) < HOUR_MS);
    }
}
