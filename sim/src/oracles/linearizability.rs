//! Checks that operations are linearizable: each appears to take effect at one point between its
//! request and its response.
//!
//! This does not require a search, because every response contains a revision, which gives each
//! operation a place in the order: a write is at its revision, a read directly after it. It is
//! sufficient to check that
//!
//! * this order respects real time,
//! * each response is the one that the model gives at its place, and
//! * each revision is explained by exactly one request, or by a lease that ended.
//!
//! A request with an unknown outcome may explain one revision or none. Serializable reads may be
//! stale, but their results must be consistent and must not depend on later requests.

use std::collections::BTreeMap;

use quorate_core::{
    Error,
    kv::{Event, KeyValue, LeaseId},
    response::OpResponse,
};

use super::{
    Finding,
    floors::{Floor, Shown, floors, place},
    ledger::{Ledger, Revision},
    matching,
    model::State,
    seconds,
};
use crate::history::{
    Body, History, Operation, Request, Response, Text, result_text, without_prev,
};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations_with_writes();
    let ledger = Ledger::of(history)?;
    let floors = floors(&operations, &ledger);
    check_order(&operations, &floors)?;
    let mut replay = Replay {
        ledger: &ledger,
        operations: &operations,
        unclaimed: Vec::new(),
    };
    let mut writers = replay.check_answers()?;
    if let Some(keys) = history.keys_beside_programs() {
        let is_known =
            |revision: &Revision| revision.events.iter().any(|it| keys.contains(it.key()));
        replay.unclaimed.retain(|(it, _)| is_known(it));
    }
    writers.extend(replay.explain(&floors)?);
    check_future(&operations, &ledger, &writers)
}

/// The operation that wrote each revision, by its index in the list of operations.
type Writers = BTreeMap<i64, usize>;

/// The revision that each operation read.
type Readers = Vec<(i64, usize)>;

/// Checks that operations are ordered after everything that was acknowledged or observed before
/// them.
fn check_order(operations: &[Operation<'_>], floors: &[Option<Floor>]) -> Result<(), Finding> {
    for (operation, floor) in operations.iter().zip(floors) {
        let (Some((_, response)), Some(floor)) = (operation.acknowledged(), *floor) else {
            continue;
        };
        if !operation.is_linearizable() || place(operation, response) >= floor.place {
            continue;
        }
        let (how, records) = match floor.shown_by {
            Shown::Answer(at) => {
                let earlier = &operations[at];
                let how = format!("op{} had returned", earlier.id);
                (how, earlier.records())
            }
            Shown::Seen(record) => ("a member or watch had reported".to_owned(), vec![record]),
        };
        let text = format!(
            "op{} is ordered at revision {}, but {how} revision {} before op{} was sent",
            operation.id,
            response.revision,
            floor.place / 2,
            operation.id,
        );
        return Finding::err(text, operation.records().into_iter().chain(records));
    }
    Ok(())
}

/// Replays all revisions and checks the operations at their places.
struct Replay<'a> {
    ledger: &'a Ledger<'a>,
    operations: &'a [Operation<'a>],
    /// Revisions that no successful operation claims, with the requests of unknown outcome that
    /// could have written them.
    unclaimed: Vec<(&'a Revision, Vec<usize>)>,
}

impl<'a> Replay<'a> {
    /// Compares every response with the model. Returns the writer of each claimed revision and
    /// collects the unclaimed revisions.
    fn check_answers(&mut self) -> Result<Writers, Finding> {
        let (mut writers, readers) = self.claims()?;
        let mut readers = readers.into_iter().peekable();
        let requests = self.operations.iter().map(|operation| operation.request);
        let mut state = self.ledger.first_state().with_leases_of(requests);
        self.check_reads(&state, i64::MIN, self.ledger.first(), &mut readers)?;
        for revision in self.ledger.revisions() {
            match writers.get(&revision.number) {
                Some(&at) => self.check_write(&state, revision, &self.operations[at])?,
                None if is_lease_end(&state, revision) => {}
                None => self
                    .unclaimed
                    .push((revision, self.possible_writers(&state, revision))),
            }
            state.apply(&revision.events);
            self.check_reads(&state, revision.number, revision.number, &mut readers)?;
        }
        writers.retain(|revision, _| self.ledger.get(*revision).is_some());
        Ok(writers)
    }

