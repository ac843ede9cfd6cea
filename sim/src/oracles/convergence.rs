//! Checks that the cluster recovers within a bounded time after the last fault: all members apply the same entries,
//! and open watches
//! receive their events. A removed member stops, unless all members that it knows are gone
//! (docs/operate/members.md). Members that have failed permanently, always a minority, are exempt, and so are
//! abandoned lineages.
//! For violations, [`stall`](super::stall) describes the state of the cluster.
//!
//! Applies to histories of whole runs only, which begin with a `cluster` record. These must reach
//! the period without faults, unless a panic ended the run.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, ledger::Ledger, seconds, stall};
use crate::history::{History, Incident, ProcessEvent, Quiet, RaftView, Told, WatchOpen, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if history.members().is_empty() {
        return Ok(());
    }
    if history.is_abandoned() || history.panic().is_some() {
        return Ok(());
    }
    let Some(quiet) = history.quiet() else {
        return Finding::err("the run ended before its faults had stopped", []);
    };
    let ledger = Ledger::of(history)?;
    check_replicas(history, quiet)
        .and_then(|()| check_watches(history, quiet, &ledger))
        .and_then(|()| check_removed(history, quiet))
        .map_err(|finding| Finding {
            explanation: format!("{} ({})", finding.explanation, stall::describe(history)),
            ..finding
        })
}

/// Checks that each member applies the last entry that any member has applied, in time.
fn check_replicas(history: &History, quiet: Quiet) -> Result<(), Finding> {
    let mut last: Option<(u64, u64, usize)> = None;
    let mut reached: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        let What::Applied { member, index, .. } = entry.what else {
            continue;
        };
        if last.is_none_or(|last| last.1 < index) {
            last = Some((entry.at_ns, index, record));
        }
        let best = reached.entry(member).or_insert((index, entry.at_ns));
        if best.0 < index {
            *best = (index, entry.at_ns);
        }
    }
    let Some((at_ns, index, record)) = last else {
        return Ok(());
    };
    for member in history.core() {
        let due_ns = due_ns(quiet, at_ns);
        let (applied, applied_ns) = reached.get(&member).copied().unwrap_or((0, 0));
        if applied < index || applied_ns > due_ns {
            let text = format!(
                "n{member} had not applied log index {index} at {}, only {applied}",
                seconds(due_ns.min(history.end_ns()))
            );
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

/// Checks that each open watch is created and receives its next event in time.
fn check_watches(history: &History, quiet: Quiet, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let late = |since_ns| due_ns(quiet, since_ns) <= history.end_ns();
    let core = history.core();
    for (open, next, open_ns, record) in open_watches(history) {
        if !core.contains(&open.member) {
            continue;
        }
        let Some(next) = next else {
            if late(open_ns) {
                return Finding::err(format!("watch{} was never created", open.watch), [record]);
            }
            continue;
        };
        let due = ledger
            .between(next, ledger.last())
            .find(|revision| revision.events.iter().any(|event| open.wants(event)));
        // With a small window, one large event can take longer than the whole recovery.
        let event_ns = history.pace().map_or(0, |it| it.event_ms * 1_000_000);
        let since_ns = |seen_ns: u64| {
            seen_ns.max(open_ns).max(quiet.since_ns) + event_ns.saturating_sub(quiet.bound_ns)
        };
        if let Some(due) = due.filter(|due| late(since_ns(due.seen_ns))) {
            let text = format!(
                "watch{} never delivered revision {}",
                open.watch, due.number
            );
            return Finding::err(text, [record, due.record]);
        }
    }
    Ok(())
}

/// Checks that members stop after they were removed from the cluster, if they can learn of it.
fn check_removed(history: &History, quiet: Quiet) -> Result<(), Finding> {
    let mut removed = BTreeMap::new();
    let mut running = BTreeSet::new();
    // The members after each change, by log index.
    let mut lists: BTreeMap<u64, Vec<u64>> = BTreeMap::new();
    let mut views = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        match &entry.what {
            What::Members {
                index,
                voters,
                others,
            } => {
                let now: Vec<u64> = voters.iter().chain(others).copied().collect();
                let before = lists.values().next_back().into_iter().flatten();
                let gone = before.filter(|member| !now.contains(member));
                removed.extend(gone.map(|member| (*member, (entry.at_ns, record))));
                lists.insert(*index, now);
            }
            What::Started { member } => _ = running.insert(*member),
            What::Fault(Incident::Process {
                member,
                event: ProcessEvent::Halts(_) | ProcessEvent::Fails,
            }) => _ = running.remove(member),
            What::Told {
                member,
                told: Told::Raft(view),
            } => _ = views.insert(*member, view),
            _ => {}
        }
    }
    let core = history.core();
    let must_stop = |member: &u64, at_ns| {
        let mut known = known_lists(*member, views.get(member).copied(), &lists);
        due_ns(quiet, at_ns) <= history.end_ns()
            && running.contains(member)
            && known.all(|list| list.iter().any(|other| core.contains(other)))
    };
    match removed
        .iter()
        .find(|(member, (at_ns, _))| must_stop(member, *at_ns))
    {
        Some((member, (_, record))) => {
            let text = format!("n{member} still runs, although it was removed from the cluster");
            Finding::err(text, [*record])
        }
        None => Ok(()),
    }
}

/// The lists of members of which `member` uses one to find the others: the last one that it has
/// applied, and later ones in its log. Before it has applied any, it has the list from its start.
fn known_lists<'a>(
    member: u64,
    view: Option<&RaftView>,
    lists: &'a BTreeMap<u64, Vec<u64>>,
) -> impl Iterator<Item = &'a Vec<u64>> {
    let (applied, last) = view.map_or((0, 0), |view| (view.applied, view.last()));
    let first = lists.range(..=applied).next_back().map(|(index, _)| *index);
    let is_known = move |(index, list): &(&u64, &Vec<u64>)| match first {
        Some(first) => (first..=last).contains(*index),
        None => list.contains(&member),
    };
    lists.iter().filter(is_known).map(|(_, list)| list)
}

/// The watches that are open at the end of the run: the request, the next revision (`None` if the
/// watch was not created), and the time and record of the request.
fn open_watches(history: &History) -> Vec<(&WatchOpen, Option<i64>, u64, usize)> {
    let mut watches: BTreeMap<u64, (&WatchOpen, Option<i64>, u64, usize)> = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        let (watch, next) = match &entry.what {
            What::WatchOpen(open) => {
                watches.insert(open.watch, (open, None, entry.at_ns, record));
                continue;
            }
            What::WatchEnd { watch, .. } => {
                watches.remove(watch);
                continue;
            }
            What::WatchCreated { watch, revision } => (watch, revision + 1),
            What::WatchProgress { watch, revision } => (watch, revision + 1),
            What::WatchEvents {
                watch,
                fragment: false,
                events,
                ..
            } => (
                watch,
                events.last().map_or(0, |event| event.mod_revision() + 1),
            ),
            _ => continue,
        };
        if let Some((open, known, ..)) = watches.get_mut(watch) {
            let created = matches!(entry.what, What::WatchCreated { .. });
            let next = if created && open.start_revision != 0 {
                open.start_revision
            } else {
                next
            };
            *known = Some(next.max(known.unwrap_or(0)));
        }
    }
    watches.into_values().collect()
}

/// The deadline for an action that became possible at `at_ns`.
fn due_ns(quiet: Quiet, at_ns: u64) -> u64 {
    at_ns.max(quiet.since_ns).saturating_add(quiet.bound_ns)
}
