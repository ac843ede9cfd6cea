//! The committed changes of a run, in order.

use std::{collections::BTreeMap, iter::Peekable, slice};

use quorate_core::kv::{Event, KeyRange, KeyValue};

use super::{Finding, model::State, seconds};
use crate::history::{History, LeaseChange, What, without_prev};

/// Every revision with its changes, from the first write on, without gaps. Taken from the committed
/// entries or, if the history has none, from watches of all keys.
pub(super) struct Ledger<'a> {
    /// The revision before the first write, and its keys.
    first: i64,
    first_kvs: &'a [KeyValue],
    /// Starts with the revision after `first`.
    revisions: Vec<Revision>,
    /// The committed entries in log order; empty if the history has none.
    pub(super) log: Vec<LogEntry<'a>>,
}

/// The changes of one revision.
pub(super) struct Revision {
    /// Its number.
    pub(super) number: i64,
    /// The events in order. Each has the state of its key before the revision.
    pub(super) events: Vec<Event>,
    /// Leases that ended in this revision; `None` if unknown.
    pub(super) ended: Option<Vec<i64>>,
    /// Time of the first observation, nanoseconds, and its record.
    pub(super) seen_ns: u64,
    pub(super) record: usize,
}

/// A committed entry.
pub(super) struct LogEntry<'a> {
    pub(super) term: u64,
    pub(super) revision: i64,
    pub(super) events: &'a [Event],
    pub(super) leases: &'a [LeaseChange],
    pub(super) at_ns: u64,
    pub(super) record: usize,
}

/// The revision of an empty key space.
const FIRST_REVISION: i64 = 1;

impl<'a> Ledger<'a> {
    pub(super) fn of(history: &'a History) -> Result<Self, Finding> {
        let (inherited, first_kvs) = match history.beginning() {
            Some((beginning, _)) => (beginning.revision, &beginning.kvs[..]),
            None => (FIRST_REVISION, &[][..]),
        };
        let first = history.raised_revision().unwrap_or(inherited);
        let log = committed(history, inherited, first)?;
        let mut seen: BTreeMap<i64, Revision> = BTreeMap::new();
        if log.is_empty() {
            watched(history, &mut seen)?;
        }
        for entry in log.iter().filter(|entry| !entry.events.is_empty()) {
            let events = entry.events.iter().map(without_prev).collect();
            let revision = Revision {
                number: entry.revision,
                events,
                ended: Some(ended(entry.leases)),
                seen_ns: entry.at_ns,
                record: entry.record,
            };
            note(&mut seen, revision)?;
        }
        let mut revisions: Vec<Revision> = seen.into_values().collect();
        for (expected, revision) in (first + 1..).zip(&revisions) {
            if revision.number != expected {
                let text = format!("the changes of revision {expected} are missing");
                return Finding::err(text, [revision.record]);
            }
        }
        fill_prev(State::at(first, first_kvs), &mut revisions);
        Ok(Self {
            first,
            first_kvs,
            revisions,
            log,
        })
    }

    /// The revision before the first write: 1, or that with which a restored cluster begins.
    pub(super) fn first(&self) -> i64 {
        self.first
    }

    /// The key space at this revision.
    pub(super) fn first_state(&self) -> State {
        State::at(self.first, self.first_kvs)
    }

    /// The keys at this revision.
    pub(super) fn first_kvs(&self) -> &'a [KeyValue] {
        self.first_kvs
    }

    /// The latest revision.
    pub(super) fn last(&self) -> i64 {
        self.revisions
            .last()
            .map_or(self.first, |revision| revision.number)
    }

    /// The changes of `revision`. `None` for the first revision, and for unknown ones.
    pub(super) fn get(&self, revision: i64) -> Option<&Revision> {
        let at = revision.checked_sub(self.first + 1)?;
        self.revisions.get(usize::try_from(at).ok()?)
    }

    /// The revisions from `from` to `to`, both inclusive, in order.
    pub(super) fn between(&self, from: i64, to: i64) -> impl Iterator<Item = &Revision> {
        let first = self
            .revisions
            .partition_point(move |revision| revision.number < from);
        self.revisions[first..]
            .iter()
            .take_while(move |revision| revision.number <= to)
    }

    /// All revisions, in order.
    pub(super) fn revisions(&self) -> &[Revision] {
        &self.revisions
    }

    /// The latest revision that had been observed at this time.
    pub(super) fn newest_at(&self, at_ns: u64) -> i64 {
        let there = self.revisions.iter();
        let there = there.take_while(|revision| revision.seen_ns <= at_ns);
        there.last().map_or(self.first, |revision| revision.number)
    }

    /// Iterates over the states of the key space by increasing revision.
    pub(super) fn states(&self) -> States<'_> {
        States {
            state: self.first_state(),
            revisions: self.revisions.iter().peekable(),
        }
    }

    /// Compares `kvs` with the keys at `revision`. Returns the first pair that differs: what `kvs`
    /// has, and what is expected.
    pub(super) fn difference(
        &self,
        revision: i64,
        kvs: &[KeyValue],
    ) -> Option<(Option<KeyValue>, Option<KeyValue>)> {
        let expected: Vec<_> = self.states().at(revision).iter().cloned().collect();
        let mut pairs =
            (0..kvs.len().max(expected.len())).map(|at| (kvs.get(at), expected.get(at)));
        let (found, expected) = pairs.find(|(found, expected)| found != expected)?;
        Some((found.cloned(), expected.cloned()))
    }

    /// Whether revisions have the time of their first application, so that they cannot have been
    /// visible earlier.
    pub(super) fn knows_commit_times(&self) -> bool {
        !self.log.is_empty()
    }
}

