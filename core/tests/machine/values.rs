//! A state with a threshold behaves like one that has all values in memory.

// All of this is a test.
#![allow(clippy::unwrap_used)]

use std::collections::BTreeMap;

use bytes::Bytes;
use proptest::{prelude::*, test_runner::RngSeed};
use quorate_core::{
    Command, Entry, Error, Response, Restore, StateMachine, Valid,
    auth::Author,
    kv::{Event, KeyRange},
    request::{
        Compare, CompareTarget, DeleteRangeRequest, Op, PutRequest, RangeRequest, Relation, Sort,
        SortOrder, SortTarget, TxnRequest,
    },
    response::TxnResponse,
    selection::DeferredRange,
    values::{NewValues, NotLoaded, Pairs, Reference, StoredValue},
};

/// The last two have the same length and the same CRC-32C.
const VALUES: [&[u8]; 7] = [
    b"",
    b"a",
    b"a longer value",
    b"another, even longer value",
    // This one looks like a reference.
    b"\0\xffqv\0\0\0\0\x01\0\0\0\0\0\0\0",
    b"twin\0\0\0\0\0",
    b"twin\xf1\x76\xec\x05\x01",
];

/// The values that a caller has stored.
#[derive(Default)]
struct Stored(BTreeMap<Reference, (StoredValue, Bytes)>);

impl Stored {
    fn add(&mut self, values: NewValues) {
        for (version, value) in values {
            assert!(version.reference().matches(&value));
            self.0.insert(version.reference(), (version, value));
        }
    }

    fn loader(&self) -> impl FnMut(Reference) -> Result<Bytes, NotLoaded> {
        |reference| Ok(self.0[&reference].1.clone())
    }

    fn load(&self, pairs: &mut impl Pairs) {
        pairs.for_each_pair(&mut |kv| {
            if let Some(reference) = kv.reference() {
                kv.value = self.0[&reference].1.clone();
            }
        });
    }
}

fn entry(machine: &StateMachine, command: Command) -> Entry {
    Entry {
        index: machine.applied_index() + 1,
        term: 1,
        time_ms: machine.applied_index(),
        author: Author::Member,
        command,
    }
}

fn put(key: &'static str, value: &'static [u8]) -> Command {
    Command::Put(Valid::<PutRequest>::check(PutRequest::new(key, value)).unwrap())
}

fn key() -> impl Strategy<Value = &'static str> {
    prop::sample::select(&["a", "b", "c"][..])
}

fn range() -> impl Strategy<Value = KeyRange> {
    prop_oneof![
        key().prop_map(|key| KeyRange::Key(key.into())),
        key().prop_map(|key| KeyRange::From(key.into())),
    ]
}

fn op() -> impl Strategy<Value = Op> {
    let put = |(key, value): (_, Option<&'static [u8]>)| {
        Op::Put(PutRequest {
            ignore_value: value.is_none(),
            prev_kv: true,
            ..PutRequest::new(key, value.unwrap_or_default())
        })
    };
    let sorted = |(range, limit)| {
        let (target, order) = (SortTarget::Value, SortOrder::Descend);
        Op::Range(RangeRequest {
            sort: Some(Sort { target, order }),
            limit,
            ..RangeRequest::new(range)
        })
    };
    let prev_kv = true;
    prop_oneof![
        6 => (key(), prop::option::weighted(0.8, prop::sample::select(&VALUES[..]))).prop_map(put),
        2 => (range(), 0..3_i64).prop_map(sorted),
        1 => range().prop_map(move |range| Op::DeleteRange(DeleteRangeRequest { range, prev_kv })),
    ]
}

fn command() -> impl Strategy<Value = Command> {
    use Relation::{Equal, Greater, Less, NotEqual};
    let relation = prop::sample::select(&[Equal, Greater, Less, NotEqual][..]);
    let compare = (range(), relation, prop::sample::select(&VALUES[..]));
    let compare = compare.prop_map(|(range, relation, value)| Compare {
        range,
        relation,
        target: CompareTarget::Value(value.into()),
    });
    let ops = || prop::collection::vec(op(), 0..3);
    let txn = (prop::collection::vec(compare, 0..2), ops(), ops());
    let txn = txn.prop_filter_map("a key is written twice", |(compares, success, failure)| {
        let request = TxnRequest {
            compares,
            success,
            failure,
        };
        Valid::<TxnRequest>::check(request, 128).ok()
    });
    prop_oneof![
        9 => txn.prop_map(Command::Txn),
        1 => (0..30_i64).prop_map(|revision| Command::Compact { revision }),
    ]
}

