//! Scheduled backups, and restores of them.

use std::num::NonZeroU64;

use serde::{Deserialize, Serialize};

use super::{Fault, Plan, Stream, Target, generate::WARM_UP_MS};

/// The `--backup-…` flags of all members, and the store that they share.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Backups {
    /// Time between two backups, in milliseconds.
    pub interval_ms: NonZeroU64,
    /// Maximum time between two full backups, in milliseconds.
    pub full_interval_ms: NonZeroU64,
    /// How long backups are kept, in milliseconds.
    pub retention_ms: u64,
    /// Maximum duration of an operation of the store, in milliseconds.
    pub store_ms: u64,
    /// Share of these operations that fail until all faults are over, in percent.
    pub failures_percent: u64,
}

/// How the operator can make the newest backup the wrong one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum BackupMistake {
    /// A copy of the cluster with a higher revision writes a series.
    RunningCopy,
    /// A restore drill writes to the folder of the next generation.
    Drill,
    /// A member is forced although it lacks the last revision in the backups, and overtakes them.
    StaleForce,
    /// Each member has a store of its own. This holds for the whole run.
    OwnDisks,
    /// A cluster with the same flags has left backups with a higher revision. This holds from the start of the run.
    EarlierCluster,
}

const DAY_MS: u64 = 24 * 3_600_000;

/// The error of a wrong clock, and the retention that it must not shorten, in milliseconds.
const WRONG_CLOCK_MS: i64 = 30 * DAY_MS.cast_signed();
const LONG_RETENTION_MS: u64 = 7 * DAY_MS;

impl Plan {
    /// Whether each member writes its backups to a store of its own.
    pub fn has_own_backup_disks(&self) -> bool {
        self.has_backup_mistake(BackupMistake::OwnDisks)
    }

    pub(crate) fn has_backup_mistake(&self, mistake: BackupMistake) -> bool {
        let fault = Fault::MisleadBackups { mistake };
        self.schedule.faults.iter().any(|it| it.fault == fault)
    }

    /// Adds a mistake, or a leader whose clock is wrong by a month, to most plans.
    pub(super) fn add_backup_mistake(&mut self) {
        use BackupMistake::{Drill, EarlierCluster, OwnDisks, RunningCopy, StaleForce};
        let stream = &mut self.stream("backup-mistakes");
        let at_ms = stream.between(WARM_UP_MS, self.schedule.run_ms - 1);
        let fault = match stream.weighted(&[4, 1, 2]) {
            0 => Fault::MisleadBackups {
                mistake: stream.pick(&[RunningCopy, Drill, StaleForce, OwnDisks]),
            },
            1 => {
                self.backups = self.backups.map(|it| Backups {
                    retention_ms: LONG_RETENTION_MS,
                    ..it
                });
                let wall_ms = stream.pick(&[WRONG_CLOCK_MS, -WRONG_CLOCK_MS]);
                Fault::ClockJump {
                    target: Target::Leader,
                    wall_ms,
                }
            }
            _ if stream.chance(50) => Fault::MisleadBackups {
                mistake: EarlierCluster,
            },
            _ => return,
        };
        self.schedule.faults.push(fault.at(at_ms));
    }

    /// Adds backups. Returns the stream from which their settings were drawn.
    pub(super) fn add_backup_store(&mut self) -> Stream {
        let mut stream = self.stream("backups");
        let mut time =
            |min, max| NonZeroU64::new(stream.magnitude(min, max)).expect("at least min");
        self.backups = Some(Backups {
            interval_ms: time(200, 2_000),
            full_interval_ms: time(2_000, 60_000),
            retention_ms: stream.magnitude(1_000, 60_000),
            store_ms: stream.magnitude(1, 300),
            failures_percent: stream.pick(&[0, 5, 20]),
        });
        stream
    }

    /// Adds backups, and restores at random times.
    pub(super) fn add_backups(&mut self) {
        let stream = &mut self.add_backup_store();
        for _ in 0..stream.between(3, 10) {
            let back = stream.magnitude(1, 300) - 1;
            let at_ms = stream.between(WARM_UP_MS, self.schedule.run_ms - 1);
            self.schedule.faults.push(Fault::Restore { back }.at(at_ms));
        }
        if stream.chance(30) {
            let series = stream.pick(&[1, 5]);
            let at_ms = stream.between(WARM_UP_MS, self.schedule.run_ms - 1);
            self.schedule
                .faults
                .push(Fault::ForeignBackups { series }.at(at_ms));
        }
    }
}