    /// The writers of all revisions, and the readers ordered by revision, according to the
    /// responses.
    fn claims(&self) -> Result<(Writers, Readers), Finding> {
        let (mut writers, mut readers) = (Writers::new(), Readers::new());
        for (at, operation) in self.operations.iter().enumerate() {
            let Some((_, response)) = operation.acknowledged() else {
                continue;
            };
            if !reads_or_writes_keys(operation.request) {
                continue;
            }
            if response.revision > self.ledger.last() {
                let text = format!(
                    "op{} returned revision {}, which was never committed",
                    operation.id, response.revision
                );
                return Finding::err(text, operation.records());
            }
            if !operation.wrote() {
                readers.push((read_revision(operation.request, response), at));
                continue;
            }
            if let Some(other) = writers.insert(response.revision, at) {
                let other: &Operation<'_> = &self.operations[other];
                let text = format!(
                    "op{} and op{} both wrote revision {}",
                    other.id, operation.id, response.revision
                );
                return Finding::err(text, operation.records().into_iter().chain(other.records()));
            }
        }
        readers.sort_unstable();
        Ok((writers, readers))
    }

    /// Checks the reads at the revisions from `from` to `to`, which all have the same `state`.
    fn check_reads(
        &self,
        state: &State,
        from: i64,
        to: i64,
        readers: &mut std::iter::Peekable<std::vec::IntoIter<(i64, usize)>>,
    ) -> Result<(), Finding> {
        while let Some((_, at)) = readers.next_if(|reader| (from..=to).contains(&reader.0)) {
            let operation = &self.operations[at];
            let Some(op) = operation.request.op() else {
                continue;
            };
            let (mut expected, _) = state.outcome(&op);
            if let (Ok(OpResponse::Range(range)), Some((_, response))) =
                (&mut expected, operation.acknowledged())
            {
                range.revision = response.revision;
            }
            compare_answers(operation, &expected, to)?;
        }
        Ok(())
    }

    fn check_write(
        &self,
        before: &State,
        revision: &Revision,
        operation: &Operation<'_>,
    ) -> Result<(), Finding> {
        let Some(op) = operation.request.op() else {
            return Ok(());
        };
        let (expected, events) = before.outcome(&op);
        compare_answers(operation, &expected, revision.number)?;
        if revision.seen_ns < operation.invoke_ns {
            let text = format!(
                "op{} returned revision {}, which existed before the request was sent",
                operation.id, revision.number
            );
            let records = operation.records().into_iter().chain([revision.record]);
            return Finding::err(text, records);
        }
        if same_changes(&events, &revision.events) {
            return Ok(());
        }
        let text = format!(
            "op{} returned revision {}, which contains other changes: {}",
            operation.id,
            revision.number,
            words(&revision.events),
        );
        Finding::err(
            text,
            operation.records().into_iter().chain([revision.record]),
        )
    }

    /// The requests with unknown outcome that were sent before `revision` was observed and would
    /// have had the same effect.
    fn possible_writers(&self, before: &State, revision: &Revision) -> Vec<usize> {
        let possible = |operation: &Operation<'_>| {
            operation.is_unknown()
                && operation.invoke_ns <= revision.seen_ns
                && operation.request.may_change(revision.events[0].key())
                && operation.request.op().is_some_and(|op| {
                    let (_, events) = before.outcome(&op);
                    same_changes(&events, &revision.events)
                })
        };
        let operations = self.operations.iter().enumerate();
        operations
            .filter(|(_, operation)| possible(operation))
            .map(|(at, _)| at)
            .collect()
    }

    /// Finds a request for each revision that no successful operation claims.
    fn explain(&self, floors: &[Option<Floor>]) -> Result<Writers, Finding> {
        let candidates: Vec<Vec<usize>> = self
            .unclaimed
            .iter()
            .map(|(revision, writers)| {
                let in_time =
                    |at: &usize| floors[*at].is_none_or(|floor| floor.place <= revision.number * 2);
                writers.iter().copied().filter(in_time).collect()
            })
            .collect();
        match matching::assign(&candidates) {
            Ok(writers) => Ok(writers
                .into_iter()
                .map(|(at, writer)| (self.unclaimed[at].0.number, writer))
                .collect()),
            Err(at) => {
                let (revision, writers) = &self.unclaimed[at];
                let text = format!(
                    "no request explains revision {}, which changed {}",
                    revision.number,
                    words(&revision.events),
                );
                let near = writers
                    .iter()
                    .flat_map(|writer| self.operations[*writer].records());
                Finding::err(text, near.chain([revision.record]))
            }
        }
    }
}

