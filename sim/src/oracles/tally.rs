//! How much an oracle has judged, and how much it has excused.

use std::collections::BTreeMap;

use crate::history::{History, NodeEvent, Outcome, Told, What};

/// Time is counted in steps of this length.
const STEP_MS: u64 = 100;

/// The number of an oracle's subjects in a history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tally {
    /// All of them, also the excused ones.
    pub all: u64,
    /// Those to which a rule was not applied, by reason. A reason has no spaces.
    pub excused: BTreeMap<&'static str, u64>,
}

impl Tally {
    /// The number of subjects to which all rules were applied.
    pub fn judged(&self) -> u64 {
        self.all.saturating_sub(self.excused.values().sum())
    }

    pub(super) fn excuse(&mut self, reason: &'static str, count: u64) {
        if count > 0 {
            *self.excused.entry(reason).or_default() += count;
        }
    }

    /// Counts the part of the [`time`] for which `reason_at` has a reason.
    pub(super) fn excuse_time(
        &mut self,
        history: &History,
        reason_at: impl Fn(u64) -> Option<&'static str>,
    ) {
        for reason in steps_ns(history, None).filter_map(reason_at) {
            self.excuse(reason, STEP_MS);
        }
    }

    /// The same for the [`members_time`]. `reason_at` gets a member and a time.
    pub(super) fn excuse_members_time(
        &mut self,
        history: &History,
        reason_at: impl Fn(u64, u64) -> Option<&'static str>,
    ) {
        for &member in history.members() {
            for reason in
                steps_ns(history, Some(member)).filter_map(|at_ns| reason_at(member, at_ns))
            {
                self.excuse(reason, STEP_MS);
            }
        }
    }
}

/// The time from the first start of any member until the lineage is abandoned or the run ends, in milliseconds.
pub(super) fn time(history: &History) -> u64 {
    steps_ns(history, None).count() as u64 * STEP_MS
}

/// The sum of that time for all members, each from its own first start.
pub(super) fn members_time(history: &History) -> u64 {
    let members = history.members().iter();
    members.flat_map(|it| steps_ns(history, Some(*it))).count() as u64 * STEP_MS
}

fn steps_ns(history: &History, own: Option<u64>) -> impl Iterator<Item = u64> {
    let start = history.records().iter().find(
        |it| matches!(it.what, What::Started { member } if own.is_none_or(|own| own == member)),
    );
    let end_ns = history.abandoned_ns().unwrap_or(history.end_ns());
    (start.map_or(end_ns, |it| it.at_ns)..end_ns).step_by(STEP_MS as usize * 1_000_000)
}

/// The number of records of some kind.
pub(super) fn records(history: &History, is_counted: impl Fn(&What) -> bool) -> u64 {
    history
        .records()
        .iter()
        .filter(|it| is_counted(&it.what))
        .count() as u64
}

/// The number of the members' reports of some kind.
pub(super) fn reports(history: &History, is_counted: impl Fn(&Told) -> bool) -> u64 {
    history.reports().filter(|it| is_counted(it.3)).count() as u64
}

/// The number of operations with a known outcome.
pub(super) fn answers(history: &History) -> u64 {
    records(history, |it| {
        matches!(
            it,
            What::Return {
                outcome: Outcome::Ok(_) | Outcome::Failed(_),
                ..
            }
        )
    })
}

/// The number of the programs' events of some kind.
pub(super) fn node_events(history: &History, is_counted: impl Fn(&NodeEvent) -> bool) -> u64 {
    history.node_events().filter(|it| is_counted(it.2)).count() as u64
}
