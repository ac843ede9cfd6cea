//! A change of a key, and the transactions that make several without overwriting those of others.

use std::{cmp::Reverse, ops::Bound::Excluded};

use bytes::Bytes;
use quorate_client::txn;
use quorate_proto::{
    etcdserverpb::{
        Compare, PutRequest, RequestOp, TxnRequest, compare::CompareResult, request_op::Request,
    },
    mvccpb::KeyValue,
};

use super::store::State;

/// Bytes that are counted for each change and for each request, beside keys and values.
const CHANGE_OVERHEAD_BYTES: usize = 64;
const REQUEST_OVERHEAD_BYTES: usize = 512;

/// What a key has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Content {
    pub(super) value: Bytes,
    /// 0 means none.
    pub(super) lease: i64,
}

impl Content {
    pub(super) fn of(kv: &KeyValue) -> Self {
        Self {
            value: kv.value.clone(),
            lease: kv.lease,
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Change {
    pub(super) key: Bytes,
    /// The revision of `before`, or 0.
    pub(super) seen: i64,
    pub(super) before: Option<Content>,
    pub(super) after: Option<Content>,
}

impl Change {
    pub(super) fn new(key: &Bytes, before: Option<&KeyValue>, after: Option<Content>) -> Self {
        Self {
            key: key.clone(),
            seen: before.map_or(0, |it| it.mod_revision),
            before: before.map(Content::of),
            after,
        }
    }

    pub(super) fn has_effect(&self) -> bool {
        self.before != self.after
    }

    /// The leases before and after; 0 means none.
    pub(super) fn leases(&self) -> [i64; 2] {
        [&self.before, &self.after].map(|it| it.as_ref().map_or(0, |it| it.lease))
    }

    pub(super) fn action(&self) -> &'static str {
        match (&self.before, &self.after) {
            (None, _) => "created",
            (_, None) => "deleted",
            _ => "changed",
        }
    }

    fn is_update(&self) -> bool {
        self.before.is_some() && self.after.is_some()
    }

    /// Whether it is an update that fails if the key does not exist.
    fn keeps_lease(&self) -> bool {
        let [before, after] = self.leases();
        self.is_update() && before == after
    }

    /// Its part of a request.
    pub(super) fn bytes(&self) -> usize {
        let value_bytes = self.after.as_ref().map_or(0, |it| it.value.len());
        2 * self.key.len() + value_bytes + CHANGE_OVERHEAD_BYTES
    }

    fn operation(&self) -> RequestOp {
        match &self.after {
            None => txn::delete(&self.key),
            Some(after) if !self.keeps_lease() => {
                txn::put_with_lease(&self.key, &after.value, after.lease)
            }
            // This needs no permission for the other keys of the lease.
            Some(after) => operation(Request::RequestPut(PutRequest {
                key: self.key.clone(),
                value: after.value.clone(),
                ignore_lease: true,
                ..PutRequest::default()
            })),
        }
    }
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

/// Changes that must be in the same transaction: one, or the two halves of a move.
pub(super) type Step = Vec<Change>;

/// The limits of the members.
#[derive(Clone, Copy)]
pub(super) struct Limits {
    pub(super) operations: usize,
    pub(super) request_bytes: usize,
}

impl Limits {
    fn room_bytes(self) -> usize {
        self.request_bytes.saturating_sub(REQUEST_OVERHEAD_BYTES)
    }

    /// Divides steps into transactions for [`guarded`].
    ///
    /// # Errors
    /// This key is too large.
    pub(super) fn batches(self, steps: &[Step]) -> Result<Vec<&[Step]>, &Bytes> {
        let (mut batches, mut rest) = (Vec::new(), steps);
        while let Some(first) = rest.first() {
            let (mut changes, mut bytes) = (0, 0);
            let fitting = rest.iter().take_while(|step| {
                changes += step.len();
                bytes += step.iter().map(Change::bytes).sum::<usize>();
                changes <= self.operations && bytes <= self.room_bytes()
            });
            let batch;
            (batch, rest) = rest.split_at(fitting.count());
            if batch.is_empty() {
                return Err(&first[0].key);
            }
            batches.push(batch);
        }
        Ok(batches)
    }

    /// The operations or comparisons of an outer transaction count towards the limit of each inner one.
    fn outer_and_inner(self) -> (usize, usize) {
        (self.operations / 2, self.operations.div_ceil(2))
    }

    /// Whether [`Self::nested`] can put all steps into one transaction.
    pub(super) fn can_nest(self, steps: &[Step]) -> bool {
        // A comparison of a range does not notice deletions, so nothing else may depend on them.
        let is_safe =
            |step: &Step| matches!(&step[..], [only] if only.keeps_lease() || !only.is_update());
        let bytes: usize = steps.iter().flatten().map(Change::bytes).sum();
        let (outer, inner) = self.outer_and_inner();
        steps.iter().all(is_safe)
            && bytes <= self.room_bytes()
            && steps.len() <= outer.saturating_mul(inner)
    }

    /// Returns a transaction with more changes than [`guarded`] allows. It has no effect if one of their keys was put
    /// after `now`, and fails if one that it updates was deleted.
    pub(super) fn nested(self, steps: &[Step], now: &State) -> TxnRequest {
        let part = |steps: &[Step]| {
            operation(Request::RequestTxn(TxnRequest {
                success: steps.iter().flatten().map(Change::operation).collect(),
                ..TxnRequest::default()
            }))
        };
        let is_not_newer = |(first, last): (&Bytes, &Bytes)| Compare {
            result: CompareResult::Less.into(),
            range_end: if first == last {
                Bytes::new()
            } else {
                [last, &b"\0"[..]].concat().into()
            },
            ..txn::is_modified_at(first, now.revision + 1)
        };
        let (outer, inner) = self.outer_and_inner();
        TxnRequest {
            compare: covering(steps, now, outer)
                .into_iter()
                .map(is_not_newer)
                .collect(),
            success: steps.chunks(inner).map(part).collect(),
            failure: Vec::new(),
        }
    }
}

/// Returns the first and the last key of at most `count` ranges that contain all steps. They leave out the other keys
/// that were written most recently, which are likely to be written again.
fn covering<'a>(steps: &'a [Step], now: &State, count: usize) -> Vec<(&'a Bytes, &'a Bytes)> {
    let mut keys: Vec<&Bytes> = steps.iter().flatten().map(|it| &it.key).collect();
    keys.sort_unstable();
    let newest_before = |at: &usize| {
        let between = now
            .keys
            .range::<Bytes, _>((Excluded(keys[at - 1]), Excluded(keys[*at])));
        Reverse(between.map(|(_, it)| it.mod_revision).max())
    };
    let mut starts: Vec<usize> = (1..keys.len()).collect();
    starts.sort_by_cached_key(newest_before);
    starts.truncate(count - 1);
    starts.extend([0, keys.len()]);
    starts.sort_unstable();
    starts
        .windows(2)
        .map(|it| (keys[it[0]], keys[it[1] - 1]))
        .collect()
}

/// Returns a transaction that compares each key.
pub(super) fn guarded(steps: &[Step]) -> TxnRequest {
    let changes = || steps.iter().flatten();
    TxnRequest {
        compare: (changes().map(|it| txn::is_modified_at(&it.key, it.seen))).collect(),
        success: (changes()
            .filter(|it| it.has_effect())
            .map(Change::operation))
        .collect(),
        failure: Vec::new(),
    }
}
