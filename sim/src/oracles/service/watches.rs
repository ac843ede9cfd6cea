//! The rules for watches in periods with [`Duty::Service`].

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, MS, seconds};
use crate::{
    history::{History, WatchEnd, What},
    oracles::ledger::Ledger,
    plan::{Duty, Pace},
};

/// Each event arrives in time, and no watch breaks that was opened and confirmed in the period. A stream delivers one response after
/// the other, so the wait for an event begins with the previous response.
pub(super) fn check_service(history: &History, pace: Pace) -> Result<(), Finding> {
    let periods = history.periods(Duty::Service);
    let Ok(ledger) = Ledger::of(history) else {
        return Ok(());
    };
    let is_owed =
        |member, from_ns, to_ns| periods.iter().any(|it| it.covers(member, from_ns, to_ns));
    let (mut watches, mut created, mut heard_ns) =
        (BTreeMap::new(), BTreeSet::new(), BTreeMap::new());
    for (record, entry) in history.records().iter().enumerate() {
        let (watch, first) = match &entry.what {
            What::WatchOpen(open) => {
                watches.insert(open.watch, (open, entry.at_ns));
                (&open.watch, None)
            }
            What::WatchCreated { watch, .. } => {
                created.insert(watch);
                (watch, None)
            }
            What::WatchProgress { watch, .. } => (watch, None),
            What::WatchEvents { watch, events, .. } => (watch, events.first()),
            What::WatchEnd {
                watch,
                why: WatchEnd::Broken,
            } => match watches.get(watch).filter(|_| created.contains(watch)) {
                Some((open, since_ns)) if is_owed(open.member, *since_ns, entry.at_ns) => {
                    let text = format!("watch{watch} at n{} has broken", open.member);
                    return Finding::err(text, [record]);
                }
                _ => continue,
            },
            _ => continue,
        };
        let Some((open, _)) = watches.get(watch) else {
            continue;
        };
        let previous_ns = heard_ns.insert(open.client, entry.at_ns).unwrap_or(0);
        let revision = first.map(|it| it.mod_revision());
        let Some(change) = revision.and_then(|it| ledger.between(it, it).next()) else {
            continue;
        };
        let since_ns = change.seen_ns.max(previous_ns);
        let due_ns = since_ns.saturating_add(pace.event_ms.saturating_mul(MS));
        if entry.at_ns > due_ns && is_owed(open.member, since_ns, due_ns) {
            let (number, late) = (change.number, seconds(entry.at_ns - since_ns));
            let text = format!("watch{watch} has waited {late} for revision {number}");
            return Finding::err(text, [change.record, record]);
        }
    }
    Ok(())
}