/// Checks that no response depends on a write that was sent later. The order already guarantees
/// that for linearizable operations, but not for serializable reads.
fn check_future(
    operations: &[Operation<'_>],
    ledger: &Ledger<'_>,
    writers: &Writers,
) -> Result<(), Finding> {
    // Running maximum of the request times of all writes: revision, time, writer.
    let mut latest: Vec<(i64, u64, usize)> = Vec::new();
    for revision in ledger.revisions() {
        let Some(&writer) = writers.get(&revision.number) else {
            continue;
        };
        let invoke_ns = operations[writer].invoke_ns;
        if latest.last().is_none_or(|last| last.1 < invoke_ns) {
            latest.push((revision.number, invoke_ns, writer));
        }
    }
    for operation in operations
        .iter()
        .filter(|operation| reads_or_writes_keys(operation.request))
    {
        let Some((return_ns, response)) = operation.acknowledged() else {
            continue;
        };
        let before = latest.partition_point(|(revision, ..)| *revision <= response.revision);
        let Some((revision, invoke_ns, writer)) = before.checked_sub(1).map(|at| latest[at]) else {
            continue;
        };
        if invoke_ns > return_ns {
            let text = format!(
                "op{} saw revision {revision} at {}, before its writer op{} was sent",
                operation.id,
                seconds(return_ns),
                operations[writer].id,
            );
            let records = operation
                .records()
                .into_iter()
                .chain(operations[writer].records());
            return Finding::err(text, records);
        }
    }
    Ok(())
}

fn reads_or_writes_keys(request: &Request) -> bool {
    matches!(
        request,
        Request::Put(_)
            | Request::Delete(_)
            | Request::Range(_)
            | Request::Txn(_)
            | Request::Queue(_)
    )
}

/// The revision that the response shows.
fn read_revision(request: &Request, response: &Response) -> i64 {
    match request {
        Request::Range(range) if range.request.revision > 0 => range.request.revision,
        _ => response.revision,
    }
}

fn compare_answers(
    operation: &Operation<'_>,
    expected: &Result<OpResponse, Error>,
    revision: i64,
) -> Result<(), Finding> {
    let Some(body) = operation.body() else {
        return Ok(());
    };
    let expected = match expected {
        Ok(response) if *body == Body::Kv(response.clone()) => return Ok(()),
        Ok(response) => result_text(response),
        Err(error) => error.to_string(),
    };
    let text = format!(
        "op{} should have returned `{expected}` at revision {revision}",
        operation.id
    );
    Finding::err(text, operation.records())
}

/// Whether a revision only deletes keys of ended leases, and all keys of each of them.
fn is_lease_end(before: &State, revision: &Revision) -> bool {
    let deleted = |kv: &KeyValue| {
        let mut events = revision.events.iter();
        events.any(|event| matches!(event, Event::Delete { .. }) && event.key() == &kv.key)
    };
    let has_ended = |lease: i64| {
        let is_told = revision
            .ended
            .as_ref()
            .is_none_or(|ended| ended.contains(&lease));
        lease != 0 && is_told && before.attached(lease).all(deleted)
    };
    revision.events.iter().all(|event| {
        matches!(event, Event::Delete { .. })
            && before
                .get(event.key())
                .is_some_and(|kv| has_ended(kv.lease.map_or(0, LeaseId::get)))
    })
}

/// Whether the events are equal, ignoring the previous states.
fn same_changes(some: &[Event], others: &[Event]) -> bool {
    some.len() == others.len()
        && some
            .iter()
            .zip(others)
            .all(|(a, b)| without_prev(a) == without_prev(b))
}

fn words(events: &[Event]) -> String {
    let events: Vec<String> = events
        .iter()
        .map(|event| without_prev(event).text())
        .collect();
    format!("`{}`", events.join(" ; "))
}
