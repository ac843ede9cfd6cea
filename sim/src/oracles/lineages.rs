//! Checks what an operator may expect of restores, `--force-new-cluster` and lost directories. All
//! other oracles judge each [`Lineage`] by itself.
//!
//! * No Raft message of one lineage reaches Raft in another one.
//! * A lineage begins with the keys that its parent had at the promised revision.
//!   After a salvage, it lacks only the keys that are listed as missing, at most one for each damaged value.
//!   If the salvage says that nothing is missing, it has every committed revision.
//! * After a takeover, it also has every write that etcd has acknowledged, and its leaders have later
//!   terms than those writes.
//! * A founder that has lost its directory and begun a second cluster answers no client while it listens for the
//!   real one. It stops if the real one recovers and still lists it.
//! * Several members that have lost their directories elect no leader.
//! * Tokens of an earlier lineage are refused without delay. [`auth`](super::auth) checks that they
//!   are refused at all.
//! * No change of the members waits for an upgrade: plans with such changes have only one release.

use std::{
    collections::{BTreeMap, BTreeSet},
    iter,
};

use bytes::Bytes;
use quorate_core::kv::KeyValue;

use super::{Finding, clocks::Clocks, ledger::Ledger, seconds, set_back};
use crate::history::{
    Beginning, DiskFault, FIRST_LINEAGE, History, Incident, Lineage, Outcome, Procedure,
    ProcessEvent, Text as _, Told, What, etcd_write, reason,
};

/// Time limit for the refusal of a token after the last fault. It is enough for an election, and
/// shorter than a member's request timeout by the fastest clock.
const REFUSAL_NS: u64 = 4_000_000_000;

/// The time that running members may need to call a founder that has returned.
const LISTEN_NS: u64 = 5_000_000_000;

pub(super) fn check(lineages: &[Lineage<'_>]) -> Result<(), Finding> {
    for lineage in lineages {
        let history = &*lineage.history;
        let parent = history.beginning().and_then(|(beginning, record)| {
            let parent = lineages.iter().find(|it| it.number == beginning.parent)?;
            Some((beginning, record, &*parent.history))
        });
        check_records(history)
            .and_then(|()| match parent {
                Some((beginning, record, parent)) => match beginning.how {
                    Procedure::Founded(member) => check_listening(member, history, record)
                        .and(check_founder(member, history, record, parent)),
                    _ => check_keys(
                        beginning,
                        record,
                        history,
                        &sources(beginning, parent, lineages),
                    )
                    .and(check_etcd(lineage, beginning, record))
                    .and(check_tokens(history)),
                },
                None if lineage.number != FIRST_LINEAGE => check_stray(history),
                None => Ok(()),
            })
            .map_err(|finding| finding.within(lineage))?;
    }
    Ok(())
}

fn check_records(history: &History) -> Result<(), Finding> {
    for (record, entry) in history.records().iter().enumerate() {
        let text = match &entry.what {
            What::Crossed {
                member,
                from,
                lineage,
            } => format!("n{member} accepted a message from n{from} of history {lineage}"),
            What::Fault(
                Incident::ChangeRefused { reason: why }
                | Incident::Process {
                    event: ProcessEvent::Halts(why),
                    ..
                },
            ) if why.contains(reason::NOT_SUPPORTED) => {
                "a change of the members waits for an upgrade, but all have the same version".into()
            }
            _ => continue,
        };
        return Finding::err(text, [record]);
    }
    Ok(())
}

/// Returns the parent, and its ancestors back to the one that has made the promised revision. A forced member
/// keeps its log, so a salvage of that log may end before the parent began.
fn sources<'a>(
    beginning: &Beginning,
    parent: &'a History,
    lineages: &'a [Lineage<'_>],
) -> Vec<&'a History> {
    let earlier = |history: &&'a History| {
        let (own, _) = history.beginning()?;
        let is_inherited = (beginning.how, own.how) == (Procedure::Salvaged, Procedure::Forced)
            && beginning.promised < own.revision;
        let found = lineages.iter().find(|it| it.number == own.parent);
        found.filter(|_| is_inherited).map(|it| &*it.history)
    };
    let all = iter::successors(Some(parent), earlier);
    all.take(lineages.len()).collect()
}

