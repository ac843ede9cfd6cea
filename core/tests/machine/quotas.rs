//! Quotas of prefixes: their sizes and limits. The model checks which commands they refuse.

use quorate_core::{
    Command, Entry, Error, Import, Response, StateMachine, Valid,
    auth::Author,
    limits::{QUOTA_PREFIX_BYTES_MAX, QUOTAS_MAX},
    quota::{Quota, QuotaChange, QuotaError, Usage},
    request::{Op, PutRequest, TxnRequest},
};

fn apply(machine: &mut StateMachine, command: Command) -> Result<Response, Error> {
    let applied = machine.apply(Entry {
        index: machine.applied_index() + 1,
        term: 1,
        time_ms: 0,
        author: Author::Member,
        command,
    });
    machine.validate();
    applied.result
}

fn put(key: &'static str) -> Command {
    Command::Put(Valid::<PutRequest>::check(PutRequest::new(key, "value")).expect("valid"))
}

fn set(prefix: &str, limit_bytes: u64) -> Command {
    let prefix = prefix.to_owned().into();
    Command::Quota(QuotaChange::Set {
        prefix,
        limit_bytes,
    })
}

/// Does what the leader would.
fn mark(machine: &mut StateMachine) {
    while machine.count_step(1) {}
    let marks = machine.quotas().filter_map(|(it, used)| it.due_mark(used));
    for mark in marks.collect::<Vec<_>>() {
        apply(machine, Command::Quota(mark)).expect("marks are not refused");
    }
}

#[test]
fn keys_that_change_while_they_are_counted_count_once() {
    let mut machine = StateMachine::new();
    for key in ["a/1", "a/2", "a/2", "a/3", "a/4"] {
        apply(&mut machine, put(key)).expect("accepted");
    }
    apply(&mut machine, set("a/", 1)).expect("accepted");
    assert!(machine.count_step(2));
    for key in ["a/0", "a/2", "a/3", "a/5"] {
        apply(&mut machine, put(key)).expect("accepted");
    }
    let revision = machine.revision();
    apply(&mut machine, Command::Compact { revision }).expect("accepted");
    while machine.compact_step(1) | machine.count_step(1) {
        machine.validate();
    }
    let expected = Usage {
        bytes: machine.size_bytes(),
        is_complete: true,
    };
    let restored = StateMachine::from_checkpoint(machine.checkpoint()).expect("valid");
    let imported = Import::of(&machine).finish(Vec::new()).expect("valid");
    assert!(imported.supports(&set("a/", 2)), "before it has a version");
    for state in [machine, restored, imported] {
        assert!(state.quotas().map(|(_, usage)| usage).eq([expected]));
    }
}

#[test]
fn a_refusal_names_the_full_prefix_until_a_compaction_makes_room() {
    let mut machine = StateMachine::new();
    for command in [set("a/", 300), set("a/b/", 9_000), set("a/c", 9_000)] {
        apply(&mut machine, command).expect("accepted");
    }
    for _ in 0..3 {
        apply(&mut machine, put("a/b/c")).expect("accepted");
    }
    mark(&mut machine);
    let puts = ["other", "a/d"].map(|key| Op::Put(PutRequest::new(key, "")));
    let txn = TxnRequest {
        success: puts.into(),
        ..TxnRequest::default()
    };
    let txn = Command::Txn(Valid::<TxnRequest>::check(txn, 2).expect("valid"));
    let revision = machine.revision();
    for command in [put("a/b/d"), txn] {
        let refusal = apply(&mut machine, command.clone());
        let Err(Error::Quota(QuotaError::Full(full))) = refusal else {
            panic!("{refusal:?}");
        };
        assert_eq!(full.within(&command), Some(&b"a/"[..]));
    }
    assert_eq!(machine.revision(), revision);
    apply(&mut machine, Command::Compact { revision }).expect("accepted");
    while machine.compact_step(1) {}
    assert!(apply(&mut machine, put("a/d")).is_err(), "the mark decides");
    mark(&mut machine);
    apply(&mut machine, put("a/d")).expect("there is room");
}

#[test]
fn a_mark_is_cleared_only_with_a_complete_count_and_some_room() {
    let is_due = |is_full, bytes, is_complete| {
        let quota = Quota {
            prefix: "a".into(),
            limit_bytes: 1600,
            is_full,
        };
        quota.due_mark(Usage { bytes, is_complete }).is_some()
    };
    assert!(!is_due(false, 1599, true) && is_due(false, 1600, false));
    assert!(!is_due(true, 1500, true) && is_due(true, 1499, true));
    assert!(!is_due(true, 0, false));
}

#[test]
fn the_number_of_quotas_and_their_prefixes_are_limited() {
    let mut machine = StateMachine::new();
    let long = "a".repeat(QUOTA_PREFIX_BYTES_MAX + 1);
    let refusal = apply(&mut machine, set(&long, 1));
    assert_eq!(refusal, Err(QuotaError::InvalidPrefix.into()));
    for length in 0..QUOTAS_MAX {
        apply(&mut machine, set(&long[1 + length..], 1)).expect("accepted");
    }
    let refusal = apply(&mut machine, set("b", 1));
    assert_eq!(refusal, Err(QuotaError::TooMany.into()));
    apply(&mut machine, set(&long[1..], 2)).expect("this one exists");
}

#[test]
fn a_prefix_is_empty_after_a_compaction_at_the_deletion_of_its_keys() {
    let mut machine = StateMachine::new();
    let delete = quorate_core::request::DeleteRangeRequest {
        range: quorate_core::kv::KeyRange::with_prefix(b"a/"),
        prev_kv: false,
    };
    let txn = TxnRequest {
        success: vec![Op::DeleteRange(delete)],
        ..TxnRequest::default()
    };
    let delete = Command::Txn(Valid::<TxnRequest>::check(txn, 1).expect("valid"));
    for command in [set("a/", 200), put("a/1"), put("a/2")] {
        apply(&mut machine, command).expect("accepted");
    }
    mark(&mut machine);
    for command in [delete, Command::Compact { revision: 4 }] {
        apply(&mut machine, command).expect("accepted");
    }
    while machine.compact_step(1) {
        machine.validate();
    }
    let restored = StateMachine::from_checkpoint(machine.checkpoint()).expect("valid");
    for mut state in [machine, restored] {
        assert_eq!(state.stored_changes(), 2, "watchers need them");
        assert!(state.quotas().map(|(_, usage)| usage.bytes).eq([0]));
        mark(&mut state);
        apply(&mut state, put("a/1")).expect("there is room");
    }
}
