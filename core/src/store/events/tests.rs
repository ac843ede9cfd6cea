//! Compares the histories of keys with the log, as two sources of the same events.

use bytes::Bytes;
use proptest::{collection::vec, prelude::*, test_runner::RngSeed};

use super::*;
use crate::{
    lease::table::LeaseTable,
    request::{DeleteRangeRequest, PutRequest},
    store::write::Write,
};

/// Enough keys for a tree with branches.
const KEYS: u16 = 400;

#[derive(Clone, Debug)]
enum Step {
    /// Deletes the range, and then puts the keys, in one revision.
    Write(Option<KeyRange>, Vec<u16>),
    /// Compacts up to this many revisions ago, and removes at most so many versions.
    Compact(i64, usize),
    Raise,
}

fn key(number: u16) -> Bytes {
    format!("{number:03}").into()
}

fn range() -> impl Strategy<Value = KeyRange> {
    prop_oneof![
        (0..KEYS).prop_map(|number| KeyRange::Key(key(number))),
        (0..KEYS).prop_map(|number| KeyRange::From(key(number))),
        (0..KEYS, 1..60_u16).prop_map(|(first, width)| KeyRange::Range {
            start: key(first),
            end: key(first + width),
        }),
    ]
}

fn step() -> impl Strategy<Value = Step> {
    let write = (prop::option::weighted(0.1, range()), vec(0..KEYS, 0..8));
    prop_oneof![
        200 => write.prop_map(|(deleted, keys)| Step::Write(deleted, keys)),
        4 => (0..50_i64, 0..300_usize).prop_map(|(ago, removed)| Step::Compact(ago, removed)),
        1 => Just(Step::Raise),
    ]
}

fn take(store: &mut Store, step: Step) {
    match step {
        Step::Write(deleted, mut keys) => {
            let mut leases = LeaseTable::default();
            let mut write = Write::begin(store, &mut leases, usize::MAX);
            if let Some(range) = deleted {
                let prev_kv = false;
                write.delete_range(&DeleteRangeRequest { range, prev_kv });
            }
            keys.sort_unstable_by(|a, b| b.cmp(a));
            keys.dedup();
            for number in keys {
                let value = Bytes::from(write.revision().to_string());
                write.put(&PutRequest::new(key(number), value.clone()), &value);
            }
            drop(write.finish());
        }
        Step::Compact(ago, removed) => {
            if store.compact(store.revision() - ago).is_ok() {
                store.compact_step(removed);
            }
        }
        Step::Raise => store.raise(store.revision() + 10),
    }
}

/// Keeps the events that are in one of the ranges, and the revisions that have any.
fn inside(
    ranges: &[&KeyRange],
    revisions: impl Iterator<Item = (i64, Arc<[Event]>)>,
) -> Vec<(i64, Vec<Event>)> {
    let is_inside = |event: &&Event| ranges.iter().any(|it| it.contains(event.key()));
    let own = |events: &[Event]| events.iter().filter(is_inside).cloned().collect::<Vec<_>>();
    let revisions = revisions.map(|(main, events)| (main, own(&events)));
    revisions.filter(|(_, events)| !events.is_empty()).collect()
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 100,
        rng_seed: RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn the_histories_of_keys_have_the_same_events_as_the_log(
        steps in vec(step(), 0..200),
        reads in vec((vec(range(), 1..4), -1..120_i64, 0..100_usize), 10),
    ) {
        let mut store = Store::new();
        steps.into_iter().for_each(|step| take(&mut store, step));
        for (ranges, ago, keys_max) in reads {
            let (ranges, from): (Vec<_>, _) = (ranges.iter().collect(), store.revision() - ago);
            let logged = store.events(from).map(|all| inside(&ranges, all));
            let merged = store.first_event(from).map(|first| {
                let changes = store.changes_of_keys(&ranges, first, usize::MAX).unwrap();
                let revisions = store.revisions(changes, usize::MAX);
                revisions.map(|(main, events)| (main, events.to_vec())).collect()
            });
            prop_assert_eq!(&merged, &logged);
            let chosen = store.events_for(&ranges, from, (keys_max, usize::MAX));
            prop_assert_eq!(&chosen.map(|it| inside(&ranges, it)), &logged);
        }
    }
}

#[test]
fn a_quiet_key_costs_only_its_own_events_and_a_busy_range_is_scanned() {
    let mut store = Store::new();
    for number in 0..10 * KEYS {
        take(&mut store, Step::Write(None, vec![number % KEYS]));
    }
    let read = |range: KeyRange, keys_max: usize| {
        let revisions = store.events_for(&[&range], 2, (keys_max, usize::MAX));
        revisions.unwrap().count()
    };
    assert_eq!(read(KeyRange::Key(key(7)), 1), 10);
    assert_eq!(read(KeyRange::From(key(KEYS - 20)), 20), 200);
    assert_eq!(read(KeyRange::From(key(KEYS - 20)), 19), 4_000);
    assert_eq!(read(KeyRange::From(key(1)), usize::MAX), 4_000);
}