fn check_keys(
    beginning: &Beginning,
    record: usize,
    history: &History,
    sources: &[&History],
) -> Result<(), Finding> {
    // Other oracles report a parent whose revisions contradict each other.
    let Some(Ok(ledger)) = sources.last().map(|it| Ledger::of(it)) else {
        return Ok(());
    };
    let promised = beginning.promised;
    // After a loss, a directory can have uncommitted entries at the places of committed ones.
    let keeps_uncommitted = matches!(
        beginning.how,
        Procedure::Forced | Procedure::Salvaged | Procedure::SalvagedWhole
    );
    if keeps_uncommitted && sources.iter().any(|it| set_back::has_doubt(it)) {
        return Ok(());
    }
    if beginning.how == Procedure::SalvagedWhole && promised < ledger.last() {
        let last = ledger.last();
        let text = format!("the salvage lacks revision {last}, but says that nothing is missing");
        return Finding::err(text, [record]);
    }
    let may_be_replaced = matches!(beginning.how, Procedure::Forced | Procedure::Salvaged)
        && sources
            .iter()
            .any(|it| has_replaced_entries(it, directories(history), promised));
    if promised > ledger.last() || may_be_replaced {
        return match keeps_uncommitted {
            true => Ok(()),
            false => Finding::err(format!("revision {promised} was never committed"), [record]),
        };
    }
    let mut kvs = beginning.kvs.clone();
    if beginning.how == Procedure::TakenOver {
        kvs.retain(|kv| kv.create_revision <= promised);
    }
    let missing = missing(history);
    if !missing.is_empty() {
        // All lineages have the records of all faults.
        let (count, damaged) = (missing.len() as u64, damaged_values(sources[0]));
        if count > damaged {
            let text = format!("the salvage lacks {count} keys, but {damaged} values were damaged");
            return Finding::err(text, [record]);
        }
        let mut states = ledger.states();
        let is_left_out = |kv: &&KeyValue| missing.contains(&kv.key);
        kvs.extend(states.at(promised).iter().filter(is_left_out).cloned());
        kvs.sort_by(|one, other| one.key.cmp(&other.key));
    }
    match ledger.difference(promised, &kvs) {
        None => Ok(()),
        Some((found, expected)) => {
            let (found, expected) = (found.text(), expected.text());
            let text = format!("the cluster begins with {found} instead of {expected}");
            Finding::err(text, [record])
        }
    }
}

/// Whether the log of one of `members` ends with entries that a later leader has replaced, at `revision` or before.
fn has_replaced_entries(history: &History, members: &[u64], revision: i64) -> bool {
    let views = history
        .reports()
        .filter_map(|(_, _, member, told)| match told {
            Told::Raft(view) if members.contains(&member) => Some((member, view)),
            _ => None,
        });
    let last_views: BTreeMap<_, _> = views.collect();
    history.records().iter().any(|it| match it.what {
        What::Committed {
            index,
            term,
            revision: own,
            ..
        } if own <= revision => {
            let mut terms = last_views.values().filter_map(|view| view.term_at(index));
            terms.any(|it| it != term)
        }
        _ => false,
    })
}

/// The members whose data directories were used to start this cluster.
fn directories(history: &History) -> &[u64] {
    let listed = history.records().iter().find_map(|it| match &it.what {
        What::Directories(members) => Some(&members[..]),
        _ => None,
    });
    listed.unwrap_or_default()
}

/// The keys that a salvage has listed as missing.
fn missing(history: &History) -> &[Bytes] {
    let listed = history.records().iter().find_map(|it| match &it.what {
        What::Lacks(keys) => Some(&keys[..]),
        _ => None,
    });
    listed.unwrap_or_default()
}

fn damaged_values(history: &History) -> u64 {
    let counts = history.incidents().map(|(_, incident)| match incident {
        Incident::DiskBreaks {
            fault: DiskFault::ValuesRot(count),
            ..
        } => *count,
        _ => 0,
    });
    counts.fold(0, u64::saturating_add)
}

