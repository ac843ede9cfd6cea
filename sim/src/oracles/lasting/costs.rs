//! Checks that the files of each member with a working disk stay within the plan's bound, and that snapshots are
//! repeated with growing pauses.

use super::{bounds, committed, latest, leader, polls_of};
use crate::{
    history::{History, What},
    oracles::{
        Finding, Tally, records,
        troubles::{Cause, Scope, Troubles},
    },
};

/// Each leader may offer this many snapshots to each member until the pauses have grown, and then one in each
/// interval.
const FIRST_SNAPSHOTS: u64 = 10;
const SNAPSHOT_INTERVAL_NS: u64 = 5_000_000_000;

/// Time for the two checkpoints after which a member frees the space of entries that it has applied.
const FREEING_NS: u64 = 1_000_000_000;

pub(in crate::oracles) fn check(history: &History, tally: &mut Tally) -> Result<(), Finding> {
    let Some(bounds) = bounds(history) else {
        return Ok(());
    };
    let troubles = Troubles::of(history);
    for &member in history.members() {
        let polls = polls_of(history, member);
        for (at, now) in polls.iter().enumerate() {
            let mut faults = troubles.faults(now.at_ns..=now.at_ns);
            if faults.any(|it| {
                it.scope == Scope::Member(member)
                    && matches!(it.cause, Cause::Stall | Cause::FullDisk)
            }) {
                tally.excuse("disk", 1);
            } else if now.poll.disk_bytes > bounds.disk_bytes {
                let is_freed = polls
                    .get(at + 1)
                    .is_some_and(|it| it.poll.disk_bytes <= bounds.disk_bytes);
                if is_freed && catches_up(history, member, now.at_ns) {
                    tally.excuse("catch-up", 1);
                    continue;
                }
                let text = format!(
                    "the files of n{member} have {} bytes, but the bound is {}",
                    now.poll.disk_bytes, bounds.disk_bytes
                );
                return Finding::err(text, [now.record]);
            }
        }
    }
    let leaders = records(history, |it| matches!(it, What::Leader { .. }));
    let followers = history.members().len().saturating_sub(1) as u64;
    let most = followers * (leaders * FIRST_SNAPSHOTS + history.end_ns() / SNAPSHOT_INTERVAL_NS);
    let is_excess = |it: &What| matches!(it, What::Passed { point, times } if point == "snapshot-offered" && *times > most);
    match history.records().iter().position(|it| is_excess(&it.what)) {
        Some(record) => Finding::err(
            format!("leaders have offered more than {most} snapshots"),
            [record],
        ),
        None => Ok(()),
    }
}

/// Whether a follower has just applied a backlog, which arrives faster than the puts of the plan.
fn catches_up(history: &History, own: u64, at_ns: u64) -> bool {
    let applied = |at_ns| {
        let index = latest(history, at_ns, |it| match *it {
            What::Applied { member, index, .. } if member == own => Some(index),
            _ => None,
        });
        index.unwrap_or(0)
    };
    let before = applied(at_ns.saturating_sub(FREEING_NS));
    let backlog = committed(history, at_ns.saturating_sub(2 * FREEING_NS));
    leader(history, at_ns) != Some(own) && before < backlog.min(applied(at_ns))
}
