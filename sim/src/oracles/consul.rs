//! Checks the answers of Consul's API. Each has the instances of the revision that is its index, and the index of a
//! reader never falls. Unless the reader accepts an outdated answer, it is also that of a revision during the query.

use std::collections::BTreeMap;

use super::{Finding, dns::by_revision, ledger::Ledger};
use crate::history::{History, NodeEvent, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if !history.has_programs() {
        return Ok(());
    }
    let (ledger, mut services) = (Ledger::of(history)?, BTreeMap::new());
    for (record, entry) in history.records().iter().enumerate() {
        let What::Node {
            event:
                NodeEvent::Lists {
                    member,
                    service,
                    is_stale,
                    known,
                    index,
                    took_ns,
                    addresses,
                },
            ..
        } = &entry.what
        else {
            continue;
        };
        let by_revision = services
            .entry(service)
            .or_insert_with(|| by_revision(&ledger, service));
        // The index must also stand for all later revisions up to the one that was read.
        let current = ledger.newest_at(entry.at_ns.saturating_sub(*took_ns));
        let last = if *is_stale {
            *index
        } else {
            current.max(*index)
        };
        let problem = if index < known {
            format!("after {known}")
        } else if let Some(other) =
            (*index..=last).find(|it| by_revision.get(it) != Some(addresses))
        {
            format!("but {service} had other instances at revision {other}")
        } else {
            continue;
        };
        let text = format!("n{member} has listed {addresses:?} with the index {index}, {problem}");
        return Finding::err(text, [record]);
    }
    Ok(())
}
