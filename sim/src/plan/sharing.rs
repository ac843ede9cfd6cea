//! Clusters that are shared or spread out: floods of writes, quotas, priorities and serving learners.

use serde::{Deserialize, Serialize};

use super::{Fault, MemberStep, Plan, Span, Stream, Target, generate::WARM_UP_MS};

/// Prefixes of the clients' keys. Each but the last is a prefix of the next one.
const PREFIXES: [&str; 4] = ["k", "k000", "k0000", "k001"];

/// Flags, limits and clients that only some plans have.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Sharing {
    /// `--leader-priority` of the first members. The others have 1.
    pub priorities: Vec<u32>,
    /// Whether spare members run with `--serve-as-learner`.
    pub serving_learners: bool,
    /// Maximum number of small writes that the clients of a member have in the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub window_writes: Option<u64>,
    /// Pause in milliseconds between the floods of another client. A flood is many writes at once, to one
    /// member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flood_gap_ms: Option<Span>,
}

impl Sharing {
    /// Whether the plan has none of this.
    pub fn is_unused(&self) -> bool {
        *self == Self::default()
    }

    /// The priority of a member.
    pub fn priority(&self, member: u64) -> u32 {
        let priority = self.priorities.get(member as usize - 1);
        priority.copied().unwrap_or(1)
    }
}

impl Plan {
    pub(super) fn add_sharing(&mut self) {
        let stream = &mut self.stream("sharing");
        let (workload, knobs) = (&mut self.workload, &mut self.knobs);
        (workload.clients, workload.think_us) = (4, Span(30_000, 150_000));
        (workload.large, workload.greedy_gap_ms) = (None, None);
        workload.weights.put = workload.weights.put.max(8);
        workload.switch_percent = workload.switch_percent.max(5);
        // No follower lags for long without a fault, which would delay its clients.
        knobs.log_batch_bytes = knobs.log_batch_bytes.max(1 << 16);
        knobs.log_queue_bytes = knobs.log_queue_bytes.max(1 << 16);
        knobs.append_entries = knobs.append_entries.max(32);
        knobs.retention_ms = Some(stream.between(2_000, 5_000));
        self.sharing.window_writes = Some(stream.between(1, 4));
        self.sharing.flood_gap_ms = Some(Span(2_000, 6_000));
        self.add_priorities_and_quotas(stream);
        match self.cluster.spares {
            0 => self.add_auth(false),
            _ => self.add_far_learner(stream),
        }
    }

    /// Adds priorities and quotas to a quarter of the plans.
    pub(super) fn add_some_sharing(&mut self) {
        let stream = &mut self.stream("sharing");
        if stream.chance(25) {
            self.add_priorities_and_quotas(stream);
        }
    }

    fn add_priorities_and_quotas(&mut self, stream: &mut Stream) {
        let priorities = (0..self.cluster.nodes()).map(|_| stream.pick(&[0, 1, 1, 2, 3]));
        self.sharing.priorities = priorities.collect();
        self.scatter(stream, 1_500, 0, |stream| Fault::SetQuota {
            prefix: stream.pick(&PREFIXES).to_owned(),
            bytes: stream
                .chance(80)
                .then(|| stream.magnitude(2 << 10, 32 << 10)),
        });
    }

    fn add_far_learner(&mut self, stream: &mut Stream) {
        self.sharing.serving_learners = true;
        let (target, run_ms) = (Target::Member(self.cluster.nodes()), self.schedule.run_ms);
        let change = MemberStep::AddLearner;
        // An attempt may meet a fault.
        for at_ms in [WARM_UP_MS, run_ms / 2, run_ms] {
            let added = Fault::ChangeMember { target, change };
            self.schedule.faults.push(added.at(at_ms));
        }
        let far = Fault::SlowLink {
            target,
            delay_ms: stream.magnitude(20, 300),
            for_ms: run_ms / 2,
        };
        self.schedule.faults.push(far.at(run_ms / 2));
    }
}
