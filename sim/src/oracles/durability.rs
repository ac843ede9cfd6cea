//! Checks that acknowledged or observed writes are never lost: a later linearizable read returns
//! each key at the known revision or a newer one, unless a request may have deleted the key, and
//! revisions never decrease. This check uses the responses only, not the log.

use std::collections::BTreeMap;

use bytes::Bytes;
use quorate_core::{
    kv::{Event, KeyRange, KeyValue},
    request::{Op, TxnRequest},
    response::{OpResponse, TxnResponse},
};

use super::{Finding, seconds};
use crate::history::{Body, History, Operation, Request, Response, Text, What};

pub(super) fn check(history: &History) -> Result<(), Finding> {
    let operations = history.operations_with_writes();
    let known = Known::of(history, &operations);
    for operation in operations
        .iter()
        .filter(|operation| operation.is_linearizable())
    {
        let Some((_, response)) = operation.acknowledged() else {
            continue;
        };
        known.check_revision(operation, response)?;
        if let (Request::Range(range), Body::Kv(OpResponse::Range(found))) =
            (operation.request, &response.body)
            && range.request.revision == 0
            && !range.request.count_only
            && !range.request.filter.is_set()
        {
            known.check_read(operation, &range.request.range, found.more, &found.kvs)?;
        }
    }
    Ok(())
}

/// A put that a client has observed.
struct Seen {
    /// Time of the observation, nanoseconds.
    at_ns: u64,
    mod_revision: i64,
    record: usize,
}

/// Everything that clients have observed.
struct Known<'a> {
    /// The latest observed put of each key over time. Times and revisions both increase.
    puts: BTreeMap<Bytes, Vec<Seen>>,
    /// The highest acknowledged revision over time: time, revision, record.
    revisions: Vec<(u64, i64, usize)>,
    /// The operations that may have deleted each key.
    enders: BTreeMap<Bytes, Vec<&'a Operation<'a>>>,
    /// The keys with which the lineage has begun. Their leases may end at any time.
    inherited: &'a [KeyValue],
}

impl<'a> Known<'a> {
    fn of(history: &'a History, operations: &'a [Operation<'a>]) -> Self {
        let mut known = Self {
            puts: BTreeMap::new(),
            revisions: Vec::new(),
            enders: BTreeMap::new(),
            inherited: history.beginning().map_or(&[], |(it, _)| &it.kvs),
        };
        let by_return: BTreeMap<usize, &Operation<'_>> = operations
            .iter()
            .filter_map(|operation| Some((operation.end?.1, operation)))
            .collect();
        for (record, entry) in history.records().iter().enumerate() {
            match &entry.what {
                What::Return { .. } => {
                    if let Some(operation) = by_return.get(&record) {
                        known.note_answer(operation, record);
                    }
                }
                What::WatchEvents { events, .. } => {
                    for event in events {
                        if let Event::Put { kv, .. } = event {
                            known.note(entry.at_ns, &kv.key, kv.mod_revision, record);
                        }
                    }
                }
                _ => {}
            }
        }
        for key in known.puts.keys() {
            let may = |operation: &&Operation<'_>| {
                operation.may_have_happened() && may_end(operation.request, key)
            };
            known
                .enders
                .insert(key.clone(), operations.iter().filter(may).collect());
        }
        if let Some(keys) = history.keys_beside_programs() {
            known.puts.retain(|key, _| keys.contains(key));
        }
        known
    }

    fn note_answer(&mut self, operation: &Operation<'_>, record: usize) {
        let Some((at_ns, response)) = operation.acknowledged() else {
            return;
        };
        if operation.wrote()
            && self
                .revisions
                .last()
                .is_none_or(|last| last.1 < response.revision)
        {
            self.revisions.push((at_ns, response.revision, record));
        }
        let mut note = |key, revision| self.note(at_ns, key, revision, record);
        match (operation.request, &response.body) {
            (Request::Put(put), _) => note(&put.key, response.revision),
            (Request::Txn(txn), Body::Kv(OpResponse::Txn(result))) => {
                let keys = put_keys(txn, result).into_iter();
                keys.for_each(|key| note(key, response.revision));
            }
            (_, Body::Kv(OpResponse::Range(found))) => {
                let kvs = found.kvs.iter();
                kvs.for_each(|kv| note(&kv.key, kv.mod_revision));
            }
            _ => {}
        }
    }

