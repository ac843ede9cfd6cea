//! An operator who grows, restores and repairs a cluster, and makes the usual mistakes.

use std::ops::Not;

use serde::{Deserialize, Serialize};

use super::{Fault, Plan, Span, Stream, Takeover, Target, generate::WARM_UP_MS, mix};

/// Number of machines in these plans.
pub(super) const MACHINES: u64 = 6;

/// A connection counts as stable for changes of the members after this time, in milliseconds.
pub(super) const STABLE_MS: u64 = 5_500;

/// Share of the plans in which one episode is a takeover of etcd, in percent.
const TAKEOVER_PERCENT: u64 = 35;

/// A procedure of the operator. Procedures run one after the other, and apply to the newest cluster.
/// One that would destroy a correct cluster, such as the loss of the second of three voters, is
/// skipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Step {
    /// A machine with an empty directory is started with `--join`, again and again until it is added.
    Join {
        /// The machine.
        member: u64,
        /// Whether it replaces a member that does not run, if there is one.
        replaces: bool,
        /// How long other members cannot reach its peer port, in milliseconds.
        closed_ms: u64,
    },
    /// A learner is added, but never started.
    AddAbsentLearner {
        /// Its machine.
        member: u64,
    },
    /// The machine of a voter fails for good.
    Lose {
        /// The member.
        target: Target,
    },
    /// A member is removed, with the checks of `--strict-reconfig-check`.
    Remove {
        /// The member.
        target: Target,
    },
    /// A member loses its directory, and starts again with the same flags.
    Wipe {
        /// The member.
        target: Target,
        /// When the operator stops it, in milliseconds. Never if this is missing.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        for_ms: Option<u64>,
    },
    /// The first machines become a new cluster with the data of the present one.
    Restore {
        /// Whether the data comes from the newest backup. Otherwise, it comes from a snapshot.
        from_backup: bool,
        /// Whether the revision is raised by a fixed number, as with `--bump-revision`.
        bumps: bool,
        /// Whether the first leader raises the revision, as without that flag. Then `bumps` has no effect.
        #[serde(default, skip_serializing_if = "Not::not")]
        by_default: bool,
        /// Whether the data of the last restore is used again, if there was one.
        #[serde(default, skip_serializing_if = "Not::not")]
        again: bool,
        /// What happens to each of its founders, beginning with `n1`.
        founders: Vec<Founder>,
        /// Whether the other members of the old cluster keep running.
        leaves_others: bool,
    },
    /// All members are stopped, and one is started with `--force-new-cluster`.
    Force {
        /// The member.
        target: Target,
        /// Whether the others are then started with their old directories.
        others_return: bool,
        /// How long the other founders first run with empty directories while this member is down, in milliseconds.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        others_empty_ms: Option<u64>,
    },
    /// Quorate takes over a cluster of etcd.
    TakeOver(Takeover),
}

/// What happens to a founder of a restored cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Founder {
    /// It is restored and started.
    Restored,
    /// It is restored from an earlier snapshot.
    Earlier,
    /// It starts with an empty directory.
    Empty,
    /// It never starts.
    Absent,
    /// It keeps running as a member of the old cluster.
    Old,
}

impl Step {
    /// Returns the name of the kind in summaries, the duration in milliseconds, and the affected
    /// members.
    pub(super) fn properties(&self) -> (&'static str, u64, Vec<Target>) {
        match *self {
            Self::Join {
                member, closed_ms, ..
            } => ("join", closed_ms, vec![Target::Member(member)]),
            Self::AddAbsentLearner { member } => {
                ("add-absent-learner", 0, vec![Target::Member(member)])
            }
            Self::Lose { target } => ("lose", 0, vec![target]),
            Self::Remove { target } => ("remove", 0, vec![target]),
            Self::Wipe { target, for_ms } => ("wipe", for_ms.unwrap_or(0), vec![target]),
            Self::Restore { ref founders, .. } => {
                let last = Target::Member(founders.len() as u64);
                ("restore-cluster", 0, vec![last])
            }
            Self::Force {
                target,
                others_empty_ms,
                ..
            } => (
                "force-new-cluster",
                others_empty_ms.unwrap_or(0),
                vec![target],
            ),
            Self::TakeOver(ref takeover) => {
                let last = Target::Member(takeover.machines());
                ("take-over", takeover.lasts_ms(), vec![last])
            }
        }
    }

    /// Returns what is wrong with the step.
    pub(super) fn problem(&self) -> Option<&'static str> {
        let founders = match self {
            Self::Restore { founders, .. } => founders,
            Self::TakeOver(takeover) => return takeover.problem(),
            _ => return None,
        };
        let restored = founders.iter().filter(|it| **it == Founder::Restored);
        if restored.count() <= founders.len() / 2 {
            Some("restores no majority of the founders")
        } else if founders.contains(&Founder::Empty) && founders.contains(&Founder::Old) {
            Some("has an empty founder, which could rightly join the old cluster")
        } else {
            None
        }
    }
}

