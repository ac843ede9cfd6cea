//! The keys and values that clients use.

use std::{future::Future, time::Duration};

use bytes::Bytes;
use quorate_core::{
    kv::KeyRange,
    request::{Compare, CompareTarget, Op, PutRequest, Relation, TxnRequest},
};

use crate::plan::{Span, Stream, Workload};

/// Chooses keys, and creates a unique value for each put.
pub(super) struct KeyChooser {
    client: u64,
    keys: u64,
    hot_percent: u64,
    value_bytes: Span,
    values: u64,
}

impl KeyChooser {
    pub(super) fn new(client: u64, workload: &Workload) -> Self {
        Self {
            client,
            keys: workload.keys,
            hot_percent: workload.hot_percent,
            value_bytes: workload.value_bytes,
            values: 0,
        }
    }

    /// Chooses a key, and returns its number.
    pub(super) fn number(&self, stream: &mut Stream) -> u64 {
        let hot = self.keys.div_ceil(10);
        let last = if stream.chance(self.hot_percent) {
            hot
        } else {
            self.keys
        } - 1;
        stream.between(0, last)
    }

    pub(super) fn one(&self, stream: &mut Stream) -> Bytes {
        key(self.number(stream))
    }

    /// Chooses between one and `most` different keys.
    pub(super) fn several(&self, stream: &mut Stream, most: u64) -> Vec<Bytes> {
        let first = self.number(stream);
        let count = stream.between(1, most).min(self.keys);
        (first..first + count)
            .map(|number| key(number % self.keys))
            .collect()
    }

    /// Chooses a range, usually of at most ten keys.
    pub(super) fn neighbours(&self, stream: &mut Stream) -> KeyRange {
        let first = self.number(stream);
        match stream.between(0, 9) {
            0 => all_keys(),
            1 => KeyRange::From(key(first)),
            _ => KeyRange::Range {
                start: key(first),
                end: key(first + stream.between(1, 10)),
            },
        }
    }

    /// Creates a value that no other put of the run uses.
    pub(super) fn value(&mut self, stream: &mut Stream) -> Bytes {
        self.values += 1;
        let mut value = format!("c{}-{}", self.client, self.values).into_bytes();
        let bytes = usize::try_from(stream.within(self.value_bytes)).unwrap_or(usize::MAX);
        value.resize(bytes.max(value.len()), b'+');
        value.into()
    }
}

/// Returns the key with this number. Keys have the same order as their numbers.
pub(super) fn key(number: u64) -> Bytes {
    format!("k{number:04}").into()
}

/// Returns the set of all keys.
pub(super) fn all_keys() -> KeyRange {
    KeyRange::From(Bytes::from_static(b"\0"))
}

/// Wraps a put in a transaction that never executes it: the compare asks for a negative version.
pub(super) fn without_effect(put: PutRequest) -> TxnRequest {
    let never = Compare {
        range: KeyRange::Key(put.key.clone()),
        relation: Relation::Less,
        target: CompareTarget::Version(0),
    };
    TxnRequest {
        compares: vec![never],
        success: vec![Op::Put(put)],
        failure: Vec::new(),
    }
}

/// Sleeps for a random time from `span`, in microseconds.
pub(super) fn pause(stream: &mut Stream, span: Span) -> impl Future<Output = ()> + use<> {
    madsim::time::sleep(Duration::from_micros(stream.within(span)))
}
