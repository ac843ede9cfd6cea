//! Compacts old revisions regularly: `--auto-compaction-mode` and `--auto-compaction-retention`
//! (docs/etcd/server.md §6).

use std::{collections::VecDeque, sync::Arc, time::Duration};

use quorate_core::Command;
use quorate_probe::probe;
use quorate_replication::{raft::Consensus, replica::Replica};
use quorate_runtime::{clock, task};

use crate::{Retention, Setup, proposals::LeaderLog};

/// Maximum time between two compactions by time.
const PERIOD_MAX: Duration = Duration::from_secs(3600);

/// How often the revision is sampled between two compactions by time.
const SAMPLES_PER_PERIOD: u32 = 10;

/// Minimum time between two samples, for very short retention times.
const TICK_MIN: Duration = Duration::from_millis(100);

/// Time between two compactions by revision.
const REVISION_PERIOD: Duration = Duration::from_secs(5 * 60);

/// Proposes compactions while this member leads.
pub(crate) struct AutoCompaction {
    replica: Arc<Replica>,
    consensus: Consensus,
    log: Arc<LeaderLog>,
}

impl AutoCompaction {
    /// Starts the task, if a retention is configured.
    pub(crate) fn start(setup: &Setup, log: &Arc<LeaderLog>) {
        if let Some(retention) = setup.options.retention {
            task::spawn(Self::new(setup, log.clone()).run(retention));
        }
    }

    fn new(setup: &Setup, log: Arc<LeaderLog>) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log,
        }
    }

    /// Runs as long as the server. All members record the revisions, so that a new leader can go on.
    async fn run(self, retention: Retention) {
        let revision = || self.replica.with_state(|state| state.revision());
        let mut schedule = Schedule::new(retention, revision());
        let started = clock::now();
        // One attempt may meet a hand-over, which is no reason for a warning.
        let mut has_failed = false;
        loop {
            clock::sleep(schedule.tick).await;
            let compacted = self.replica.with_state(|state| state.compact_revision());
            let due = schedule.due(started.elapsed(), revision(), compacted);
            let Some((revision, term)) = due.zip(self.consensus.status.leading_term()) else {
                continue;
            };
            probe!(CompactionAutomatic);
            tracing::info!(revision, "starting automatic compaction");
            let command = Command::Compact { revision };
            let is_applied = self.log.apply(term, &command).await.is_some();
            if is_applied {
                schedule.compacted(started.elapsed());
            } else if has_failed {
                tracing::warn!(
                    code = "auto-compaction-failed",
                    revision,
                    "automatic compaction failed; retrying"
                );
            }
            has_failed = !is_applied;
        }
    }
}

/// Determines when to compact to which revision.
#[derive(Debug)]
struct Schedule {
    retention: Retention,
    /// Time between two samples.
    tick: Duration,
    /// Time between two compactions.
    period: Duration,
    /// The revisions of the retention time, oldest first.
    revisions: VecDeque<i64>,
    revisions_max: usize,
    /// Time of the next compaction, since the start.
    next: Duration,
}

impl Schedule {
    fn new(retention: Retention, revision: i64) -> Self {
        let (first, period, samples) = match retention {
            Retention::Time(time) => (time, time.min(PERIOD_MAX), SAMPLES_PER_PERIOD),
            Retention::Revisions(_) => (REVISION_PERIOD, REVISION_PERIOD, 1),
        };
        let tick = (period / samples).max(TICK_MIN);
        let ticks = first.as_nanos() / tick.as_nanos();
        Self {
            retention,
            tick,
            period,
            revisions: VecDeque::from([revision]),
            revisions_max: ticks as usize + 1,
            next: first,
        }
    }

    /// Records the current revision. Returns the revision to compact to, if it is time, and if it is
    /// higher than the last one that was `compacted`.
    fn due(&mut self, now: Duration, revision: i64, compacted: i64) -> Option<i64> {
        self.revisions.push_back(revision);
        if self.revisions.len() > self.revisions_max {
            self.revisions.pop_front();
        }
        let target = match self.retention {
            Retention::Time(_) => self.revisions[0],
            Retention::Revisions(kept) => revision - kept,
        };
        (now >= self.next && target > compacted).then_some(target)
    }

    fn compacted(&mut self, now: Duration) {
        self.next = now + self.period;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a schedule while the revision grows by one per `step`. Returns the compactions, with
    /// their time in minutes.
    fn compactions(retention: Retention, step: Duration, minutes: u32) -> Vec<(u64, i64)> {
        let mut schedule = Schedule::new(retention, 0);
        let (mut passed, mut found) = (Duration::ZERO, Vec::<(u64, i64)>::new());
        while passed < Duration::from_secs(60) * minutes {
            passed += schedule.tick;
            let revision = (passed.as_secs() / step.as_secs()) as i64;
            let compacted = found.last().map_or(0, |(_, revision)| *revision);
            if let Some(target) = schedule.due(passed, revision, compacted) {
                found.push((passed.as_secs() / 60, target));
                schedule.compacted(passed);
            }
        }
        found
    }

    const MINUTE: Duration = Duration::from_secs(60);

    #[test]
    fn keeps_the_revisions_of_the_retention_time() {
        let half_an_hour = Retention::Time(30 * MINUTE);
        assert_eq!(compactions(half_an_hour, MINUTE, 90), [(33, 3), (63, 33)]);
        let hours = Retention::Time(120 * MINUTE);
        assert_eq!(
            compactions(hours, MINUTE, 250),
            [(126, 6), (186, 66), (246, 126)]
        );
    }

    #[test]
    fn keeps_a_number_of_revisions() {
        let ten = Retention::Revisions(10);
        assert_eq!(compactions(ten, MINUTE, 20), [(15, 5), (20, 10)]);
        assert_eq!(compactions(ten, 60 * MINUTE, 120), []);
    }
}