impl Plan {
    /// Whether the operator carries out procedures, so that there may be several lineages.
    pub fn has_procedures(&self) -> bool {
        self.steps().next().is_some()
    }

    pub(super) fn steps(&self) -> impl Iterator<Item = &Step> {
        let faults = self.schedule.faults.iter();
        faults.filter_map(|timed| match &timed.fault {
            Fault::Operate { step } => Some(step),
            _ => None,
        })
    }

    /// Adds some episodes in the life of a cluster, among the usual faults.
    pub(super) fn add_lifecycle(&mut self) {
        let mut operator = Operator {
            stream: self.stream("lifecycle"),
            defaults: self.stream("defaults"),
            election_ms: self.cluster.election_ms,
            at_ms: WARM_UP_MS + self.cluster.election_ms,
            founders: self.cluster.members,
            voters: self.cluster.members,
            next: self.cluster.members + 1,
            steps: Vec::new(),
        };
        let episodes = operator.stream.between(1, 3);
        let mut of_takeover = self.stream("takeover");
        let replaced = of_takeover
            .chance(TAKEOVER_PERCENT)
            .then(|| of_takeover.between(1, episodes));
        for episode in 1..=episodes {
            match replaced == Some(episode) {
                true => operator.take_over(&mut of_takeover),
                false => operator.episode(),
            }
        }
        let (stream, end_ms) = (&mut operator.stream, operator.at_ms);
        self.add_mix();
        self.schedule.run_ms = end_ms + stream.between(1_000, 4_000);
        let run_ms = self.schedule.run_ms;
        let percent = stream.pick(&[0, 20, 50, 100]);
        self.schedule.faults.retain(|timed| {
            stream.chance(percent) && timed.fault.suits_procedures() && timed.over_ms() <= run_ms
        });
        if stream.chance(30) {
            self.add_backup_store();
        }
        self.add_auth_for_lifecycle();
        // These clients concern single members, and would take most of the time.
        (self.workload.large, self.workload.greedy_gap_ms) = (None, None);
        self.workload.think_us = Span(self.workload.think_us.min().max(20_000), 200_000);
        let steps = operator.steps.into_iter();
        let steps = steps.map(|(at_ms, fault)| fault.at(at_ms));
        self.schedule.faults.extend(steps);
    }
}

/// Generates the steps, and tracks their effects if all of them succeed.
struct Operator {
    stream: Stream,
    /// Decides where the operator relies on the safety of the defaults.
    defaults: Stream,
    election_ms: u64,
    /// Time of the next step.
    at_ms: u64,
    /// Number of founders of the newest cluster, and of its voters.
    founders: u64,
    voters: u64,
    /// The next machine that is not in use.
    next: u64,
    steps: Vec<(u64, Fault)>,
}

impl Operator {
    fn episode(&mut self) {
        match self.stream.weighted(&[3, 3, 7, 2, 2]) {
            0 => self.add_member(),
            1 => self.wipe(),
            2 => self.restore(),
            3 => self.force(),
            _ => self.remove_while_copying(),
        }
        self.wait(500, 3_000);
    }

    fn wait(&mut self, min_ms: u64, max_ms: u64) {
        self.at_ms += self.stream.between(min_ms, max_ms);
    }

    fn push(&mut self, step: Step) {
        let fault = Fault::Operate { step };
        let lasts_ms = fault.lasts_ms();
        self.steps.push((self.at_ms, fault));
        self.at_ms += lasts_ms;
    }

    fn target(&mut self) -> Target {
        self.target_among(self.voters)
    }

    fn target_among(&mut self, members: u64) -> Target {
        mix::target(&mut self.stream, members.clamp(1, MACHINES))
    }

    fn machine(&mut self) -> Option<u64> {
        self.next += 1;
        (self.next - 1 <= MACHINES).then_some(self.next - 1)
    }

    fn join(&mut self, replaces: bool, closed_ms: u64) -> Option<u64> {
        let member = self.machine()?;
        self.push(Step::Join {
            member,
            replaces,
            closed_ms,
        });
        self.voters += u64::from(!replaces);
        Some(member)
    }

    /// Adds members until there are three.
    fn grow(&mut self) {
        while self.voters < 3 && self.join(false, 0).is_some() {
            // The third member is added only when the connection to the second one is stable.
            let pause_ms = if self.voters == 2 { STABLE_MS } else { 1_000 };
            self.wait(pause_ms, pause_ms + 1_000);
        }
    }

    fn add_member(&mut self) {
        if self.stream.chance(35)
            && let Some(member) = self.machine()
        {
            self.push(Step::AddAbsentLearner { member });
            self.wait(100, 1_000);
        }
        let closed_ms = self.stream.pick(&[0, 1_000, 7_000, 9_000]);
        self.join(false, closed_ms);
    }

