//! Light plans. Their clients spend a budget of operations in bursts around the beginnings and ends of
//! faults, and rest in between. So calm times and long faults cost little.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Fault, Focus, Plan, Stream, TimedFault};

/// Share of the generated plans whose clients never rest, in percent.
const HEAVY_PERCENT: u64 = 10;

/// Number of operations in all bursts of a generated plan, and between them.
const BURST_OPERATIONS: u64 = 150;
const OTHER_OPERATIONS: u64 = 70;

/// A light plan has about this many times fewer log entries.
const FEWER_ENTRIES: u64 = 3;

/// Maximum number of heartbeats in an election timeout, as with the default flags.
const HEARTBEATS_MAX: u64 = 10;

/// When the clients work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bursts {
    /// How many of the beginnings and ends of faults have a burst, in percent.
    pub fault_percent: u64,
    /// Maximum number of operations of each client in a burst.
    pub operations: u64,
    /// Maximum pause of a client outside of bursts, in milliseconds.
    pub rest_ms: u64,
}

/// A moment at which all clients work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Burst {
    /// Time since the start of the run, in milliseconds.
    pub at_ms: u64,
    /// Number of operations of each client.
    pub operations: u64,
}

impl Plan {
    /// Returns the bursts in order. Each depends only on the seed and on its own time, so it stays the same
    /// when other faults are removed.
    pub fn bursts(&self) -> Vec<Burst> {
        let burst = |at_ms| {
            let bursts = self.workload.bursts?;
            let stream = &mut Stream::new(self.seed, &format!("burst/{at_ms}"));
            let operations = stream.between(1, bursts.operations);
            stream
                .chance(bursts.fault_percent)
                .then_some(Burst { at_ms, operations })
        };
        self.moments_ms().into_iter().filter_map(burst).collect()
    }

    /// When faults begin or end. Members are lost after the other faults.
    fn moments_ms(&self) -> BTreeSet<u64> {
        let faults = self.schedule.faults.iter();
        let moments = faults.flat_map(|timed| [timed.at_ms, timed.over_ms()]);
        moments.chain([self.schedule.run_ms]).collect()
    }

    /// Whether the plan of this seed is light, unless its focus is a steady one.
    pub(super) fn is_light(&self) -> bool {
        !self.stream("heavy").chance(HEAVY_PERCENT)
    }

    /// Spreads the budget over the faults, all of which the plan must have by now.
    pub(super) fn lighten(&mut self, focus: Focus) {
        // Only steady syncs show that a disk is slow.
        let slows = |it: &TimedFault| {
            matches!(it.fault, Fault::SlowLeader { .. } | Fault::SlowDisks { .. })
        };
        if focus == Focus::Failover && self.schedule.faults.iter().any(slows) {
            return;
        }
        let stream = &mut self.stream("bursts");
        self.lower_limits();
        let cluster = &mut self.cluster;
        // Some plans test heartbeats that are more frequent than their answers.
        if cluster.heartbeat_ms * 1_000 > 2 * cluster.link_us.min() {
            cluster.heartbeat_ms = cluster
                .heartbeat_ms
                .max(cluster.election_ms / HEARTBEATS_MAX);
        }
        let clients = self.workload.clients + 2 * self.workload.contenders;
        let turns = clients * self.moments_ms().len() as u64;
        // Few long bursts fill queues, and many short ones meet more faults.
        let mean = stream.pick(&[1, 2, 4, 8]).max(BURST_OPERATIONS / turns);
        self.workload.bursts = Some(Bursts {
            fault_percent: (100 * BURST_OPERATIONS).div_ceil(turns * mean).min(100),
            operations: 2 * mean - 1,
            rest_ms: 2 * clients * (self.schedule.run_ms + self.schedule.calm_ms)
                / OTHER_OPERATIONS,
        });
    }

    /// Lowers what counts entries, so that a run with fewer of them still reaches it.
    fn lower_limits(&mut self) {
        let lower =
            |limit: &mut u64, least: u64| *limit = (*limit / FEWER_ENTRIES).max(least).min(*limit);
        let knobs = &mut self.knobs;
        lower(&mut knobs.snapshot_entries, 10);
        lower(&mut knobs.snapshot_keep_entries, 2);
        for timed in &mut self.schedule.faults {
            if let Fault::Compact { keep } = &mut timed.fault {
                lower(keep, 3);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{BURST_OPERATIONS, Focus, Plan};

    fn light_plans() -> Vec<Plan> {
        // Plans with lasting faults set their own pace.
        let plans = (0..).map(|seed| Plan::generate(seed, Focus::Everything));
        let plans = plans.filter(|it| it.lasting.is_none()).take(300);
        plans.filter(|it| it.workload.bursts.is_some()).collect()
    }

    #[test]
    fn nine_in_ten_plans_are_light_and_keep_the_budget_on_average() {
        let plans = light_plans();
        assert!((255..285).contains(&plans.len()), "{}", plans.len());
        let spent = plans.iter().map(|plan| {
            let each: u64 = plan.bursts().iter().map(|it| it.operations).sum();
            each * plan.workload.clients
        });
        let mean = spent.sum::<u64>() / plans.len() as u64;
        assert!(
            (BURST_OPERATIONS / 2..BURST_OPERATIONS).contains(&mean),
            "{mean}"
        );
    }

    #[test]
    fn removing_faults_leaves_the_other_bursts_unchanged() {
        for mut plan in light_plans() {
            let mut expected = plan.bursts();
            plan.schedule.faults.retain(|it| it.at_ms % 2 == 0);
            expected.retain(|it| plan.moments_ms().contains(&it.at_ms));
            assert_eq!(plan.bursts(), expected);
        }
    }
}
