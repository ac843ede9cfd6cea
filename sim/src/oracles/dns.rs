//! Checks that each DNS answer has exactly the instances of one revision. This revision is not older than
//!
//! * the one that the member had applied [`DELAY_NS`] before the query,
//! * the newest one when the member started, and
//! * if the answer denies the service, the newest one [`DENIAL_NS`] before the query.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Finding, ledger::Ledger, model::State};
use crate::history::{History, Incident, NodeEvent, ProcessEvent, What};

/// How long a running member may take to serve a change that it has applied.
const DELAY_NS: u64 = 50_000_000;

/// How long a member may deny a service that the others know, with room for a slow clock.
const DENIAL_NS: u64 = 6_500_000_000;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if !history.has_programs() {
        return Ok(());
    }
    let ledger = Ledger::of(history)?;
    // For each member: from when on it must serve which revision.
    let mut floors: BTreeMap<u64, Vec<(u64, i64)>> = BTreeMap::new();
    let (mut services, mut clocks) = (BTreeMap::new(), Clocks::default());
    for (record, entry) in history.records().iter().enumerate() {
        let at_ns = entry.at_ns;
        clocks.note(&entry.what, at_ns);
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
                let asked_ns = at_ns.saturating_sub(*took_ns);
                let due = due.filter(|(from_ns, _)| *from_ns <= asked_ns);
                let first = match addresses.is_empty() {
                    true => ledger.newest_at(clocks.before(*member, asked_ns, DENIAL_NS)),
                    false => ledger.first(),
                };
                let oldest = due.fold(first, |oldest, (_, revision)| oldest.max(*revision));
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

/// When the clocks of members have stood still: from, and until.
#[derive(Default)]
struct Clocks(BTreeMap<u64, Vec<(u64, Option<u64>)>>);

impl Clocks {
    fn note(&mut self, what: &What, at_ns: u64) {
        if let What::Fault(Incident::Process { member, event }) = what {
            let stops = self.0.entry(*member).or_default();
            match (event, stops.last_mut()) {
                (ProcessEvent::Resumes | ProcessEvent::StartsAgain, Some((_, until))) => {
                    until.get_or_insert(at_ns);
                }
                (ProcessEvent::IsSuspended, _) => stops.push((at_ns, None)),
                _ => {}
            }
        }
    }

    /// Returns the time from which a member has counted `span_ns` until `at_ns`, or an earlier one.
    fn before(&self, member: u64, at_ns: u64, span_ns: u64) -> u64 {
        let mut from_ns = at_ns.saturating_sub(span_ns);
        for (stopped_ns, until_ns) in self.0.get(&member).into_iter().flatten().rev() {
            let until_ns = until_ns.unwrap_or(at_ns);
            if until_ns > from_ns {
                from_ns = from_ns.saturating_sub(until_ns.saturating_sub(*stopped_ns));
            }
        }
        from_ns
    }
}

pub(super) fn by_revision(ledger: &Ledger<'_>, service: &str) -> BTreeMap<i64, Vec<String>> {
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
