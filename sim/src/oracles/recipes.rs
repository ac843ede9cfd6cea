//! Checks the locks, elections and caches of the client library.
//!
//! * A program acquires a lock, or is observed as the leader, only after its key was the oldest in the queue.
//!   Its token is the revision that created this key, and nobody else gets it.
//! * A write to `QUEUE-fenced` has the token of the holder at the revision of the write.
//! * A cache has exactly the keys of its revision.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_core::kv::KeyValue;

use super::{Finding, ledger::Ledger};
use crate::history::{History, NodeEvent, Text as _, below};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    if !history.has_programs() {
        return Ok(());
    }
    let ledger = Ledger::of(history)?;
    let (mut queues, mut acquired) = (BTreeMap::new(), BTreeSet::new());
    for (record, node, event) in history.node_events() {
        let (queue, token, value) = match event {
            NodeEvent::Acquires { queue, token } => (queue, *token, None),
            NodeEvent::Observes {
                queue,
                token,
                value,
            } => (queue, *token, Some(value)),
            _ => continue,
        };
        if !queues.contains_key(queue) {
            queues.insert(queue, holders(&ledger, queue)?);
        }
        let mut so_far = queues[queue]
            .iter()
            .take_while(|(since, _)| *since < record);
        if !so_far
            .any(|(_, kv)| kv.create_revision == token && value.is_none_or(|it| *it == kv.value))
        {
            return Finding::err(
                format!(
                    "{node} {}, but no such key was the first in the queue",
                    event.text()
                ),
                [record],
            );
        }
        if value.is_none() && !acquired.insert(token) {
            return Finding::err(format!("the token {token} was acquired twice"), [record]);
        }
    }
    check_caches(history, &ledger)
}

/// Returns the first key of a queue at each revision, with the record of this revision. Checks the fenced
/// writes.
fn holders(ledger: &Ledger<'_>, queue: &Bytes) -> Result<Vec<(usize, KeyValue)>, Finding> {
    let (places, fenced) = (below(queue), Bytes::from([queue, &b"-fenced"[..]].concat()));
    let (mut states, mut holders) = (ledger.states(), Vec::new());
    for revision in ledger.revisions() {
        let state = states.at(revision.number);
        let first = state
            .iter()
            .filter(|kv| places.contains(&kv.key))
            .min_by_key(|kv| kv.create_revision);
        if let Some(written) = state
            .get(&fenced)
            .filter(|kv| kv.mod_revision == revision.number)
            && first.is_none_or(|kv| written.value != kv.create_revision.to_string())
        {
            return Finding::err(
                format!("{} was written without the lock", written.text()),
                [revision.record],
            );
        }
        holders.extend(first.map(|kv| (revision.record, kv.clone())));
    }
    Ok(holders)
}

fn check_caches(history: &History, ledger: &Ledger<'_>) -> Result<(), Finding> {
    let caches = history
        .node_events()
        .filter_map(|(record, _, event)| match event {
            NodeEvent::Caches {
                prefix,
                revision,
                kvs,
            } => Some((*revision, prefix, kvs, record)),
            _ => None,
        });
    let (mut caches, mut states) = (caches.collect::<Vec<_>>(), ledger.states());
    caches.sort_by_key(|(revision, ..)| *revision);
    for (revision, prefix, kvs, record) in caches {
        if !states
            .at(revision)
            .iter()
            .filter(|kv| kv.key.starts_with(prefix))
            .eq(kvs)
        {
            return Finding::err(
                format!("a cache has other keys than those of its revision {revision}"),
                [record],
            );
        }
    }
    Ok(())
}
