//! The focuses. Each is a row of weights, and a few episodes that add faults or settings to a plan.

use clap::ValueEnum;

use super::{Plan, Stream};

/// The faults to generate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
pub enum Focus {
    /// A random subset of all faults.
    #[default]
    Everything,
    /// Slow disks and short crashes, so that unsynced data is lost often.
    Crashes,
    /// Members that join their cluster late or without their directory, also with `--auto-join`.
    Founding,
    /// Members that are added, promoted, replaced and removed during other faults.
    Members,
    /// Backups to an unreliable store, and restores of them, during other faults.
    Backups,
    /// An operator who grows, restores and repairs a cluster, and makes mistakes, during other faults.
    Lifecycle,
    /// Value files that are damaged, lost, slow and cleaned, during other faults.
    Values,
    /// Faults that must not cause an election, leaders that must be replaced quickly, and leaders that
    /// are replaced without noticing it.
    Failover,
    /// Logs and checkpoints that are damaged on several members, during other faults.
    Repair,
    /// Instances that register themselves, and DNS queries for them, during other faults.
    Discovery,
    /// The sessions, locks, elections and caches of the client library, during other faults.
    Recipes,
    /// Members of an older release that are upgraded and rolled back, during other faults.
    Upgrades,
    /// Checkpoints by the size of the log, automatic compaction, quotas and limits of the memory, during
    /// other faults.
    Production,
    /// More than a cluster must survive: damage and old copies on any number of members, and very slow
    /// disks. An operator then follows the errors.
    Anything,
    /// Floods of writes, quotas of prefixes, priorities of leaders and serving learners, during and after
    /// other faults.
    Sharing,
    /// Slow links, hanging and full disks, dead members and partial partitions that stay while clients require a
    /// leader, and poll the health pages.
    Lasting,
    /// An operator who raises `--generation` and rolls it back, while members crash between the steps of the restore.
    Generations,
    /// Members that are far apart, short of CPU, on small disks or behind crowded links, with few faults.
    Surroundings,
    /// The plan of one focus, with faults of others.
    Crossed,
}

/// What the plans of a focus consist of.
pub(super) struct Row {
    /// The share of the default plans, in percent.
    default_percent: u64,
    /// How often its plans take the faults of other focuses, relative to the other rows. Scenarios never do, because their
    /// expectations hold only for their own faults.
    hosts: u64,
    /// Whether it has kinds of fault that the usual mix lacks, which crossed plans borrow.
    pub(super) lends: bool,
    /// Whether its clients never rest. Limits of the space are reached only under a steady load, and some plans set their own pace.
    pub(super) is_steady: bool,
    /// One of these is the number of the members.
    pub(super) members: &'static [u64],
    /// These are added in order.
    pub(super) episodes: &'static [fn(&mut Plan)],
}

const ANY: &[u64] = &[1, 3, 3, 3, 3, 3, 3, 5, 5, 5];
const SEVERAL: &[u64] = &[3, 3, 5];

impl Focus {
    #[rustfmt::skip]
    pub(super) fn row(self) -> Row {
        let row = |default_percent, hosts, lends, is_steady, members, episodes| {
            Row { default_percent, hosts, lends, is_steady, members, episodes }
        };
        match self {
            //                   default  hosts  lends  steady  members
            Self::Everything   => row(53, 2, true,  false, ANY, &[Plan::add_everything]),
            Self::Crossed      => row(20, 0, false, false, ANY, &[]),
            Self::Lifecycle    => row(10, 1, false, false, &[1, 1, 1, 3, 3, 3, 5], &[Plan::add_lifecycle]),
            Self::Anything     => row(5,  1, false, false, ANY, &[Plan::add_anything, Plan::add_some_sharing]),
            Self::Surroundings => row(5,  0, true,  true,  SEVERAL, &[Plan::add_surroundings]),
            Self::Failover     => row(4,  0, true,  false, SEVERAL, &[Plan::add_failovers]),
            Self::Lasting      => row(3,  0, true,  true,  &[1, 3, 3, 3, 3, 3, 3, 5, 5], &[Plan::add_lasting]),
            Self::Crashes      => row(0,  0, false, false, &[3], &[Plan::add_crashes]),
            Self::Founding     => row(0,  0, false, false, SEVERAL, &[Plan::add_founding]),
            Self::Members      => row(0,  1, false, false, &[1, 1, 2, 3, 3, 3, 4, 5], &[Plan::add_mix, Plan::add_member_changes]),
            Self::Backups      => row(0,  1, false, false, ANY, &[Plan::add_mix, Plan::add_backups, Plan::add_backup_mistake]),
            Self::Values       => row(0,  1, true,  false, ANY, &[Plan::add_mix, Plan::add_value_faults]),
            Self::Repair       => row(0,  1, true,  false, SEVERAL, &[Plan::add_mix, Plan::add_log_damage]),
            Self::Discovery    => row(0,  1, false, false, SEVERAL, &[Plan::add_mix, Plan::add_discovery]),
            Self::Recipes      => row(0,  1, false, false, ANY, &[Plan::add_mix, Plan::add_recipes]),
            Self::Upgrades     => row(0,  1, false, false, ANY, &[Plan::add_mix, Plan::add_upgrades]),
            Self::Production   => row(0,  1, false, true,  ANY, &[Plan::add_long_mix, Plan::add_disk_faults, Plan::add_production]),
            Self::Sharing      => row(0,  0, true,  false, ANY, &[Plan::add_mix, Plan::add_sharing]),
            Self::Generations  => row(0,  0, false, true,  SEVERAL, &[Plan::add_generations]),
        }
    }

    /// Selects the focus of a default plan.
    pub(super) fn of_default(stream: &mut Stream) -> Self {
        Self::draw(stream, |row| row.default_percent)
    }

    /// Selects the focus whose plan becomes a crossed one.
    pub(super) fn of_host(stream: &mut Stream) -> Self {
        Self::draw(stream, |row| row.hosts)
    }

    fn draw(stream: &mut Stream, weight: fn(Row) -> u64) -> Self {
        let all = Self::value_variants();
        let weights: Vec<u64> = all.iter().map(|it| weight(it.row())).collect();
        all[stream.weighted(&weights)]
    }
}
