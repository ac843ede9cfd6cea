//! Checks errors of the Lock and Election services: that there is no leader, that another client
//! leads, or that the caller's key is gone must have been true at some time during the call.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::kv::{Event, KeyRange, KeyValue};

use crate::{
    history::{Operation, Outcome, QueueCall, Request, reason},
    oracles::{Finding, ledger::Ledger},
};

/// Does nothing if the history does not contain the times of commits.
pub(super) fn check_refusals(
    operations: &[Operation<'_>],
    ledger: &Ledger<'_>,
) -> Result<(), Finding> {
    let refusals: Vec<Refusal<'_>> = operations
        .iter()
        .filter_map(|operation| Refusal::of(operation, ledger))
        .collect();
    if refusals.is_empty() || !ledger.knows_commit_times() {
        return Ok(());
    }
    let places = Places::of(&refusals, ledger);
    for refusal in refusals {
        if !refusal.is_right(&places) {
            let (id, text) = (refusal.operation.id, refusal.text);
            let text = format!("op{id} failed with `{text}`, which was not true during the call");
            return Finding::err(text, refusal.operation.records());
        }
    }
    Ok(())
}

/// A failed call.
struct Refusal<'a> {
    operation: &'a Operation<'a>,
    call: &'a QueueCall,
    text: &'a str,
    /// The range of revisions that existed during the call.
    from: i64,
    to: i64,
}

impl<'a> Refusal<'a> {
    fn of(operation: &'a Operation<'a>, ledger: &Ledger<'_>) -> Option<Self> {
        let (Request::Queue(queueing), Some((end_ns, _, outcome))) =
            (operation.request, operation.end)
        else {
            return None;
        };
        let (Outcome::Unknown(text) | Outcome::Failed(text)) = outcome else {
            return None;
        };
        Some(Self {
            operation,
            call: queueing.call(),
            text,
            from: ledger.newest_at(operation.invoke_ns.saturating_sub(1)),
            to: ledger.newest_at(end_ns),
        })
    }

    fn is_right(&self, places: &Places<'_>) -> bool {
        match (self.text, self.call) {
            (reason::NO_LEADER, QueueCall::Leader { .. }) => {
                let below = self.call.below().expect("the call has a name");
                places.were(self, |there| !there.keys().any(|key| below.contains(key)))
            }
            (reason::NOT_LEADER, QueueCall::Proclaim { place, .. }) => {
                places.were(self, |there| there.get(&place.key) != Some(&place.created))
            }
            (reason::SESSION_EXPIRED, QueueCall::Lock { .. })
            | (reason::NOT_LEADER, QueueCall::Campaign { .. }) => {
                let key = self.call.key().expect("the call creates a key");
                places.lost(self, &key)
            }
            _ => true,
        }
    }
}

/// All changes of the keys that failed calls refer to, by revision.
struct Places<'a> {
    /// The keys before the first change.
    first: &'a [KeyValue],
    events: Vec<(i64, &'a Event)>,
}

impl<'a> Places<'a> {
    fn of(refusals: &[Refusal<'_>], ledger: &'a Ledger<'_>) -> Self {
        let about = |refusal: &Refusal<'_>| {
            let key = refusal.call.key().map(KeyRange::Key);
            refusal.call.below().or(key)
        };
        let mut about: Vec<KeyRange> = refusals.iter().filter_map(about).collect();
        about.dedup();
        let is_wanted = |event: &&Event| about.iter().any(|keys| keys.contains(event.key()));
        let mut events = Vec::new();
        for revision in ledger.revisions() {
            let wanted = revision.events.iter().filter(is_wanted);
            events.extend(wanted.map(|event| (revision.number, event)));
        }
        Self {
            first: ledger.first_kvs(),
            events,
        }
    }

    /// Whether the keys, with their create revisions, satisfied `so` at any time during the call.
    fn were(&self, during: &Refusal<'_>, so: impl Fn(&BTreeMap<&Bytes, i64>) -> bool) -> bool {
        let first = self.first.iter().map(|kv| (&kv.key, kv.create_revision));
        let mut there: BTreeMap<_, _> = first.collect();
        let up_to = self.events.partition_point(|(at, _)| *at <= during.to);
        let mut last = 0;
        for (at, event) in &self.events[..up_to] {
            if *at > during.from && *at != last && so(&there) {
                return true;
            }
            last = *at;
            match event {
                Event::Put { kv, .. } => there.insert(&kv.key, kv.create_revision),
                Event::Delete { key, .. } => there.remove(key),
            };
        }
        so(&there)
    }

    /// Whether `key` was deleted during the call.
    fn lost(&self, during: &Refusal<'_>, key: &Bytes) -> bool {
        self.events.iter().any(|(at, event)| {
            let is_it = matches!(event, Event::Delete { key: deleted, .. } if deleted == key);
            is_it && during.from < *at && *at <= during.to
        })
    }
}