    fn note(&mut self, at_ns: u64, key: &Bytes, mod_revision: i64, record: usize) {
        let puts = self.puts.entry(key.clone()).or_default();
        if puts
            .last()
            .is_none_or(|last| last.mod_revision < mod_revision)
        {
            puts.push(Seen {
                at_ns,
                mod_revision,
                record,
            });
        }
    }

    /// The response's revision must not be lower than one acknowledged before the request.
    fn check_revision(
        &self,
        operation: &Operation<'_>,
        response: &Response,
    ) -> Result<(), Finding> {
        let before = self
            .revisions
            .partition_point(|known| known.0 < operation.invoke_ns);
        let Some((at_ns, revision, record)) = before.checked_sub(1).map(|at| self.revisions[at])
        else {
            return Ok(());
        };
        if response.revision >= revision {
            return Ok(());
        }
        let text = format!(
            "op{} returned revision {}, but revision {revision} had been acknowledged at {}",
            operation.id,
            response.revision,
            seconds(at_ns),
        );
        Finding::err(text, operation.records().into_iter().chain([record]))
    }

    /// Each put that was known before the read must be in the result, or replaced by a newer one,
    /// unless the key may have been deleted.
    fn check_read(
        &self,
        read: &Operation<'_>,
        keys: &KeyRange,
        more: bool,
        kvs: &[KeyValue],
    ) -> Result<(), Finding> {
        for (key, puts) in self.puts.iter().filter(|(key, _)| keys.contains(key)) {
            let before = puts.partition_point(|seen| seen.at_ns < read.invoke_ns);
            let Some(seen) = before.checked_sub(1).map(|at| &puts[at]) else {
                continue;
            };
            let found = match kvs.iter().find(|kv| kv.key == *key) {
                Some(kv) if kv.mod_revision >= seen.mod_revision => continue,
                Some(kv) => format!("revision {}", kv.mod_revision),
                None if more || self.may_have_ended(key, seen, read) => continue,
                None => "nothing".into(),
            };
            let text = format!(
                "{} had revision {} at {}, but op{} found {found}",
                key.text(),
                seen.mod_revision,
                seconds(seen.at_ns),
                read.id,
            );
            return Finding::err(text, read.records().into_iter().chain([seen.record]));
        }
        Ok(())
    }

    fn may_have_ended(&self, key: &Bytes, seen: &Seen, read: &Operation<'_>) -> bool {
        let end_ns = read.end.map_or(u64::MAX, |(at_ns, _, _)| at_ns);
        let is_leased = |kv: &KeyValue| {
            kv.key == *key && kv.mod_revision == seen.mod_revision && kv.lease.is_some()
        };
        self.inherited.iter().any(is_leased)
            || self.enders[key].iter().any(|ender| {
                ender.invoke_ns <= end_ns
                    && ender.acknowledged().is_none_or(|(_, response)| {
                        response.body.wrote() && response.revision >= seen.mod_revision
                    })
            })
    }
}

/// The keys that the executed branches of a transaction have put.
fn put_keys<'a>(txn: &'a TxnRequest, result: &TxnResponse) -> Vec<&'a Bytes> {
    let branch = if result.succeeded {
        &txn.success
    } else {
        &txn.failure
    };
    let ops = branch.iter().zip(&result.responses);
    let keys = ops.flat_map(|(op, result)| match (op, result) {
        (Op::Put(put), _) => vec![&put.key],
        (Op::Txn(txn), OpResponse::Txn(result)) => put_keys(txn, result),
        _ => Vec::new(),
    });
    keys.collect()
}

/// Whether `request` could delete `key`, directly or by attaching it to a lease.
fn may_end(request: &Request, key: &Bytes) -> bool {
    request.ops().iter().any(|op| match op {
        Op::Put(put) => put.key == *key && put.lease.is_some(),
        Op::DeleteRange(delete) => delete.range.contains(key),
        Op::Range(_) | Op::Txn(_) => false,
    })
}