/// Checks the writes that etcd has acknowledged, also those after the takeover.
fn check_etcd(lineage: &Lineage<'_>, beginning: &Beginning, begin: usize) -> Result<(), Finding> {
    let records = || lineage.history.records().iter().enumerate();
    let first_leader = records().find_map(|(at, entry)| match entry.what {
        What::Leader { term, .. } => Some((at, term)),
        _ => None,
    });
    for (record, entry) in records() {
        let What::Fault(Incident::EtcdAcknowledges {
            lineage: number,
            revision,
            term,
        }) = entry.what
        else {
            continue;
        };
        if number != lineage.number {
            continue;
        }
        let (key, value) = etcd_write(revision, term);
        let mut kvs = beginning.kvs.iter();
        if !kvs.any(|kv| kv.mod_revision == revision && kv.key == key && kv.value == value) {
            let text =
                format!("the cluster lacks revision {revision}, which etcd has acknowledged");
            return Finding::err(text, [record, begin]);
        }
        if let Some((at, first)) = first_leader.filter(|(_, first)| *first <= term) {
            let text = format!("the first leader has term {first}, but etcd had term {term}");
            return Finding::err(text, [record, at]);
        }
    }
    Ok(())
}

/// A later lineage without a beginning has the members that must not take part in any cluster.
fn check_stray(history: &History) -> Result<(), Finding> {
    for (record, entry) in history.records().iter().enumerate() {
        if let (What::Leader { member, .. }, true) = (&entry.what, history.is_abandoned()) {
            let text = format!("n{member} leads a cluster, although another member has the data");
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

/// `begin` is the record at which `member` starts with its empty directory.
fn check_listening(member: u64, history: &History, begin: usize) -> Result<(), Finding> {
    let (begin_ns, clocks) = (history.records()[begin].at_ns, Clocks::of(history));
    for operation in history.operations() {
        if let Some((at_ns, _)) = operation.acknowledged()
            && clocks.fastest_ns(begin_ns, at_ns) < LISTEN_NS
        {
            let text = format!(
                "n{member} has lost its directory, and answers op{} before the others can have called it",
                operation.id
            );
            return Finding::err(text, [vec![begin], operation.records()].concat());
        }
    }
    Ok(())
}

/// `begin` is the record at which `member` founds the second cluster.
fn check_founder(
    member: u64,
    history: &History,
    begin: usize,
    parent: &History,
) -> Result<(), Finding> {
    let mut records = parent.records().iter().rev();
    let is_listed = records.find_map(|entry| match &entry.what {
        What::Members { voters, others, .. } => {
            Some([voters, others].map(|it| it.contains(&member)))
        }
        _ => None,
    });
    let is_due = parent.quiet().is_some_and(|quiet| {
        is_listed.is_some_and(|listed| listed.contains(&true))
            && parent.end_ns() >= quiet.since_ns + quiet.bound_ns
    });
    let has_stopped = history.records()[begin..].iter().any(|entry| {
        matches!(&entry.what, What::Fault(Incident::Process {
            member: stopped,
            event: ProcessEvent::Halts(_) | ProcessEvent::Fails,
        }) if *stopped == member)
    });
    if !is_due || has_stopped {
        return Ok(());
    }
    let text = format!("n{member} has lost its directory, and still runs as a second cluster");
    Finding::err(text, [begin])
}

fn check_tokens(history: &History) -> Result<(), Finding> {
    let Some(quiet) = history.quiet() else {
        return Ok(());
    };
    let operations = history.operations();
    let own: BTreeSet<u64> = operations.iter().map(|operation| operation.id).collect();
    for operation in &operations {
        let is_foreign = operation.login.is_some_and(|login| !own.contains(&login));
        if let Some((end_ns, _, Outcome::Failed(_) | Outcome::Unknown(_))) = operation.end
            && is_foreign
            && operation.invoke_ns >= quiet.since_ns
            && end_ns - operation.invoke_ns > REFUSAL_NS
        {
            let (id, time) = (operation.id, seconds(end_ns - operation.invoke_ns));
            let text = format!("op{id} waited {time} with a token of an earlier history");
            return Finding::err(text, operation.records());
        }
    }
    Ok(())
}
