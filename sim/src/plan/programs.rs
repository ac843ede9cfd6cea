//! Plans in which further nodes run programs, and suffer faults of their own.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{Fault, Plan, Span, Stream, Target, TimedFault, mix};

/// Maximum number of nodes.
const NODES_MAX: usize = 64;

/// The longest fault of a node, in milliseconds, in a run of the usual duration. In a longer run, a seed
/// can stretch faults and the gaps between them, so that they outlast longer leases.
const NODE_FAULT_MS_MAX: u64 = 15_000;
const USUAL_RUN_MS: u64 = 20_000;

/// Time in which a cluster recovers from a kill after the member has started again, in milliseconds.
const RECOVERY_MS: u64 = 3_000;

/// The programs of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Programs {
    /// Where their code is.
    pub suite: Suite,
    /// The names of their nodes.
    pub nodes: Vec<String>,
}

/// Programs that belong together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Suite {
    /// Instances register themselves, and a resolver asks the members for them.
    Discovery,
    /// Programs use the locks, elections and caches of the client library.
    Recipes,
    /// The programs of a [`Simulation`](crate::Simulation). Only its test can run the plan.
    User,
}

/// What happens to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
#[non_exhaustive]
pub enum NodeFault {
    /// Its program is killed, and starts again when the fault is over.
    Crash,
    /// Its program makes no progress, as during a long garbage collection.
    Pause,
    /// It reaches no member.
    Isolate,
    /// Its requests arrive, but no responses do. Then its connections break.
    LoseResponses,
    /// Like `LoseResponses`, but it begins when the cluster next commits a write. If that is one of this node,
    /// its program does not learn the outcome.
    LoseAcknowledgement,
    /// Its clock deviates by this many parts per million. Positive values are faster.
    ClockRate(i64),
    /// Its wall clock is ahead by this many milliseconds.
    ClockJump(i64),
}

impl NodeFault {
    pub(super) fn kind(self) -> &'static str {
        match self {
            Self::Crash => "node-crash",
            Self::Pause => "node-pause",
            Self::Isolate => "node-isolate",
            Self::LoseResponses => "node-lose-responses",
            Self::LoseAcknowledgement => "node-lose-acknowledgement",
            Self::ClockRate(_) => "node-clock-rate",
            Self::ClockJump(_) => "node-clock-jump",
        }
    }
}

impl Plan {
    /// The names of the nodes that run programs.
    pub fn nodes(&self) -> &[String] {
        self.programs.as_ref().map_or(&[], |it| &it.nodes)
    }

    /// Whether the members answer DNS queries.
    pub fn has_dns(&self) -> bool {
        self.programs
            .as_ref()
            .is_some_and(|it| it.suite == Suite::Discovery)
    }

    /// Whether they also serve Consul's API.
    pub fn has_consul(&self) -> bool {
        self.has_dns() && self.nodes().iter().any(|it| it == "reader")
    }

    /// Whether nothing happens except that members are killed, one at a time, while a majority runs.
    pub fn has_only_single_kills(&self) -> bool {
        let faults = &self.schedule.faults;
        self.cluster.members >= 3
            && faults
                .iter()
                .all(|it| matches!(it.fault, Fault::Kill { .. }))
            && faults.is_sorted_by(|one, next| one.over_ms() + RECOVERY_MS <= next.at_ms)
    }

