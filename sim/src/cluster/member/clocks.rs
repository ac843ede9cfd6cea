//! The clocks of a member. Faults change their rate, stop them, or let them jump.

use std::{sync::MutexGuard, time::Duration};

use quorate_runtime::clock;

use super::Member;
use crate::history::What;

#[derive(Clone, Copy, Default)]
pub(super) struct Rates {
    ppm: i64,
    wall_offset_ms: i64,
    stands_still: bool,
    /// The last rate written to the history.
    recorded_ppm: Option<i64>,
}

/// The rate of a stopped clock, as deviation from true time in parts per million. It still advances
/// by one microsecond per second, so that it remains strictly monotonic.
const STANDSTILL_PPM: i64 = -999_999;

impl Member {
    /// Sets the deviation of the clock from true time, in parts per million.
    pub fn set_clock_rate(&self, ppm: i64) {
        self.set_rates(|rates| rates.ppm = ppm);
    }

    /// Stops the clocks until [`Self::start_clock`] or the next restart. The member must be paused,
    /// because tasks that sleep on a stopped clock would not wake up when it resumes.
    pub fn stop_clock(&self) {
        self.set_rates(|rates| rates.stands_still = true);
    }

    /// Resumes stopped clocks.
    pub fn start_clock(&self) {
        if self.rates().stands_still {
            self.set_rates(|rates| rates.stands_still = false);
        }
    }

    fn set_rates(&self, change: impl FnOnce(&mut Rates)) {
        let mut rates = self.rates();
        change(&mut rates);
        let rate_ppm = match rates.stands_still {
            true => STANDSTILL_PPM,
            false => rates.ppm,
        };
        clock::set_node_clock(self.node, rate_ppm, rates.wall_offset_ms);
        if rates.recorded_ppm.replace(rate_ppm) != Some(rate_ppm) {
            self.lineage().recorder.push(What::Clock {
                member: self.number,
                rate_ppm,
            });
        }
    }

    /// Shifts the wall clock.
    pub fn jump_wall_clock(&self, by_ms: i64) {
        self.set_rates(|rates| {
            rates.wall_offset_ms = rates.wall_offset_ms.saturating_add(by_ms);
        });
    }

    /// Advances the clocks by `by_ms` at once.
    pub fn skip_clock(&self, by_ms: u64) {
        clock::jump_node_clock(self.node, Duration::from_millis(by_ms));
        self.lineage().recorder.push(What::ClockSkip {
            member: self.number,
            by_ms,
        });
    }

    fn rates(&self) -> MutexGuard<'_, Rates> {
        self.clock.lock().expect("lock is not poisoned")
    }
}
