//! Tests of alert rules: what a cluster's metrics look like while something is wrong.
//!
//! Each case of `cases.toml` is a plan. The metrics of all members are read twice. [`series`]
//! continues their trend, as if the fault lasted for an hour, and creates a test file for `promtool`,
//! which evaluates the rules.

mod series;

use std::path::Path;

use serde::Deserialize;

use crate::{
    plan::{
        Backups, Cluster, Limits, Plan, Programs, Schedule, Sharing, Span, Suite, TimedFault,
        Weights, Workload,
    },
    run::{Recording, RunError, run_recording},
};

/// The metrics are read at these simulated times, in milliseconds.
const FIRST_MS: u64 = 30_000;
const LAST_MS: u64 = 60_000;

/// The end of all faults and clients.
const RUN_MS: u64 = 80_000;

const MEMBERS: u64 = 3;

/// The metrics of a member at one time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Scrape {
    /// The member.
    pub member: u64,
    /// Simulated time in milliseconds.
    pub at_ms: u64,
    /// The page `/metrics`.
    pub page: String,
}

/// What happens, and the alerts that must fire.
#[derive(Clone, Debug, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Case {
    /// Name of the case.
    pub name: String,
    /// The alerts that must fire. No other one may.
    pub alerts: Vec<String>,
    faults: Vec<TimedFault>,
    clients: u64,
    value_bytes: Span,
    link_us: Span,
    fsync_us: Span,
    election_ms: u64,
    quota_bytes: Option<u64>,
    backups: Option<Backups>,
    has_discovery: bool,
}

#[derive(Deserialize)]
struct Cases {
    case: Vec<Case>,
}

impl Default for Case {
    /// A cluster without faults and with little load.
    fn default() -> Self {
        Self {
            name: String::new(),
            alerts: Vec::new(),
            faults: Vec::new(),
            clients: 5,
            value_bytes: Span(10, 100),
            link_us: Span(200, 400),
            fsync_us: Span(1_000, 3_000),
            election_ms: 1_000,
            quota_bytes: None,
            backups: None,
            has_discovery: false,
        }
    }
}

impl Case {
    /// Returns all cases.
    pub fn all() -> Vec<Self> {
        let cases: Cases = toml::from_str(include_str!("cases.toml")).expect("the file is valid");
        cases.case
    }

    /// Runs the case, and returns a test file for `promtool` that uses this file with rules.
    ///
    /// # Errors
    /// The program was built without the simulator.
    pub fn run(&self, rules: &Path) -> Result<String, RunError> {
        let recording = Recording {
            metrics_at_ms: Some([FIRST_MS, LAST_MS]),
            ..Recording::default()
        };
        let scrapes = run_recording(&self.plan(), recording)?.scrapes;
        Ok(series::test_file(rules, &scrapes, &self.alerts))
    }

    fn plan(&self) -> Plan {
        Plan {
            programs: self.has_discovery.then(|| Programs {
                suite: Suite::Discovery,
                nodes: vec!["reader".into()],
            }),
            seed: 1,
            surroundings: crate::plan::Surroundings::default(),
            reaches: None,
            finds: None,
            by: None,
            cluster: Cluster {
                spares: 0,
                members: MEMBERS,
                heartbeat_ms: 100,
                election_ms: self.election_ms,
                link_us: self.link_us,
                fsync_us: self.fsync_us,
                clock_ppm: vec![0; MEMBERS as usize],
                release: None,
                auto_join: false,
            },
            knobs: Limits {
                // So that checkpoints are written while the metrics are read.
                snapshot_entries: 50,
                snapshot_keep_entries: 50,
                quota_bytes: self.quota_bytes,
                ..Limits::default()
            },
            workload: self.workload(),
            auth: None,
            sharing: Sharing::default(),
            lasting: None,
            backups: self.backups,
            schedule: Schedule {
                run_ms: RUN_MS,
                quiet_ms: 10_000,
                faults: self.faults.clone(),
                ..Schedule::default()
            },
        }
    }

    fn workload(&self) -> Workload {
        Workload {
            clients: self.clients,
            keys: 100,
            hot_percent: 0,
            value_bytes: self.value_bytes,
            think_us: Span(200_000, 400_000),
            timeout_ms: 8_000,
            window_bytes: 64 << 10,
            switch_percent: 20,
            retry_percent: 0,
            backoff_ms: None,
            watches_per_stream: None,
            stay_percent: 0,
            watchers: 0,
            slow_watch_percent: 0,
            lease_holders: 0,
            lease_ttl_s: Span(5, 5),
            lease_abandon_percent: 0,
            lease_revoke_percent: 0,
            contenders: 0,
            large: None,
            bursts: None,
            greedy_gap_ms: None,
            weights: Weights {
                put: 2,
                get: 1,
                ..Weights::default()
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Case;

    #[test]
    fn all_plans_are_valid() {
        for case in Case::all() {
            assert_eq!(case.plan().check(), Ok(()), "{}", case.name);
        }
    }
}
