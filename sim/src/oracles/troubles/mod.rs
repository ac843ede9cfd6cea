//! What the plan has done to the cluster. Each [`Trouble`] has a cause, a time, and the members that it affects.
//! Oracles excuse a slow, silent or complaining member only with one of these.
//!
//! The trouble of a follower excuses no other member. That of the leader or of a majority
//! [affects all of them](terms).

mod causes;
mod faults;
mod terms;

use std::ops::RangeInclusive;

pub(super) use self::{causes::Cause, terms::Leader};
use crate::history::{History, What};

/// Starts and elections end when the members succeed, but at the latest after this time without a fault.
const RECOVERY_NS: u64 = 15_000_000_000;

/// Times in nanoseconds.
pub(super) type Period = RangeInclusive<u64>;

/// Whom a trouble affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scope {
    Member(u64),
    /// The link between two members, in any direction.
    Link(u64, u64),
    All,
}

impl Scope {
    /// Whether it includes this member or one of its links.
    pub(super) fn touches(self, member: u64) -> bool {
        match self {
            Self::Member(own) => own == member,
            Self::Link(one, other) => one == member || other == member,
            Self::All => true,
        }
    }

    /// Whether it includes one of these members or the link between them.
    pub(super) fn separates(self, one: u64, other: u64) -> bool {
        match self {
            Self::Link(..) => self.touches(one) && self.touches(other),
            _ => self.touches(one) || self.touches(other),
        }
    }
}

/// A fault of the plan, or its effect on the whole cluster.
#[derive(Clone, Copy, Debug)]
pub(super) struct Trouble {
    pub(super) cause: Cause,
    pub(super) scope: Scope,
    pub(super) from_ns: u64,
    /// Includes the [echo](Cause::echo_ns).
    pub(super) to_ns: u64,
}

/// All troubles of a lineage.
pub(super) struct Troubles {
    faults: Vec<Trouble>,
    /// What follows from these for all members.
    effects: Vec<Trouble>,
    /// The first leader whose end no trouble explains, and its successor.
    pub(super) unexplained_election: Option<[Leader; 2]>,
}

impl Troubles {
    pub(super) fn of(history: &History) -> Self {
        let mut troubles = Self {
            faults: faults::troubles(history),
            effects: Vec::new(),
            unexplained_election: None,
        };
        troubles.add_terms(history);
        // Beside a member that is missing for good, others may wait for good.
        if history.quiet().is_some() && history.core() == history.members() {
            let (deadlines_ns, all) = (
                deadlines_ns(history),
                troubles.faults.iter_mut().chain(&mut troubles.effects),
            );
            for trouble in all.filter(|it| it.cause.ends_process() || it.cause == Cause::Election) {
                let next_ns = deadlines_ns.iter().find(|it| **it > trouble.from_ns);
                let own_ns = trouble.from_ns.saturating_add(RECOVERY_NS);
                trouble.to_ns = trouble
                    .to_ns
                    .min(next_ns.map_or(own_ns, |it| own_ns.max(*it)));
            }
        }
        troubles
    }

    /// The faults at any time of this period.
    pub(super) fn faults(&self, period: Period) -> impl Iterator<Item = &Trouble> {
        self.faults.iter().filter(move |it| it.overlaps(&period))
    }

    fn during(&self, period: Period) -> impl Iterator<Item = &Trouble> {
        let all = self.faults.iter().chain(&self.effects);
        all.filter(move |it| it.overlaps(&period))
    }

    /// Why the leader may be replaced.
    pub(super) fn deposing(&self, period: Period) -> Option<Cause> {
        self.find(period, |it| it.scope == Scope::All && it.cause.can_depose())
    }

    /// Why entries may be committed late.
    pub(super) fn slowing_all(&self, period: Period) -> Option<Cause> {
        self.find(period, |it| it.scope == Scope::All && it.cause.can_slow())
    }

    /// Why this member may answer late, lag, or lose touch with its leader.
    pub(super) fn slowing(&self, member: u64, period: Period) -> Option<Cause> {
        self.find(period, |it| it.slows(member))
    }

    /// The first time at which nothing has slowed this member for `calm_ns`, counted from `from_ns` or later.
    pub(super) fn after_calm_ns(&self, member: u64, mut from_ns: u64, calm_ns: u64) -> u64 {
        loop {
            let to_ns = from_ns.saturating_add(calm_ns);
            let own = self.during(from_ns..=to_ns).filter(|it| it.slows(member));
            match own.map(|it| it.to_ns).max() {
                Some(over_ns) if over_ns > from_ns => from_ns = over_ns,
                _ => return to_ns,
            }
        }
    }

    fn find(&self, period: Period, fits: impl Fn(&Trouble) -> bool) -> Option<Cause> {
        Some(self.during(period).find(|it| fits(it))?.cause)
    }
}

/// The ends of all periods of [`RECOVERY_NS`] that follow a fault, and have none.
fn deadlines_ns(history: &History) -> Vec<u64> {
    let (mut deadlines_ns, mut next_ns) = (Vec::new(), RECOVERY_NS);
    for (record, entry) in history.records().iter().enumerate() {
        let end_ns = match &entry.what {
            What::Fault(incident) if !incident.is_cause() => continue,
            What::Fault(incident) if incident.lasts() => {
                faults::end_ns(history.records(), incident, record)
            }
            What::Fault(_) => Some(entry.at_ns),
            _ => continue,
        };
        deadlines_ns.extend((entry.at_ns > next_ns).then_some(next_ns));
        next_ns = next_ns.max(end_ns.map_or(u64::MAX, |it| it + RECOVERY_NS));
    }
    deadlines_ns.push(next_ns);
    deadlines_ns
}

impl Trouble {
    fn overlaps(&self, period: &Period) -> bool {
        self.from_ns <= *period.end() && *period.start() <= self.to_ns
    }

    fn slows(&self, member: u64) -> bool {
        self.scope.touches(member) && self.cause.can_slow()
    }
}
