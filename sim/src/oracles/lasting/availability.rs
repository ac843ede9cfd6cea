//! Checks each period of the plan's length in which a majority of the voters has working disks and reaches each
//! other: some majority must write, read, renew a lease and deliver an event. So must each sound member with a link to
//! a leader that has led throughout, which shows that it has caught up.
//!
//! A throttled link need not outrun large puts. Periods then begin after the last one, and are longer.

use quorate_core::members::majority;

use super::{are_sound, bounds, is_throttled, leader, polls_of, voters};
use crate::{
    history::{History, Operation, Request},
    oracles::{
        Finding, Tally, seconds,
        troubles::{Period, Troubles},
    },
};

/// Distance between the beginnings of two periods.
const STEP_NS: usize = 1_000_000_000;

/// A put of this size is a large one.
const LARGE_BYTES: usize = 16 << 10;

/// The periods that end before the faults do.
fn all_periods(history: &History, troubles: &Troubles) -> Vec<Period> {
    let Some(bounds) = bounds(history) else {
        return Vec::new();
    };
    let end_ns = history.quiet().map_or(history.end_ns(), |it| it.since_ns);
    let periods = (0..end_ns).step_by(STEP_NS).map(|from_ns| {
        let to_ns = from_ns + bounds.serve_ns;
        from_ns..=to_ns + bounds.catch_up_ns * u64::from(is_throttled(troubles, &(from_ns..=to_ns)))
    });
    periods.filter(|it| *it.end() <= end_ns).collect()
}

pub(in crate::oracles) fn periods(history: &History) -> u64 {
    bounds(history).map_or(0, |_| {
        all_periods(history, &Troubles::of(history)).len() as u64
    })
}

pub(in crate::oracles) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    if bounds(history).is_none() {
        return Ok(());
    }
    let (troubles, operations) = (Troubles::of(history), history.operations());
    let last_large = operations
        .iter()
        .rfind(|it| matches!(it.request, Request::Put(put) if put.value.len() >= LARGE_BYTES));
    for period in all_periods(history, &troubles) {
        let (from_ns, to_ns) = (*period.start(), *period.end());
        let voters = voters(history, from_ns);
        if !has_sound_majority(&troubles, voters, &period) {
            tally.excuse("no-sound-majority", 1);
            continue;
        }
        if is_throttled(&troubles, &period) && last_large.is_some_and(|it| it.invoke_ns > from_ns) {
            tally.excuse("network", 1);
            continue;
        }
        let serves = |member: &&u64| serves(history, &operations, **member, &period);
        let time = format!("from {} to {}", seconds(from_ns), seconds(to_ns));
        if voters.iter().filter(serves).count() < majority(voters.len()) {
            return Finding::err(
                format!("no majority has served {time}, although one was sound"),
                [],
            );
        }
        let steady = leader(history, from_ns).filter(|it| Some(*it) == leader(history, to_ns));
        let must_serve =
            |member: &&u64| steady.is_some_and(|it| are_sound(&troubles, [it, **member], &period));
        if let Some(member) = history
            .members()
            .iter()
            .filter(must_serve)
            .find(|it| !serves(it))
        {
            return Finding::err(
                format!("n{member} has not served {time}, although it reached its leader"),
                [],
            );
        }
    }
    Ok(())
}

fn has_sound_majority(troubles: &Troubles, voters: &[u64], period: &Period) -> bool {
    let mut groups: Vec<Vec<u64>> = vec![Vec::new()];
    for &voter in voters {
        let fits = |group: &Vec<u64>| {
            group
                .iter()
                .all(|it| are_sound(troubles, [*it, voter], period))
        };
        let larger: Vec<_> = groups
            .iter()
            .map(|it| [it, &[voter][..]].concat())
            .filter(fits)
            .collect();
        groups.extend(larger);
    }
    groups.iter().any(|it| it.len() >= majority(voters.len()))
}

fn serves(history: &History, operations: &[Operation<'_>], member: u64, period: &Period) -> bool {
    let has_answered = |is_kind: fn(&Operation<'_>) -> bool| {
        let mut own = operations
            .iter()
            .filter(|it| it.member == member && is_kind(it));
        own.any(|it| {
            it.acknowledged()
                .is_some_and(|(at_ns, _)| period.contains(&at_ns))
        })
    };
    let has_delivered = polls_of(history, member).windows(2).any(|pair| {
        period.contains(&pair[1].at_ns) && pair[1].poll.watched > pair[0].poll.watched.max(Some(0))
    });
    has_delivered
        && has_answered(|it| it.wrote())
        && has_answered(|it| matches!(it.request, Request::Range(_)) && it.is_linearizable())
        && has_answered(|it| matches!(it.request, Request::LeaseKeepAlive(_)))
}