    fn wipe(&mut self) {
        if self.stream.chance(85) {
            self.grow();
        }
        let target = match self.stream.chance(60) {
            true => Target::Member(1),
            false => self.target(),
        };
        if self.stream.chance(30) {
            // The others are out of reach when the founder comes back.
            let down_ms = self.stream.between(200, 2_000);
            let split = Fault::Split {
                group: vec![1],
                for_ms: down_ms,
            };
            self.steps.push((self.at_ms + 50, split));
            self.push(Step::Wipe {
                target,
                for_ms: None,
            });
            self.at_ms += down_ms;
        } else if self.stream.chance(50) {
            self.push(Step::Wipe {
                target,
                for_ms: None,
            });
        } else {
            let for_ms = Some(self.stream.between(500, 4_000));
            self.push(Step::Wipe { target, for_ms });
            self.join(true, 0);
        }
    }

    fn restore(&mut self) {
        if self.stream.chance(30) {
            self.grow();
        }
        // There should be something to restore.
        self.wait(1_000, 6_000);
        let count = self
            .stream
            .pick(&[self.founders, self.founders, 1, 3, 3, 5]);
        let mut founders = vec![Founder::Restored; count as usize];
        let mistakes = [
            Founder::Earlier,
            Founder::Empty,
            Founder::Absent,
            Founder::Old,
        ];
        let mistake = self.stream.pick(&mistakes);
        let minority = if self.stream.chance(80) {
            (count - 1) / 2
        } else {
            0
        };
        for _ in 0..minority {
            founders[self.stream.between(0, count - 1) as usize] = mistake;
        }
        let (from_backup, bumps) = (self.stream.chance(50), self.stream.chance(35));
        let (leaves_others, by_default) = (self.stream.chance(50), self.defaults.chance(50));
        let step = |again| Step::Restore {
            from_backup,
            bumps,
            by_default,
            again,
            founders: founders.clone(),
            leaves_others,
        };
        self.push(step(false));
        if by_default && self.defaults.chance(40) {
            self.at_ms += self.defaults.between(2_000, 5_000);
            self.push(step(true));
        }
        (self.founders, self.voters, self.next) = (count, count, count + 1);
        if minority > 0 && mistake != Founder::Empty && self.stream.chance(60) {
            self.wait(2_000, 6_000);
            self.join(true, 0);
        }
    }

    fn take_over(&mut self, stream: &mut Stream) {
        let takeover = Takeover::generate(stream);
        self.wait(500, 3_000);
        let crashes = takeover.crashes(stream).into_iter();
        self.steps.extend(crashes.map(|crash| (self.at_ms, crash)));
        (self.founders, self.voters) = (takeover.voters, takeover.voters);
        self.next = takeover.machines() + 1;
        self.push(Step::TakeOver(takeover));
        self.wait(500, 3_000);
    }

    fn force(&mut self) {
        if self.stream.chance(50) {
            self.grow();
        }
        let step = Step::Force {
            target: self.target(),
            others_return: self.stream.chance(60),
            others_empty_ms: self.defaults.chance(50).then_some(4 * self.election_ms),
        };
        self.push(step);
        self.voters = 1;
        if self.stream.chance(50) {
            self.wait(1_000, 3_000);
            self.join(false, 0);
        }
    }

    /// A new member takes long to copy the data. Meanwhile a voter fails, and the operator removes
    /// another one.
    fn remove_while_copying(&mut self) {
        self.grow();
        self.at_ms = self.at_ms.max(STABLE_MS);
        let Some(member) = self.join(false, 0) else {
            return;
        };
        // The member answers in time, but is behind as long as clients write.
        let for_ms = 3 * STABLE_MS + 2 * self.election_ms;
        let slow = Fault::SlowLink {
            target: Target::Member(member),
            delay_ms: self.stream.between(150, 250),
            for_ms,
        };
        let over_ms = self.at_ms + for_ms;
        self.steps.push((self.at_ms, slow));
        self.wait(STABLE_MS, STABLE_MS + 3_000);
        let target = self.target_among(self.voters - 1);
        self.push(Step::Lose { target });
        self.wait(0, 1_000);
        let target = self.target_among(self.voters - 1);
        self.push(Step::Remove { target });
        self.at_ms = over_ms;
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::plan::{Fault, Focus, Plan};

    #[test]
    fn plans_cover_every_procedure_with_and_without_users() {
        let mut counts: BTreeMap<(&str, bool), usize> = BTreeMap::new();
        for plan in (0..300).map(|seed| Plan::generate(seed, Focus::Lifecycle)) {
            assert_eq!(plan.to_string().parse().as_ref(), Ok(&plan));
            let faults = plan.schedule.faults.iter().map(|timed| &timed.fault);
            for fault in faults.filter(|fault| matches!(fault, Fault::Operate { .. })) {
                *counts
                    .entry((fault.kind(), plan.auth.is_some()))
                    .or_default() += 1;
            }
        }
        assert_eq!(counts.len(), 2 * 8, "{counts:?}");
        assert!(counts.values().all(|count| *count >= 10), "{counts:?}");
    }

    #[test]
    fn some_default_plans_have_procedures() {
        let plans = (0..300).map(|seed| Plan::generate(seed, Focus::Everything));
        let count = plans.filter(Plan::has_procedures).count();
        assert!((15..50).contains(&count), "{count}");
    }
}
