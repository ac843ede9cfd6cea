//! The periods in which members owe something, according to the `expects` records of a history.

use super::{History, What};
use crate::plan::Duty;

const MS: u64 = 1_000_000;

/// A time in which some members have a duty.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Period {
    /// These members.
    pub core: Vec<u64>,
    /// Whether the cluster has other machines, too.
    pub has_outsiders: bool,
    /// The end of the bound, in nanoseconds. The duty applies from then on.
    pub from_ns: u64,
    /// The end of the period or of the history, in nanoseconds.
    pub to_ns: u64,
}

impl Period {
    /// Whether the member has the duty during all of this time.
    pub fn covers(&self, member: u64, from_ns: u64, to_ns: u64) -> bool {
        self.core.contains(&member) && self.from_ns <= from_ns && to_ns <= self.to_ns
    }

    /// The length of the period, in nanoseconds.
    pub fn length_ns(&self) -> u64 {
        self.to_ns.saturating_sub(self.from_ns)
    }
}

impl History {
    /// The periods in which members have this duty.
    pub fn periods(&self, duty: Duty) -> Vec<Period> {
        let expectations = self.records().iter().filter_map(|it| match &it.what {
            What::Expects(expected) if expected.that.includes(duty) => Some(expected),
            _ => None,
        });
        let periods = expectations.map(|expected| {
            let (at_ns, count) = (expected.at_ms.saturating_mul(MS), self.members().len());
            let leader = self.latest(at_ns, |it| match it {
                What::Leader { member, .. } => Some(*member),
                _ => None,
            });
            let voters = self.latest(at_ns, |it| match it {
                What::Members { voters, .. } => Some(&voters[..]),
                _ => None,
            });
            let mut core = voters.unwrap_or(self.members()).to_vec();
            for excepted in &expected.except {
                core.retain(|it| *it != excepted.resolve(count.max(1) as u64, leader));
            }
            Period {
                has_outsiders: core.len() < count,
                core,
                from_ns: at_ns.saturating_add(expected.within_ms.saturating_mul(MS)),
                to_ns: self.end_ns().min(expected.until_ms.saturating_mul(MS)),
            }
        });
        periods.collect()
    }

    /// What the last record until `at_ns` says for which `find` has a result.
    pub fn latest<'a, T>(&'a self, at_ns: u64, find: impl Fn(&'a What) -> Option<T>) -> Option<T> {
        let records = self.records();
        let earlier = &records[..records.partition_point(|it| it.at_ns <= at_ns)];
        earlier.iter().rev().find_map(|it| find(&it.what))
    }
}