/// Returned by [`Ledger::states`].
pub(super) struct States<'a> {
    state: State,
    revisions: Peekable<slice::Iter<'a, Revision>>,
}

impl States<'_> {
    /// The key space at `revision`, which must not be lower than in the previous call.
    pub(super) fn at(&mut self, revision: i64) -> &State {
        while let Some(next) = self.revisions.next_if(|next| next.number <= revision) {
            self.state.apply(&next.events);
        }
        &self.state
    }
}

/// The committed entries. Checks that their revisions are consecutive, except for a raise from the `inherited` revision
/// to the `first` one before any write.
fn committed(history: &History, inherited: i64, first: i64) -> Result<Vec<LogEntry<'_>>, Finding> {
    let mut by_index: BTreeMap<u64, LogEntry<'_>> = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        let What::Committed {
            index,
            term,
            revision,
            events,
            leases,
        } = &entry.what
        else {
            continue;
        };
        let entry = LogEntry {
            term: *term,
            revision: *revision,
            events,
            leases,
            at_ns: entry.at_ns,
            record,
        };
        if let Some(first) = by_index.get(index) {
            if (first.revision, first.events, first.leases) != (*revision, events, leases) {
                let text = format!("members saw different changes at log index {index}");
                return Finding::err(text, [first.record, record]);
            }
            continue;
        }
        by_index.insert(*index, entry);
    }
    let mut last = inherited;
    for (index, entry) in &by_index {
        if (last, entry.revision) == (inherited, first) {
            last = first;
        }
        let expected = last + i64::from(!entry.events.is_empty());
        let other = entry
            .events
            .iter()
            .find(|event| event.mod_revision() != entry.revision);
        if entry.revision != expected || other.is_some() {
            let text = format!(
                "the entry at log index {index} should have revision {expected}, not {}",
                other.map_or(entry.revision, Event::mod_revision),
            );
            return Finding::err(text, [entry.record]);
        }
        last = entry.revision;
    }
    Ok(by_index.into_values().collect())
}

/// Collects the revisions delivered by watches of all keys without filters.
fn watched(history: &History, seen: &mut BTreeMap<i64, Revision>) -> Result<(), Finding> {
    let mut parts: BTreeMap<u64, Vec<Event>> = BTreeMap::new();
    for (record, entry) in history.records().iter().enumerate() {
        match &entry.what {
            What::WatchOpen(open)
                if is_everything(&open.keys) && !open.no_put && !open.no_delete =>
            {
                parts.insert(open.watch, Vec::new());
            }
            What::WatchEvents {
                watch,
                fragment,
                events,
                ..
            } => {
                let Some(part) = parts.get_mut(watch) else {
                    continue;
                };
                part.extend(events.iter().map(without_prev));
                if *fragment {
                    continue;
                }
                let events = std::mem::take(part);
                for chunk in events.chunk_by(|a, b| a.mod_revision() == b.mod_revision()) {
                    let revision = Revision {
                        number: chunk[0].mod_revision(),
                        events: chunk.to_vec(),
                        ended: None,
                        seen_ns: entry.at_ns,
                        record,
                    };
                    note(seen, revision)?;
                }
            }
            _ => {}
        }
    }
    Ok(())
}

/// Whether the set contains every key.
fn is_everything(keys: &KeyRange) -> bool {
    matches!(keys, KeyRange::From(start) if start[..] == *b"\0")
}

/// Adds a revision, or compares it with an earlier observation.
fn note(seen: &mut BTreeMap<i64, Revision>, revision: Revision) -> Result<(), Finding> {
    let Some(first) = seen.get(&revision.number) else {
        seen.insert(revision.number, revision);
        return Ok(());
    };
    if first.events == revision.events {
        return Ok(());
    }
    let text = format!(
        "the changes of revision {} observed at {} and at {} differ",
        revision.number,
        seconds(first.seen_ns),
        seconds(revision.seen_ns),
    );
    Finding::err(text, [first.record, revision.record])
}

fn ended(changes: &[LeaseChange]) -> Vec<i64> {
    let ended = |change: &LeaseChange| match change {
        LeaseChange::Ended { lease } => Some(*lease),
        _ => None,
    };
    changes.iter().filter_map(ended).collect()
}

/// Sets the previous state of all events.
fn fill_prev(mut state: State, revisions: &mut [Revision]) {
    for revision in revisions {
        for event in &mut revision.events {
            let before = state.get(event.key()).cloned();
            match event {
                Event::Put { prev, .. } | Event::Delete { prev, .. } => *prev = before,
            }
        }
        state.apply(&revision.events);
    }
}
