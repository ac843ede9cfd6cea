//! Compares messages in steps with those of `prost`.

use quorate_core::{
    Command, Entry, Response, StateMachine, Valid,
    auth::Author,
    kv::{KeyRange, LeaseId},
    request::{DeleteRangeRequest, Op, PutRequest, RangeRequest, TxnRequest},
};

use super::*;

const KEYS: usize = 500;

fn apply(machine: &mut StateMachine, command: Command) -> Response {
    let applied = machine.apply(Entry {
        index: machine.applied_index() + 1,
        term: 1,
        time_ms: 0,
        author: Author::Anonymous,
        command,
    });
    applied.result.expect("a valid command")
}

/// Some keys are empty, have large values or have a lease.
fn state() -> StateMachine {
    let mut machine = StateMachine::new();
    let lease = LeaseId::new(-7);
    apply(
        &mut machine,
        Command::LeaseGrant {
            id: lease.expect("not 0"),
            ttl_s: 60,
        },
    );
    let keys = (0..KEYS).map(|number| (format!("{number:03}"), number * number % 40_000));
    for (key, value_bytes) in keys.chain([("#".to_owned(), 50_000)]) {
        let request = PutRequest {
            lease: lease.filter(|_| value_bytes % 3 == 0),
            ..PutRequest::new(key, vec![b'v'; value_bytes])
        };
        let request = Valid::<PutRequest>::check(request).expect("valid");
        apply(&mut machine, Command::Put(request));
    }
    machine
}

/// Returns the whole message. Its steps must have the expected size.
fn encoded(encoding: Encoding) -> Vec<u8> {
    let bytes = encoding.bytes();
    let steps = encoding.map(|step| match step {
        Step::Shared(value) => value,
        Step::Encoded(buffer) => buffer.bytes.into(),
    });
    let steps: Vec<Bytes> = steps.collect();
    let sizes = steps.iter().map(Bytes::len);
    assert!(sizes.clone().min() > Some(0) && sizes.max() < Some(2 * STEP_BYTES));
    let whole = steps.concat();
    assert_eq!(whole.len() as u64, bytes);
    whole
}

fn all() -> KeyRange {
    KeyRange::From("0".into())
}

#[test]
fn a_range_in_steps_equals_the_whole_response() {
    let machine = state();
    let header = ResponseHeader {
        member_id: u64::MAX,
        revision: 9,
        ..Default::default()
    };
    for (limit, keys_only) in [(0, false), (100, false), (0, true), (1, false)] {
        let request = RangeRequest {
            limit,
            keys_only,
            ..RangeRequest::new(all())
        };
        let request = Valid::<RangeRequest>::check(request).expect("valid");
        let read = machine.range(&request).expect("readable");
        let selection = machine.select(&request).expect("readable");
        let expected = to_wire::range_response(read, header).encode_to_vec();
        assert_eq!(encoded(Encoding::range(selection, header)), expected);
    }
}

#[test]
fn a_watch_response_in_steps_equals_the_whole_response() {
    let machine = state();
    let events = machine.history(2).expect("not compacted");
    let response = WatchResponse {
        watch_id: 3,
        revision: machine.revision(),
        fragment: true,
        events: events.flat_map(|(_, events)| events.to_vec()).collect(),
        ..WatchResponse::default()
    };
    let header = ResponseHeader::default();
    let expected = to_wire::watch_response(response.clone(), header).encode_to_vec();
    assert!(expected.len() > 4 * STEP_BYTES);
    assert_eq!(
        encoded(Encoding::watch(response, Default::default(), header)),
        expected
    );
}

#[test]
fn a_transaction_in_steps_equals_the_whole_response() {
    let mut machine = state();
    let range = || Op::Range(RangeRequest::new(all()));
    let delete = Op::DeleteRange(DeleteRangeRequest {
        range: all(),
        prev_kv: true,
    });
    let nested = TxnRequest {
        success: vec![range(), delete, range()],
        ..TxnRequest::default()
    };
    let put = |key| {
        Op::Put(PutRequest {
            prev_kv: true,
            ..PutRequest::new(key, "new")
        })
    };
    let key = Op::Range(RangeRequest::new(KeyRange::Key("100".into())));
    let txn = TxnRequest {
        success: vec![range(), put("#"), key, Op::Txn(nested), range()],
        ..TxnRequest::default()
    };
    let txn = Valid::<TxnRequest>::check(txn, 128).expect("valid");
    let Response::Txn(done) = apply(&mut machine, Command::Txn(txn)) else {
        panic!("not the response of a transaction");
    };
    let header = ResponseHeader::default();
    let whole = done.clone().map_ranges(&mut DeferredRange::read);
    let expected = to_wire::txn_response(whole, header).encode_to_vec();
    assert!(expected.len() > 4 * STEP_BYTES);
    assert_eq!(encoded(Encoding::txn(done, header)), expected);
}
