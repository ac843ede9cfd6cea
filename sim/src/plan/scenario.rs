//! The plans of a user's test. The cluster has usual settings and usual faults, because it is not what is
//! being tested.

use super::{
    Cluster, Fault, Invalid, Limits, Plan, Programs, Schedule, Sharing, Span, Stream, Suite,
    TimedFault, Weights, Workload, generate::QUIET_MS, last_over_ms, mix,
};

/// Maximum duration of the faults, in milliseconds.
const RUN_MS_MAX: u64 = 3_600_000;

/// Minimum duration with random faults, in milliseconds. In a shorter run, most seeds would have none.
const RUN_MS_MIN: u64 = 5_000;

/// What a test has chosen. The rest of its plans follows from their seeds.
pub(crate) struct Scenario {
    pub(crate) members: u64,
    pub(crate) run_ms: u64,
    pub(crate) has_random_faults: bool,
    pub(crate) faults: Vec<TimedFault>,
    pub(crate) nodes: Vec<String>,
}

impl Scenario {
    pub(crate) fn plan(&self, seed: u64) -> Result<Plan, Invalid> {
        let run_ms = self.run_ms.max(last_over_ms(&self.faults));
        if run_ms > RUN_MS_MAX {
            return Err(Invalid(format!(
                "a run lasts at most {RUN_MS_MAX} ms; use more seeds instead"
            )));
        }
        if self.has_random_faults && run_ms < RUN_MS_MIN {
            return Err(Invalid(format!(
                "random faults need a duration of at least {RUN_MS_MIN} ms"
            )));
        }
        let mut plan = Plan {
            seed,
            reaches: None,
            finds: None,
            by: None,
            cluster: self.cluster(),
            // A member begins by filling segments with zeros.
            knobs: Limits {
                segment_bytes: 64 << 10,
                ..Limits::default()
            },
            surroundings: super::Surroundings::default(),
            workload: no_clients(),
            auth: None,
            backups: None,
            sharing: Sharing::default(),
            lasting: None,
            programs: Some(Programs {
                suite: Suite::User,
                nodes: self.nodes.clone(),
            }),
            schedule: Schedule {
                run_ms,
                quiet_ms: QUIET_MS,
                ..Schedule::default()
            },
        };
        plan.check()?;
        if self.has_random_faults {
            let stream = &mut plan.stream("faults");
            let gap_ms = stream.between(700, 5_000);
            plan.scatter(stream, gap_ms, 70, |stream| {
                member_fault(stream, self.members)
            });
            plan.add_node_faults();
        }
        plan.schedule.faults.extend(self.faults.iter().cloned());
        plan.schedule.faults.sort_by_key(|timed| timed.at_ms);
        plan.check().map(|()| plan)
    }

    fn cluster(&self) -> Cluster {
        Cluster {
            members: self.members,
            spares: 0,
            heartbeat_ms: 100,
            election_ms: 1_000,
            link_us: Span(200, 2_000),
            fsync_us: Span(500, 5_000),
            clock_ppm: (0..self.members).map(|_| 0).collect(),
            release: None,
            auto_join: false,
        }
    }
}

/// Only the timeout and the window matter. The operator uses them.
pub(super) fn no_clients() -> Workload {
    Workload {
        keys: 1,
        timeout_ms: 2_000,
        window_bytes: 64 << 10,
        think_us: Span(100_000, 100_000),
        lease_ttl_s: Span(1, 1),
        weights: Weights {
            get: 1,
            ..Weights::default()
        },
        ..Workload::default()
    }
}

fn member_fault(stream: &mut Stream, members: u64) -> Fault {
    let (target, ms) = (mix::target(stream, members), stream.magnitude(100, 8_000));
    let together = u64::from(members > 1);
    match stream.weighted(&[3, 2, 1, 2, 2, 1, 1, 4 * together, 2 * together]) {
        0 => Fault::Crash {
            target,
            down_ms: ms,
        },
        1 => Fault::Restart {
            target,
            down_ms: ms,
        },
        2 => Fault::PowerFailure { down_ms: ms },
        3 => Fault::Pause { target, for_ms: ms },
        4 => Fault::Cut {
            target,
            clients: true,
        },
        5 => Fault::ClockRate {
            target,
            ppm: mix::ppm(stream),
        },
        6 => Fault::SlowLink {
            target,
            delay_ms: stream.magnitude(5, 300),
            for_ms: ms,
        },
        7 => Fault::Isolate {
            target,
            clients: stream.chance(30),
            until_behind: false,
            for_ms: ms,
        },
        _ => Fault::TransferLeader { to: target },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn scenario(members: u64, nodes: &[&str]) -> Scenario {
        let nodes = nodes.iter().map(ToString::to_string).collect();
        Scenario {
            members,
            run_ms: 20_000,
            has_random_faults: true,
            faults: Vec::new(),
            nodes,
        }
    }

    #[test]
    fn plans_can_be_saved_and_read() {
        for seed in 0..100 {
            let plan = scenario(seed % 7 + 1, &["a", "b"]).plan(seed).unwrap();
            assert_eq!(plan.to_string().parse(), Ok(plan));
        }
    }

    #[test]
    fn a_longer_run_has_faults_that_outlast_a_longer_lease() {
        let long = Scenario {
            run_ms: 240_000,
            ..scenario(3, &["a"])
        };
        let has_one = |seed: &u64| {
            long.plan(*seed).unwrap().schedule.faults.iter().any(|it| {
                matches!(
                    it.fault,
                    Fault::Node {
                        for_ms: 60_000..,
                        ..
                    }
                )
            })
        };
        assert!((1..=50).filter(has_one).count() >= 10);
    }

    #[test]
    fn invalid_settings_are_refused() {
        for (members, nodes) in [
            (0, &["a"][..]),
            (8, &["a"]),
            (3, &[]),
            (3, &["a", "a"]),
            (3, &["a b"]),
        ] {
            assert!(
                scenario(members, nodes).plan(1).is_err(),
                "{members} {nodes:?}"
            );
        }
    }
}
