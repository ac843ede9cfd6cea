//! Checks what remains true after a data directory was set back, so that acknowledged writes may be lost.
//! The other oracles judge such a run only [up to that moment](before_set_back).
//!
//! * No answer or event has a value that no client has put under this key.
//! * The cluster serves again, and all its members end with the same state, unless the operator has
//!   abandoned it. So a member that has kept a lost write must have stopped.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::{
    kv::{Event, KeyValue},
    request::Op,
    response::OpResponse,
};

use super::{Finding, convergence};
use crate::history::{
    Body, DiskFault, History, Incident, Outcome, ProcessEvent, Text as _, Told, What,
};

/// Returns the history before the first directory is set back, as one that need not recover. That includes
/// a segment of the log with a sector of zeros, or with two flipped bits, after a power failure. Both can look
/// like a write that was interrupted.
pub(super) fn before_set_back(history: &History) -> Option<History> {
    // What has happened to each member since it last ran.
    let (mut powerless, mut garbled) = (BTreeSet::new(), BTreeSet::new());
    let mut flipped: BTreeSet<(u64, &str)> = BTreeSet::new();
    let mut before = History::new();
    let mut incidents = history.incidents();
    incidents.find(|(_, it)| may_set_back(it) || flip_in_log(it).is_some())?;
    for record in history.records() {
        match &record.what {
            What::Told {
                member,
                told: Told::Raft(_),
            } => {
                _ = (powerless.remove(member), garbled.remove(member));
                flipped.retain(|(own, _)| own != member);
            }
            What::Fault(Incident::Process {
                member,
                event:
                    ProcessEvent::LosesPower | ProcessEvent::LosesPowerAt(_) | ProcessEvent::Fails,
            })
            | What::Fault(Incident::DiskBreaks {
                member,
                fault: DiskFault::SyncFails | DiskFault::WriteFails,
            }) => _ = powerless.insert(*member),
            What::Fault(incident @ Incident::DiskBreaks { member, fault })
                if may_set_back(incident) =>
            {
                garbled.insert(*member);
                powerless.extend((*fault == DiskFault::IsSetBack).then_some(*member));
            }
            What::Fault(incident) => {
                let again = flip_in_log(incident).filter(|place| !flipped.insert(*place));
                garbled.extend(again.map(|(member, _)| member));
            }
            _ => {}
        }
        if !powerless.is_disjoint(&garbled) {
            before.push(record.at_ns, What::Abandoned);
            return Some(before);
        }
        before.push(record.at_ns, record.what.clone());
    }
    None
}

/// Returns the member and the segment if a bit of a log flips.
fn flip_in_log(incident: &Incident) -> Option<(u64, &str)> {
    match incident {
        Incident::DiskBreaks {
            member,
            fault: DiskFault::Rots { file, .. },
        } if file.contains("log-") => Some((*member, file)),
        _ => None,
    }
}

pub(super) fn may_set_back(incident: &Incident) -> bool {
    match incident {
        Incident::DiskBreaks {
            fault: DiskFault::IsZeroed { file, .. },
            ..
        } => file.contains("log-"),
        Incident::DiskBreaks { fault, .. } => *fault == DiskFault::IsSetBack,
        _ => false,
    }
}

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if history.beginning().is_some() || before_set_back(history).is_none() {
        return Ok(());
    }
    check_values(history)?;
    if history.is_abandoned() || history.panic().is_some() {
        return Ok(());
    }
    let Some(quiet) = history.quiet() else {
        return Finding::err("the run ended before its faults had stopped", []);
    };
    convergence::check_service(history, quiet)?;
    check_states(history)
}

fn check_values(history: &History) -> Result<(), Finding> {
    let mut written: BTreeMap<&Bytes, BTreeSet<&Bytes>> = BTreeMap::new();
    let operations = history.operations();
    let ops: Vec<_> = operations.iter().map(|it| it.request.ops()).collect();
    for op in ops.iter().flatten() {
        if let Op::Put(put) = op {
            written.entry(&put.key).or_default().insert(&put.value);
        }
    }
    let is_invented = |kv: &&KeyValue| {
        // An empty value may be one that was not asked for.
        !kv.value.is_empty()
            && written
                .get(&kv.key)
                .is_some_and(|it| !it.contains(&kv.value))
    };
    for (record, entry) in history.records().iter().enumerate() {
        if let Some(kv) = shown(&entry.what).into_iter().find(is_invented) {
            let text = format!("a client got {}, which nobody has written", kv.text());
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

/// The keys and values in a read or in events.
fn shown(what: &What) -> Vec<&KeyValue> {
    match what {
        What::Return {
            outcome: Outcome::Ok(response),
            ..
        } => match &response.body {
            Body::Kv(OpResponse::Range(found)) => found.kvs.iter().collect(),
            _ => Vec::new(),
        },
        What::WatchEvents { events, .. } => {
            let puts = events.iter().filter_map(|event| match event {
                Event::Put { kv, .. } => Some(kv),
                Event::Delete { .. } => None,
            });
            puts.collect()
        }
        _ => Vec::new(),
    }
}

fn check_states(history: &History) -> Result<(), Finding> {
    let mut last = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        if let What::Applied {
            member,
            index,
            state_hash,
            ..
        } = entry.what
        {
            last.insert(member, ((index, state_hash), record));
        }
    }
    for pair in history.core().windows(2) {
        let [one, other] = [pair[0], pair[1]].map(|member| last.get(&member));
        if one.map(|it| it.0) != other.map(|it| it.0) {
            let text = format!("n{} and n{} end with different states", pair[0], pair[1]);
            return Finding::err(text, one.into_iter().chain(other).map(|it| it.1));
        }
    }
    Ok(())
}
