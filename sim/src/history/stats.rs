//! Statistics of a run, printed on one line for each seed.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{History, Incident, Outcome, Period, What};
use crate::plan::Duty;

/// Statistics of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stats {
    /// Operations started by clients.
    pub ops: u64,
    /// Operations that succeeded.
    pub ok: u64,
    /// Operations that were rejected.
    pub failed: u64,
    /// Events delivered to watches.
    pub watch_events: u64,
    /// Fault records: begin and end of faults both count.
    pub faults: u64,
    /// Faults of disks: failing, stalling, full or corrupted ones.
    pub disk_faults: u64,
    /// Number of leader changes.
    pub elections: u64,
    /// Highest log index applied by any member.
    pub applied: u64,
    /// Simulated time, nanoseconds.
    pub elapsed_ns: u64,
    /// The part of it in which a healthy core was judged.
    pub healthy_ns: u64,
}

impl Stats {
    /// Computes the statistics of `history`.
    pub fn of(history: &History) -> Self {
        let mut stats = Self {
            elapsed_ns: history.end_ns(),
            healthy_ns: history
                .periods(Duty::Healthy)
                .iter()
                .map(Period::length_ns)
                .sum(),
            ..Self::default()
        };
        for record in history.records() {
            match &record.what {
                What::Invoke { .. } => stats.ops += 1,
                What::Return {
                    outcome: Outcome::Ok(_),
                    ..
                } => stats.ok += 1,
                What::Return {
                    outcome: Outcome::Failed(_),
                    ..
                } => stats.failed += 1,
                What::WatchEvents { events, .. } => stats.watch_events += events.len() as u64,
                What::Node { event, .. } if event.is_fault() => stats.faults += 1,
                What::Fault(incident) => {
                    stats.faults += 1;
                    stats.disk_faults += u64::from(matches!(incident, Incident::DiskBreaks { .. }));
                }
                What::Leader { .. } => stats.elections += 1,
                What::Applied { index, .. } => stats.applied = stats.applied.max(*index),
                _ => {}
            }
        }
        stats
    }
}

impl fmt::Display for Stats {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unknown = self.ops - self.ok - self.failed;
        let [seconds, healthy] = [self.elapsed_ns, self.healthy_ns].map(|it| it as f64 / 1e9);
        write!(
            f,
            "{} ops ({} ok, {} refused, {unknown} unknown), {} watch events, {} faults \
             ({} of disks), {} elections, {} applied, {seconds:.1} s simulated ({healthy:.1} s healthy)",
            self.ops,
            self.ok,
            self.failed,
            self.watch_events,
            self.faults,
            self.disk_faults,
            self.elections,
            self.applied,
        )
    }
}