/// Returns what clients would see.
fn outcome(
    machine: &mut StateMachine,
    stored: &mut Stored,
    command: Command,
) -> (Result<Option<TxnResponse>, Error>, Vec<Event>) {
    let entry = entry(machine, command);
    let (applied, new) = machine.apply_with(&entry, &mut stored.loader()).unwrap();
    stored.add(new);
    machine.compact_step(usize::MAX);
    machine.validate();
    let is_outside = machine.threshold().is_some();
    let mut events = applied.events.to_vec();
    if is_outside {
        stored.load(&mut events);
    }
    let read = |response| {
        let Response::Txn(mut txn) = response else {
            return None;
        };
        txn.sort_with(&mut stored.loader()).unwrap();
        let mut response = txn.map_ranges(&mut DeferredRange::read);
        if is_outside {
            stored.load(&mut response);
        }
        Some(response)
    };
    (applied.result.map(read), events)
}

fn restore(threshold: usize, chunks: impl Iterator<Item = Bytes>) -> (StateMachine, NewValues) {
    let mut restore = Restore::with_threshold(threshold);
    chunks.for_each(|chunk| restore.feed(&chunk).unwrap());
    let values = restore.take_values();
    (restore.finish().unwrap(), values)
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: RngSeed::Fixed(37),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn results_hashes_and_checkpoints_do_not_depend_on_the_threshold(
        threshold in prop::sample::select(&[0, 8, 20, 100][..]),
        commands in prop::collection::vec(command(), 1..40),
    ) {
        let (mut plain, mut outside) = (StateMachine::new(), StateMachine::with_threshold(threshold));
        let mut stored = Stored::default();
        for command in commands {
            let expected = outcome(&mut plain, &mut Stored::default(), command.clone());
            prop_assert_eq!(outcome(&mut outside, &mut stored, command), expected);
            prop_assert_eq!(outside.hash_kv(0), plain.hash_kv(0));
            prop_assert_eq!(outside.size_bytes(), plain.size_bytes());
            // What is not used any more is never loaded again.
            stored.0.retain(|_, (version, _)| version.is_used());
        }
        let (with_references, none) = restore(threshold, outside.checkpoint());
        prop_assert!(none.is_empty());
        let (converted, values) = restore(threshold, plain.checkpoint());
        let mut converted_values = Stored::default();
        converted_values.add(values);
        let states = [(outside, &stored), (with_references, &stored), (converted, &converted_values)];
        for (state, values) in states {
            state.validate();
            prop_assert_eq!(state.state_hash_with(&mut values.loader()), Ok(plain.state_hash()));
            prop_assert_eq!(state.hash_kv(0), plain.hash_kv(0));
        }
    }
}

fn compare_with(value: &'static [u8]) -> Command {
    let request = TxnRequest {
        compares: vec![Compare {
            range: KeyRange::Key("a".into()),
            relation: Relation::Equal,
            target: CompareTarget::Value(value.into()),
        }],
        success: vec![Op::Put(PutRequest::new("b", "equal"))],
        failure: Vec::new(),
    };
    Command::Txn(Valid::<TxnRequest>::check(request, 128).unwrap())
}

#[test]
fn values_with_the_same_checksum_are_not_equal() {
    let (mut machine, mut stored) = (StateMachine::with_threshold(0), Stored::default());
    let _ = outcome(&mut machine, &mut stored, put("a", VALUES[5]));
    assert!(stored.0.keys().all(|it| it.matches(VALUES[6])));
    for (value, is_equal) in [(VALUES[6], false), (VALUES[5], true)] {
        let (result, _) = outcome(&mut machine, &mut stored, compare_with(value));
        assert_eq!(result.unwrap().unwrap().succeeded, is_equal);
    }
}

#[test]
fn an_entry_whose_value_is_not_available_changes_nothing() {
    let (mut machine, mut stored) = (StateMachine::with_threshold(0), Stored::default());
    let _ = outcome(&mut machine, &mut stored, put("a", b"value"));
    let (before, entry) = (
        machine.state_hash(),
        entry(&machine, compare_with(b"value")),
    );
    let refused = machine.apply_with(&entry, &mut |reference| Err(NotLoaded(reference)));
    assert!(refused.is_err());
    assert_eq!(machine.state_hash(), before);
    let (applied, _) = machine.apply_with(&entry, &mut stored.loader()).unwrap();
    assert_eq!(applied.events.len(), 1);
}

#[test]
fn a_checkpoint_with_references_needs_a_threshold() {
    let mut machine = StateMachine::with_threshold(0);
    let _ = outcome(&mut machine, &mut Stored::default(), put("a", b"value"));
    assert!(StateMachine::from_checkpoint(machine.checkpoint()).is_err());
}
