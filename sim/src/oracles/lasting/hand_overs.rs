//! Checks that a healthy leader is not replaced by one with a higher priority that lacks a link to one of its sound
//! voters.

use super::{are_sound, bounds, leader, voters};
use crate::{
    history::{History, What},
    oracles::{
        Finding, Tally, priorities,
        troubles::{Cause, Scope, Troubles},
    },
};

/// The leader has examined the links within this time before its successor is elected.
const EXAMINED_NS: u64 = 2_000_000_000;

/// Returns the record, the time and both members of each change to a leader with a higher priority.
fn changes(history: &History) -> Vec<(usize, u64, [u64; 2])> {
    let priorities = priorities::of(history);
    let changes = history
        .records()
        .iter()
        .enumerate()
        .filter_map(|(record, it)| {
            let What::Leader { member: new, .. } = it.what else {
                return None;
            };
            let old = leader(history, it.at_ns.checked_sub(1)?)?;
            (priorities.get(&new) > priorities.get(&old)).then_some((record, it.at_ns, [old, new]))
        });
    bounds(history).map_or_else(Vec::new, |_| changes.collect())
}

pub(in crate::oracles) fn count(history: &History) -> u64 {
    changes(history).len() as u64
}

pub(in crate::oracles) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    for (record, at_ns, [old, new]) in changes(history) {
        let troubles = Troubles::of(history);
        let (period, voters) = (
            at_ns.saturating_sub(EXAMINED_NS)..=at_ns,
            voters(history, at_ns),
        );
        let served: Vec<u64> = voters
            .iter()
            .copied()
            .filter(|it| are_sound(&troubles, [old, *it], &period))
            .collect();
        if 2 * served.len() <= voters.len() {
            tally.excuse("no-sound-majority", 1);
            continue;
        }
        // The echo of a cut does not count.
        let is_cut_off = |voter: &u64| {
            troubles.faults(period.clone()).any(|it| {
                (it.cause, it.scope) == (Cause::Network, Scope::Link(new, *voter))
                    && it.from_ns <= *period.start()
                    && it.to_ns > at_ns + it.cause.echo_ns()
            })
        };
        if let Some(voter) = served.into_iter().find(is_cut_off) {
            return Finding::err(
                format!("n{new} has taken over from n{old}, but does not reach n{voter}"),
                [record],
            );
        }
    }
    Ok(())
}
