//! Checks that leadership settles on a member with the highest priority, within the time to recover.
//!
//! That it then stays there, and that equal priorities do not move it, follows from
//! [`elections`](super::elections).

use std::collections::BTreeMap;

use super::{Finding, seconds};
use crate::history::{History, Told, What};

/// A member that got its vote later than this before the end of the run may still be in its probation.
const NEW_VOTER_NS: u64 = 15_000_000_000;

/// Returns the priority of each member that has started, if the plan has priorities.
pub(super) fn of(history: &History) -> BTreeMap<u64, u64> {
    let told = history
        .reports()
        .filter_map(|(_, _, member, told)| match told {
            Told::Prefers(priority) => Some((member, *priority)),
            _ => None,
        });
    told.collect()
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let (priorities, mut core) = (of(history), history.core());
    let until_ns = history.end_ns().saturating_sub(NEW_VOTER_NS);
    let voters = history
        .records()
        .iter()
        .rev()
        .find_map(|it| match &it.what {
            What::Members { voters, .. } if it.at_ns <= until_ns => Some(voters),
            _ => None,
        });
    core.retain(|member| voters.is_none_or(|it| it.contains(member)));
    let ranked = core
        .iter()
        .filter_map(|it| Some((*priorities.get(it)?, *it)));
    let records = history.records().iter().enumerate();
    let leaders = records.filter_map(|(record, entry)| match entry.what {
        What::Leader { member, term } => Some((term, member, entry.at_ns, record)),
        _ => None,
    });
    let (Some(quiet), Some((highest, preferred)), Some((_, leader, since_ns, record))) =
        (history.quiet(), ranked.max(), leaders.max())
    else {
        return Ok(());
    };
    let due_ns = quiet.since_ns + quiet.bound_ns;
    let priority = priorities.get(&leader).copied().unwrap_or(1);
    if priority < highest && history.panic().is_none() {
        let text = format!(
            "n{leader} still leads with priority {priority}, although n{preferred} has {highest}"
        );
        return Finding::err(text, [record]);
    }
    if since_ns > due_ns {
        let text = format!(
            "leadership has not settled: n{leader} took over {} after the last fault",
            seconds(since_ns - quiet.since_ns)
        );
        return Finding::err(text, [record]);
    }
    Ok(())
}
