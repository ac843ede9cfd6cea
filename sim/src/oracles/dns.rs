//! Checks that each DNS answer has exactly the instances of one revision. This revision is not older than
//!
//! * the one that the member had applied [`DELAY_NS`] before the query, and
//! * the newest one when the member started.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Finding, ledger::Ledger, model::State};
use crate::history::{History, Incident, NodeEvent, ProcessEvent, What};

/// How long a running member may take to serve a change that it has applied.
const DELAY_NS: u64 = 50_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if !history.has_programs() {
        return Ok(());
    }
    let ledger = Ledger::of(history)?;
    // For each member: from when on it must serve which revision.
    let mut floors: BTreeMap<u64, Vec<(u64, i64)>> = BTreeMap::new();
    let mut services = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        let at_ns = entry.at_ns;
        match &entry.what {
            What::Started { member } => floors
                .entry(*member)
                .or_default()
                .push((at_ns, ledger.newest_at(at_ns))),
            What::Applied {
                member, revision, ..
            } => floors
                .entry(*member)
                .or_default()
                .push((at_ns + DELAY_NS, *revision)),
            What::Fault(Incident::Process {
                member,
                event: ProcessEvent::IsPaused | ProcessEvent::IsSuspended,
            }) => {
                floors
                    .entry(*member)
                    .or_default()
                    .retain(|(from_ns, _)| *from_ns <= at_ns);
            }
            What::Node {
                event:
                    NodeEvent::Resolves {
                        member,
                        service,
                        took_ns,
                        addresses,
                    },
                ..
            } => {
                let due = floors.get(member).into_iter().flatten();
                let due = due.filter(|(from_ns, _)| *from_ns <= at_ns.saturating_sub(*took_ns));
                let oldest = due.fold(ledger.first(), |oldest, (_, revision)| {
                    oldest.max(*revision)
                });
                let newest = ledger.newest_at(at_ns).max(oldest);
                let by_revision = services
                    .entry(service)
                    .or_insert_with(|| by_revision(&ledger, service));
                if !by_revision
                    .range(oldest..=newest)
                    .any(|(_, expected)| expected == addresses)
                {
                    let text = format!(
                        "n{member} has answered {addresses:?}, but {service} had other instances at the revisions \
                         {oldest} to {newest}"
                    );
                    return Finding::err(text, [record]);
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn by_revision(ledger: &Ledger<'_>, service: &str) -> BTreeMap<i64, Vec<String>> {
    let (mut states, prefix) = (ledger.states(), format!("/services/{service}/"));
    let revisions = ledger.first()..=ledger.last();
    revisions
        .map(|it| (it, addresses(states.at(it), &prefix)))
        .collect()
}

fn addresses(state: &State, prefix: &str) -> Vec<String> {
    let keys = state
        .iter()
        .filter(|kv| kv.key.starts_with(prefix.as_bytes()));
    let values = keys.filter_map(|kv| serde_json::from_slice::<Value>(&kv.value).ok());
    let mut all: Vec<_> = values
        .filter_map(|it| Some(it["Addr"].as_str()?.to_owned()))
        .collect();
    all.sort();
    all
}
