//! What a cluster owes its clients, and when. Only safety is judged at other times, because faults can explain any delay.

use serde::{Deserialize, Serialize};

use super::{Fault, LossKind, Plan, Span, Target};

/// Members give up a connection that hangs after 6 s, and a slow clock needs longer for that. In milliseconds.
const RECONNECT_MS: u64 = 8_000;

/// The time for an election may begin late, because members pause before they dial again. In milliseconds.
const REDIAL_MS: u64 = 4_000;

/// How long the clients of a generated plan go on after the bound, in milliseconds.
const JUDGED_MS: u64 = 10_000;

/// A duty of some members in a period of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expectation {
    /// The duty.
    pub that: Duty,
    /// The beginning of the period, in milliseconds since the start of the run.
    pub at_ms: u64,
    /// The duty applies from this many milliseconds after the beginning.
    #[serde(default)]
    pub within_ms: u64,
    /// The end of the period, in milliseconds since the start of the run.
    pub until_ms: u64,
    /// The voters that owe nothing. Roles are those at the beginning.
    #[serde(default)]
    pub except: Vec<Target>,
}

/// What members can owe.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Duty {
    /// The members are a healthy core. They owe the next four duties, never fall silent, and log no needless warning.
    Healthy,
    /// Each request, keep-alive and watch event succeeds within the [pace](super::Pace) of the plan.
    Service,
    /// The health pages pass.
    Ready,
    /// The leader stays, unless its successor has a higher priority.
    NoElection,
    /// Leases end on time.
    Expiry,
    /// The client learns the outcome of each request that it sends in the period, unless its member loses its power.
    Answers,
    /// Each keep-alive succeeds before its lease would end.
    Renewals,
    /// Requests may fail, but not for as long as [`Lasting::serve_ms`](super::Lasting::serve_ms).
    NoGap,
}

impl Duty {
    /// Whether members with this duty also have the `other` one.
    pub fn includes(self, other: Self) -> bool {
        use Duty::{Expiry, Healthy, NoElection, Ready, Service};
        self == other || self == Healthy && [Service, Ready, NoElection, Expiry].contains(&other)
    }

    /// All voters have this duty in this time of the run.
    pub(crate) fn during(self, Span(at_ms, until_ms): Span) -> Expectation {
        Expectation {
            that: self,
            at_ms,
            within_ms: 0,
            until_ms,
            except: Vec::new(),
        }
    }
}

impl Expectation {
    pub(crate) fn within(self, within_ms: u64) -> Self {
        Self { within_ms, ..self }
    }

    pub(crate) fn except(self, members: impl IntoIterator<Item = Target>) -> Self {
        let except = members.into_iter().collect();
        Self { except, ..self }
    }
}

impl Plan {
    /// The time in which the core must be healthy after the last fault, in milliseconds.
    pub fn recovery_ms(&self) -> u64 {
        let (pace, mut lost) = (self.pace(), self.schedule.lost.iter());
        // A broken leader whose heartbeats still arrive has to notice the fault itself.
        let unnoticed_ms =
            match lost.any(|it| ![LossKind::Down, LossKind::CutOff].contains(&it.how)) {
                true => pace.stall_ms(),
                false => REDIAL_MS,
            };
        RECONNECT_MS.max(unnoticed_ms + pace.return_ms) + pace.start_ms
    }

    /// Whether the monitors run from the start. Otherwise they run only after the faults. Without them, a scenario would accept an
    /// outage if its clients give up early.
    pub fn is_always_monitored(&self) -> bool {
        let needs_them = |it: &Expectation| {
            [Duty::Service, Duty::Ready]
                .iter()
                .any(|duty| it.that.includes(*duty))
        };
        self.lasting.is_some() || self.schedule.expect.iter().any(needs_them)
    }

    /// Lets the clients go on after the last fault, in a period with a healthy core.
    pub(super) fn add_calm(&mut self) {
        self.schedule.calm_ms = self.recovery_ms() + JUDGED_MS;
    }

    pub(super) fn expect(&mut self, expectation: Expectation) {
        self.schedule.expect.push(expectation);
    }

    /// Adds a fault that takes the leader away. The others must have this duty again as soon as they can have replaced it.
    pub(super) fn lose_leader(&mut self, duty: Duty, fault: Fault, at_ms: u64) {
        let others = duty.during(Span(at_ms, at_ms + fault.lasts_ms()));
        self.expect(
            others
                .except([Target::Leader])
                .within(self.pace().return_ms),
        );
        self.schedule.faults.push(fault.at(at_ms));
    }

    pub(super) fn wrong_expectation(&self, it: &Expectation) -> Option<&'static str> {
        let nodes = 1..=self.cluster.nodes();
        let is_unknown = |it: &Target| matches!(it, Target::Member(it) if !nodes.contains(it));
        if it.at_ms.saturating_add(it.within_ms) >= it.until_ms {
            Some("needs an until_ms above at_ms + within_ms")
        } else if it.until_ms > self.schedule.run_ms {
            Some("lasts longer than the clients work; lower its until_ms, or raise schedule.run_ms")
        } else if it.that == Duty::NoGap && self.lasting.is_none() {
            Some(
                "needs [lasting]; copy that section from `cargo sim plan --seed 1 --focus lasting`",
            )
        } else if it.that == Duty::Renewals && self.pace().renewal_ms == 0 {
            Some("needs lasting.bulk.writers above 1")
        } else if self.has_procedures() {
            Some("cannot be combined with `operate`")
        } else if it.except.iter().any(is_unknown) {
            Some("names a member that the cluster does not have")
        } else {
            None
        }
    }
}
