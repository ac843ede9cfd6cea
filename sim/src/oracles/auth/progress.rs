//! The applied log index of each member over time.

use std::{collections::BTreeMap, ops::RangeInclusive};

use crate::history::{History, Told, What};

/// The applied log index of each member, according to its own records.
pub(super) struct Progress {
    /// Time and applied index for each member. The index returns to 0 when a process starts.
    members: BTreeMap<u64, Vec<(u64, u64)>>,
    /// The member and the time of each start, and of each snapshot that replaces a state.
    resets: Vec<(u64, u64)>,
}

impl Progress {
    pub(super) fn of_members(history: &History) -> Self {
        let mut members: BTreeMap<u64, Vec<(u64, u64)>> = BTreeMap::new();
        for entry in history.records() {
            let (member, index) = match entry.what {
                What::Applied { member, index, .. } => (member, index),
                What::Started { member } => (member, 0),
                _ => continue,
            };
            members
                .entry(member)
                .or_default()
                .push((entry.at_ns, index));
        }
        let resets = history.records().iter().filter_map(|it| match it.what {
            What::Started { member }
            | What::Told {
                member,
                told: Told::Installs,
            } => Some((member, it.at_ns)),
            _ => None,
        });
        Self {
            members,
            resets: resets.collect(),
        }
    }

    /// Whether `member` starts or installs a snapshot in this time, so that it has not seen earlier logins.
    pub(super) fn forgets(&self, member: u64, during_ns: RangeInclusive<u64>) -> bool {
        (self.resets.iter()).any(|(own, at_ns)| *own == member && during_ns.contains(at_ns))
    }

    /// When the first process of `member` started; 0 if this is not recorded.
    pub(super) fn first_start_ns(&self, member: u64) -> u64 {
        let first = self.members.get(&member).and_then(|steps| steps.first());
        first.filter(|step| step.1 == 0).map_or(0, |step| step.0)
    }

    /// Lower bound of the log index that `member` had applied at any time from `since_ns` to
    /// `until_ns`.
    pub(super) fn of(&self, member: u64, since_ns: u64, until_ns: u64) -> u64 {
        let Some(steps) = self.members.get(&member) else {
            return 0;
        };
        let first = steps.partition_point(|step| step.0 < since_ns).max(1) - 1;
        let during = steps[first..].iter().take_while(|step| step.0 <= until_ns);
        during.map(|step| step.1).min().unwrap_or(0)
    }
}
