//! Checks that no client starves beside a flood of writes.
//!
//! Simulated members need no time for their work, so this counts the entries that are committed between
//! a put and its own entry. In the order of arrival, that would be the rest of the flood.

use std::collections::BTreeMap;

use super::Finding;
use crate::{
    history::{History, Request, Told, What},
    plan::Duty,
};

/// While a put travels, waits for a turn and is committed, each member may fill its window this often.
const WINDOWS_MAX: u64 = 4;

/// The entries of leaders, and those of a flow that finishes its turn.
const OTHER_ENTRIES_MAX: u64 = 30;

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let Some(window) = window(history) else {
        return Ok(());
    };
    let most = WINDOWS_MAX * window * history.members().len() as u64 + OTHER_ENTRIES_MAX;
    // By record: the term and the index of the newest entry. By revision: its record.
    let (mut entries, mut records) = (BTreeMap::new(), BTreeMap::new());
    for (record, entry) in history.records().iter().enumerate() {
        if let What::Committed {
            index,
            term,
            revision,
            ..
        } = entry.what
        {
            entries.insert(record, (term, index));
            records.entry(revision).or_insert(record);
        }
    }
    let periods = history.periods(Duty::Service);
    for put in history.operations() {
        let (Request::Put(_), Some((end_ns, response))) = (put.request, put.acknowledged()) else {
            continue;
        };
        let before = entries.range(..put.invoke_record).next_back();
        let (Some((_, before)), Some(record)) = (before, records.get(&response.revision)) else {
            continue;
        };
        let (term, index) = entries[record];
        let between = index.saturating_sub(before.1 + 1);
        let is_owed = (periods.iter()).any(|it| it.covers(put.member, put.invoke_ns, end_ns));
        // A put is proposed again after a change of the leader, which other oracles judge.
        if is_owed && term == before.0 && between > most {
            let text = format!(
                "op{} waited for {between} other entries, although at most {most} may come first",
                put.id
            );
            return Finding::err(text, [put.invoke_record, *record]);
        }
    }
    Ok(())
}

fn window(history: &History) -> Option<u64> {
    history.reports().find_map(|(.., told)| match told {
        Told::Flooded { window, .. } => Some(*window),
        _ => None,
    })
}
