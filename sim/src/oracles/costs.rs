//! Checks that the files of each member with a working disk stay within the plan's bound, and that snapshots are
//! repeated with growing pauses.

use super::{Finding, health::polls_of};
use crate::history::{History, Incident, What};

/// Each leader may offer this many snapshots to each member until the pauses have grown, and then one in each
/// interval.
const FIRST_SNAPSHOTS: u64 = 10;
const SNAPSHOT_INTERVAL_NS: u64 = 5_000_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let Some(bounds) = history.bounds() else {
        return Ok(());
    };
    for &own in history.members() {
        let breaks =
            |it: &Incident| matches!(it, Incident::DiskBreaks { member, .. } if *member == own);
        let broken_ns = history.incidents().find(|it| breaks(it.1)).map(|it| it.0);
        let mut polls = polls_of(history, own);
        polls.retain(|it| it.at_ns < broken_ns.unwrap_or(u64::MAX));
        // A member that applies a backlog frees its space a moment later, so a single poll may exceed the bound.
        for pair in polls.windows(2) {
            let bytes = pair[0].poll.disk_bytes.min(pair[1].poll.disk_bytes);
            if bytes > bounds.disk_bytes {
                let bound = bounds.disk_bytes;
                let text =
                    format!("the files of n{own} have {bytes} bytes, but the bound is {bound}");
                return Finding::err(text, [pair[0].record, pair[1].record]);
            }
        }
    }
    let records = history.records().iter();
    let leaders = records
        .filter(|it| matches!(it.what, What::Leader { .. }))
        .count() as u64;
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
