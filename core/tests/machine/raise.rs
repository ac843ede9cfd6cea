//! The raise of the revision after a restore or a forced start.

use quorate_core::{
    Command, Entry, Error, Import, StateMachine, Valid, auth::Author, request::PutRequest,
};

fn apply(machine: &mut StateMachine, command: Command) {
    let applied = machine.apply(Entry {
        index: machine.applied_index() + 1,
        term: 1,
        time_ms: 0,
        author: Author::Member,
        command,
    });
    applied.result.expect("it is not refused");
    machine.validate();
}

fn put(machine: &mut StateMachine, key: &'static str) {
    let request = Valid::<PutRequest>::check(PutRequest::new(key, "value"));
    apply(machine, Command::Put(request.expect("valid")));
}

fn reloaded(machine: &StateMachine) -> StateMachine {
    StateMachine::from_checkpoint(machine.checkpoint()).expect("a valid checkpoint")
}

#[test]
fn a_raise_keeps_the_keys_and_compacts_their_history() {
    let mut machine = StateMachine::new();
    for key in ["a", "a", "b"] {
        put(&mut machine, key);
    }
    apply(&mut machine, Command::Compact { revision: 3 });
    apply(&mut machine, Command::RequireRaise);
    let mut machine = reloaded(&machine);
    assert!(machine.has_pending_raise());

    apply(&mut machine, Command::RaiseRevision { revision: 1_000 });
    assert_eq!(machine.history(999).err(), Some(Error::Compacted));
    put(&mut machine, "a");
    let unswept = machine.state_hash();
    while machine.compact_step(1) {
        machine.validate();
    }
    for machine in [&machine, &reloaded(&machine)] {
        machine.validate();
        assert_eq!(machine.state_hash(), unswept);
        assert_eq!((machine.revision(), machine.live_keys()), (1_001, 2));
        let changes = machine.history(1_000).expect("it is not compacted");
        assert_eq!(changes.map(|it| it.0).collect::<Vec<_>>(), [1_001]);
    }
}

#[test]
fn only_the_first_of_two_leaders_raises_a_restored_state() {
    let mut data = Import::default();
    data.needs_raise = true;
    let mut machine = data.finish(Vec::new()).expect("valid data");
    for revision in [1_000, 2_000] {
        assert!(machine.supports(&Command::RaiseRevision { revision }));
        apply(&mut machine, Command::RaiseRevision { revision });
    }
    assert_eq!(machine.revision(), 1_000);
}