    pub(super) fn wrong_programs(&self) -> Option<&'static str> {
        let nodes = &self.programs.as_ref()?.nodes;
        let is_word = |name: &&String| {
            !name.is_empty()
                && name
                    .chars()
                    .all(|it| it.is_alphanumeric() || "-_.".contains(it))
        };
        let workload = &self.workload;
        if nodes.is_empty() || nodes.len() > NODES_MAX {
            Some("there must be 1 to 64 nodes")
        } else if nodes.iter().filter(is_word).collect::<BTreeSet<_>>().len() < nodes.len() {
            Some("each node needs its own name, of letters, digits, `-`, `_` and `.`")
        } else if self.auth.is_some()
            || self.cluster.spares > 0
            || self.has_procedures()
            || workload.lease_holders + workload.contenders > 0
        {
            Some(
                "programs cannot be combined with auth, spares, `operate`, lease holders or contenders",
            )
        } else {
            None
        }
    }

    pub(super) fn wrong_node_fault(&self, node: &String, fault: NodeFault) -> Option<&'static str> {
        match fault {
            _ if !self.nodes().contains(node) => Some("names a node that does not exist"),
            NodeFault::ClockRate(ppm) if ppm.unsigned_abs() >= 1_000_000 => {
                Some("has a rate that is not within -999999..999999")
            }
            _ => None,
        }
    }

    pub(super) fn add_discovery(&mut self) {
        self.add_suite(
            Suite::Discovery,
            &[
                "resolver", "steady", "flaky-1", "flaky-2", "newcomer", "reader",
            ],
        );
        let stream = &mut self.stream("discovery");
        if stream.chance(25) {
            self.schedule.faults.clear();
            self.scatter(stream, 2 * RECOVERY_MS, 100, |stream| Fault::Kill {
                target: stream.pick(&[Target::Leader, Target::Follower]),
                down_ms: stream.magnitude(10, 3_000),
                checked: false,
            });
        } else if stream.chance(40) {
            self.add_missed_compaction(stream);
        } else if stream.chance(40) {
            self.add_missed_newcomer();
        }
    }

    /// Cuts a member off before a new service appears, for longer than it may deny that service.
    fn add_missed_newcomer(&mut self) {
        let (at_ms, for_ms) = (2_000, 10_000);
        let fault = Fault::Isolate {
            target: Target::Follower,
            clients: false,
            until_behind: false,
            for_ms,
        };
        let schedule = &mut self.schedule;
        schedule.run_ms = schedule.run_ms.max(at_ms + for_ms);
        schedule.faults.push(TimedFault { at_ms, fault });
    }

    /// Lets a running member get a snapshot whose history is compacted, so that its name server misses events.
    fn add_missed_compaction(&mut self, stream: &mut Stream) {
        let (at_ms, for_ms) = (self.schedule.run_ms / 3, stream.between(3_000, 5_000));
        let isolation = Fault::Isolate {
            target: Target::Follower,
            clients: false,
            until_behind: false,
            for_ms,
        };
        let compaction = Fault::Compact { keep: 0 };
        let faults = [(at_ms, isolation), (at_ms + for_ms / 2, compaction)];
        self.schedule.run_ms = self.schedule.run_ms.max(at_ms + for_ms);
        let schedule = &mut self.schedule.faults;
        schedule.extend(faults.map(|(at_ms, fault)| TimedFault { at_ms, fault }));
        (
            self.knobs.snapshot_entries,
            self.knobs.snapshot_keep_entries,
        ) = (10, 0);
    }

    pub(super) fn add_recipes(&mut self) {
        let nodes = [
            "locker-1",
            "locker-2",
            "locker-3",
            "candidate-1",
            "candidate-2",
            "observer",
            "session",
            "cache",
        ];
        self.add_suite(Suite::Recipes, &nodes);
    }

    fn add_suite(&mut self, suite: Suite, nodes: &[&str]) {
        let nodes = nodes.iter().map(ToString::to_string).collect();
        self.programs = Some(Programs { suite, nodes });
        self.keep_one_client();
        self.add_node_faults();
    }

    /// Leaves only one slow client that reads and writes.
    fn keep_one_client(&mut self) {
        let workload = &mut self.workload;
        (workload.clients, workload.think_us) = (1, Span(10_000, 60_000));
        (
            workload.watchers,
            workload.lease_holders,
            workload.contenders,
        ) = (0, 0, 0);
        // A range could include the keys of the programs.
        workload.weights.delete_range = 0;
        (workload.large, workload.greedy_gap_ms) = (None, None);
    }

    /// Adds faults of the nodes, and compactions that they may miss.
    pub(super) fn add_node_faults(&mut self) {
        let (stream, nodes) = (&mut self.stream("node-faults"), self.nodes().to_vec());
        let weights = [2, 3, 2, 1, 2, 1, 1].map(|usual| usual << stream.between(0, 3));
        let stretch = self
            .stream("stretch")
            .between(1, (self.schedule.run_ms / USUAL_RUN_MS).max(1));
        let gap_ms = stretch * stream.between(500, 3_000);
        self.scatter(stream, gap_ms, 0, |stream| Fault::Node {
            node: stream.pick(&nodes),
            fault: node_fault(stream, &weights),
            for_ms: match stream.chance(50) {
                true => stream.magnitude(10, 2_000),
                false => stretch * stream.between(2_000, NODE_FAULT_MS_MAX),
            },
        });
        if stream.chance(70) {
            let gap_ms = stream.between(1_000, 4_000);
            self.scatter(stream, gap_ms, 0, |stream| Fault::Compact {
                keep: stream.magnitude(1, 10) - 1,
            });
        }
    }
}

fn node_fault(stream: &mut Stream, weights: &[u64; 7]) -> NodeFault {
    match stream.weighted(weights) {
        0 => NodeFault::Crash,
        1 => NodeFault::Pause,
        2 => NodeFault::Isolate,
        3 => NodeFault::LoseResponses,
        4 => NodeFault::LoseAcknowledgement,
        5 => NodeFault::ClockRate(mix::ppm(stream)),
        _ => NodeFault::ClockJump(mix::signed(stream, 3_600_000)),
    }
}
