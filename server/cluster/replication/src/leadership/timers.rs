//! The table of timers.

use quorate_runtime::clock::Instant;

/// Timers that expire together fire in this order.
///
/// A periodic timer is set again from the time at which it fires. So a process that was paused sees one period, not
/// many. The rules count periods instead of time where that matters, because such a process has not listened.
#[derive(Clone, Copy, Debug)]
pub(super) enum Timer {
    /// The leader counts as lost, or has just been heard after a silence.
    LeaderChange,
    Heartbeat,
    Failover,
    Election,
    Quorum,
    LeaderPort,
    Disks,
    Progress,
    HandOver,
}

impl Timer {
    pub(super) const ALL: [Self; 9] = [
        Self::LeaderChange,
        Self::Heartbeat,
        Self::Failover,
        Self::Election,
        Self::Quorum,
        Self::LeaderPort,
        Self::Disks,
        Self::Progress,
        Self::HandOver,
    ];
}

#[derive(Default)]
pub(super) struct Timers([Option<Instant>; Timer::ALL.len()]);

impl Timers {
    pub(super) fn set(&mut self, timer: Timer, deadline: Option<Instant>) {
        self.0[timer as usize] = deadline;
    }

    /// Stops a timer whose deadline has passed, and returns whether it was such a timer.
    pub(super) fn expire(&mut self, timer: Timer, now: Instant) -> bool {
        self.0[timer as usize].take_if(|at| *at <= now).is_some()
    }

    pub(super) fn next_deadline(&self) -> Instant {
        let earliest = self.0.iter().flatten().min();
        *earliest.expect("the periodic timers are always set")
    }
}
