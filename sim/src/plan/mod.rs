//! Plans: a run as data, with the cluster, its limits, the workload, and every fault with its time.
//!
//! A plan is a TOML file (see [`text`]). It contains everything that the run depends on. Details
//! such as latencies, think times and keys are drawn from random streams, which depend on its
//! `seed`.

mod anything;
mod auth;
mod backups;
mod bursts;
mod check;
mod connections;
mod crash_at;
mod crossing;
mod expectations;
mod failover;
mod fault;
mod focus;
mod generate;
mod generations;
mod knobs;
mod lasting;
mod lifecycle;
mod loss;
mod mix;
mod point;
mod production;
mod programs;
mod repair;
mod scenario;
mod series;
mod sharing;
mod stream;
mod surroundings;
mod takeover;
mod target;
mod upgrades;
mod values;
mod volumes;
mod workload;

pub mod text;

use serde::{Deserialize, Serialize};

pub use anything::{Harm, Part};
pub use auth::{Access, Auth, AuthStep, ROOT};
pub use backups::{BackupMistake, Backups};
pub use bursts::{Burst, Bursts};
pub use check::Invalid;
pub use crash_at::CrashAt;
pub use expectations::{Duty, Expectation};
pub(crate) use fault::last_over_ms;
pub use fault::{AlarmName, Fault, FileKind, MemberStep, Side, TimedFault, ring_gaps};
pub use focus::Focus;
pub use knobs::Limits;
pub use lasting::{Bulk, Lasting};
pub use lifecycle::{Founder, Step};
pub use loss::{Loss, LossKind};
pub use point::Point;
pub use programs::{NodeFault, Programs, Suite};
pub(crate) use scenario::Scenario;
pub use sharing::Sharing;
pub use stream::{Span, Stream};
pub use surroundings::{CPU_PERIOD_MS, Pace, Surroundings};
pub use takeover::{EtcdChange, Switch, Takeover};
pub use target::Target;
pub use text::ReadError;
pub use upgrades::Release;
pub use values::FileHarm;
pub use workload::{Large, Weights, Workload};

/// Maximum seed. TOML's integers are signed.
pub const SEED_MAX: u64 = i64::MAX as u64;

/// Everything that a run depends on.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Seed of every random stream of the run; at most [`SEED_MAX`].
    pub seed: u64,
    /// The point of the code that a kept plan must reach.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reaches: Option<String>,
    /// The planted bug that a kept plan must find.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub finds: Option<String>,
    /// The oracle that must find that bug.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The members and the links between them.
    pub cluster: Cluster,
    /// The disks, send buffers and CPU limits of their machines.
    #[serde(default, skip_serializing_if = "Surroundings::is_unused")]
    pub surroundings: Surroundings,
    /// The server's limits.
    pub knobs: Limits,
    /// The workload of the clients.
    pub workload: Workload,
    /// Users and tokens. Without them, authentication stays off.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// Scheduled backups. Without them, there is nothing to restore.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backups: Option<Backups>,
    /// Programs on further nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub programs: Option<Programs>,
    /// Priorities, serving learners and floods of writes.
    #[serde(default, skip_serializing_if = "Sharing::is_unused")]
    pub sharing: Sharing,
    /// Clients and bounds with which members are judged during faults.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasting: Option<Lasting>,
    /// The duration of the run, and its faults.
    pub schedule: Schedule,
}

/// The members and the links between them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// Number of members that form the cluster, all voters.
    pub members: u64,
    /// Number of further members, which can be added at runtime.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub spares: u64,
    /// Heartbeat interval of the leader, in milliseconds.
    pub heartbeat_ms: u64,
    /// Election timeout, in milliseconds.
    pub election_ms: u64,
    /// One-way latency of every link, in microseconds.
    pub link_us: Span,
    /// Duration of an fsync, in microseconds.
    pub fsync_us: Span,
    /// Deviation of each member's clock from true time, in parts per million.
    pub clock_ppm: Vec<i64>,
    /// The release with which all members begin, if it is not the newest.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Release>,
    /// Whether the members run with `--auto-join`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub auto_join: bool,
}

/// The duration of a run, and its faults.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// The time for the faults, in milliseconds.
    pub run_ms: u64,
    /// How long the clients then go on with a healthy core, in milliseconds. This includes [`Plan::recovery_ms`].
    #[serde(default)]
    pub calm_ms: u64,
    /// How long a correct cluster may take to converge after the clients have stopped, in milliseconds.
    pub quiet_ms: u64,
    /// What members owe during the faults.
    #[serde(default)]
    pub expect: Vec<Expectation>,
    /// Members that stay broken after the other faults. They are a minority, and the others are the core.
    #[serde(default)]
    pub lost: Vec<Loss>,
    /// The faults, sorted by time.
    pub faults: Vec<TimedFault>,
}

impl Cluster {
    /// Number of members, including those that can be added at runtime.
    pub fn nodes(&self) -> u64 {
        self.members + self.spares
    }

    /// How long a write through a follower may take without faults, in microseconds: six messages and two syncs.
    /// Simulated timers take at least a millisecond.
    pub fn write_us(&self) -> u64 {
        6 * self.link_us.max().max(1_000) + 2 * self.fsync_us.max().max(1_000)
    }
}

#[expect(
    clippy::trivially_copy_pass_by_ref,
    reason = "serde passes a reference"
)]
fn is_zero(number: &u64) -> bool {
    *number == 0
}

impl Plan {
    /// Returns the members that must recover and serve requests after the last fault.
    pub fn core(&self) -> Vec<u64> {
        let is_lost = |member: &u64| self.schedule.lost.iter().any(|loss| loss.member == *member);
        (1..=self.cluster.members)
            .filter(|member| !is_lost(member))
            .collect()
    }
}
