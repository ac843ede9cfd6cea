//! Checks what remains true after a data directory was set back, so that acknowledged writes may be lost.
//! The other oracles judge such a run only [up to that moment](set_back).
//!
//! * No answer or event has a key or a value that no client has put before.
//! * A member that knows a lost entry to be committed never replaces it, not even with a snapshot.
//! * The cluster serves again, and all its members end with the same state, unless the operator has
//!   abandoned it.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{kv::KeyValue, request::Op, response::OpResponse, values::Pairs};

use super::{Finding, service, set_back};
use crate::history::{
    Body, History, Incident, Observation, Outcome, QueueAnswer, Record, Text as _, Told, What,
};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if !applies(history) {
        return Ok(());
    }
    check_values(history)?;
    check_kept_entries(history)?;
    if history.is_abandoned() || history.panic().is_some() {
        return Ok(());
    }
    if history.quiet().is_none() {
        return Finding::err("the run ended before its faults had stopped", []);
    }
    service::check_end(history)?;
    check_states(history)
}

fn applies(history: &History) -> bool {
    history.beginning().is_none() && set_back::first_loss(history).is_some()
}

fn check_values(history: &History) -> Result<(), Finding> {
    // By key and value: the record of the first request that may have put it.
    let mut written: BTreeMap<Bytes, BTreeMap<Bytes, usize>> = BTreeMap::new();
    for operation in history.operations_with_writes() {
        for op in operation.request.ops() {
            if let Op::Put(put) = op {
                let values = written.entry(put.key).or_default();
                values.entry(put.value).or_insert(operation.invoke_record);
            }
        }
    }
    let has_programs = history.has_programs();
    for (record, entry) in history.records().iter().enumerate() {
        let is_invented = |kv: &KeyValue| match written.get(&kv.key) {
            None => !has_programs,
            // An empty value may be one that was not asked for.
            Some(_) if kv.value.is_empty() => false,
            Some(values) => values.get(&kv.value).is_none_or(|put| *put > record),
        };
        if let Some(kv) = shown(&entry.what).into_iter().find(is_invented) {
            let text = format!("a client got {}, which nobody has written", kv.text());
            return Finding::err(text, [record]);
        }
    }
    Ok(())
}

/// The keys and values that a client gets with this record, including previous ones.
fn shown(what: &What) -> Vec<KeyValue> {
    let mut kvs = Vec::new();
    let mut add = |pairs: &mut dyn Pairs| pairs.for_each_pair(&mut |kv| kvs.push(kv.clone()));
    match &mut what.clone() {
        What::Return {
            outcome: Outcome::Ok(response),
            ..
        } => match &mut response.body {
            Body::Kv(OpResponse::Range(found)) => add(found),
            Body::Kv(OpResponse::Put(put)) => add(put),
            Body::Kv(OpResponse::DeleteRange(deleted)) => add(deleted),
            Body::Kv(OpResponse::Txn(done)) => add(done),
            Body::Queue(QueueAnswer::Leads(kv)) => add(kv),
            _ => {}
        },
        What::WatchEvents { events, .. } => add(events),
        What::Observes {
            seen: Observation::Hears { kv, .. },
            ..
        } => add(kv),
        _ => {}
    }
    kvs
}

/// After the last fault that can lose entries, all later leaders have the entries that are committed from then on. So a
/// process that knows another committed entry at such an index must never commit an entry of that term or a later one.
fn check_kept_entries(history: &History) -> Result<(), Finding> {
    let records = history.records();
    let may_lose = |it: &Record| matches!(&it.what, What::Fault(Incident::DiskBreaks { .. }));
    let last_loss = records.iter().rposition(may_lose).unwrap_or(0);
    // The first index that each term has committed since then.
    let mut first_indexes = BTreeMap::new();
    for entry in &records[last_loss..] {
        if let What::Committed { index, term, .. } = entry.what {
            first_indexes.entry(term).or_insert(index);
        }
    }
    let mut known = BTreeMap::new();
    for (record, _, member, told) in history.reports() {
        let Told::Raft(view) = told else { continue };
        let Some(term) = view.term_at(view.committed) else {
            continue;
        };
        let now = (view.committed, term, record);
        if let Some((index, old_term, before)) = known.insert((member, view.process), now)
            && before >= last_loss
            && old_term < term
            && (first_indexes.range(old_term + 1..=term)).any(|(_, first)| *first <= index)
        {
            let text = format!(
                "n{member} has replaced entry {index} of term {old_term}, which it knew to be committed"
            );
            return Finding::err(text, [before, record]);
        }
    }
    Ok(())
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
