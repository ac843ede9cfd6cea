//! Times and authors of revisions.

use quorate_core::{
    Command, Entry, Import, StateMachine, Valid,
    auth::Author,
    kv::{KeyRange, LeaseId},
    request::PutRequest,
    stamp::{Actor, RevisionAt, Stamp},
};

fn apply(state: &mut StateMachine, user: &str, wall_ms: Option<u64>, command: Command) {
    let entry = Entry {
        index: state.applied_index() + 1,
        term: 1,
        time_ms: 0,
        author: Author::User {
            name: user.to_owned(),
            auth_revision: 1,
        },
        command,
    };
    let applied = state.apply_at(&entry, wall_ms, &mut |_| unreachable!());
    assert!(applied.is_ok_and(|(it, _)| it.result.is_ok()));
}

fn put(key: &'static str, lease: Option<LeaseId>) -> Command {
    let request = PutRequest {
        lease,
        ..PutRequest::new(key, "")
    };
    Command::Put(Valid::<PutRequest>::check(request).expect("valid"))
}

/// Puts a key at each time, in seconds. 0 gives no stamp.
fn written_at(times_s: &[u64]) -> StateMachine {
    let mut state = StateMachine::new();
    for time_s in times_s {
        let wall_ms = (*time_s > 0).then_some(time_s * 1000);
        apply(&mut state, "al", wall_ms, put("a", None));
    }
    state
}

fn stamped(state: &StateMachine) -> Vec<i64> {
    let revisions = 1..=state.revision();
    revisions.filter(|it| state.stamp(*it).is_some()).collect()
}

#[test]
fn a_stamp_lasts_as_long_as_its_revision_or_a_key() {
    let (mut state, id) = (StateMachine::new(), LeaseId::new(7).expect("not 0"));
    let expiry = Command::LeaseExpire {
        term: 1,
        ids: vec![id],
    };
    apply(
        &mut state,
        "al",
        Some(1),
        Command::LeaseGrant { id, ttl_s: 9 },
    );
    apply(&mut state, "al", Some(20), put("kept", None));
    apply(&mut state, "bo", Some(30), put("leased", Some(id)));
    apply(&mut state, "", Some(10), expiry);
    apply(&mut state, "bo", Some(50), put("other", None));
    let stamp = |wall_ms, actor| Some(Stamp { wall_ms, actor });
    assert_eq!(state.stamp(3), stamp(30, Actor::User("bo")));
    assert_eq!(state.stamp(4), stamp(10, Actor::Expiry));

    apply(&mut state, "al", Some(60), Command::Compact { revision: 5 });
    let (hash, blocks) = (state.state_hash(), state.stamp_blocks(0));
    let restored = StateMachine::from_checkpoint(state.checkpoint_in_chunks(1)).expect("valid");
    while state.compact_step(1) {
        state.validate();
        assert_eq!(state.state_hash(), hash);
    }
    assert_eq!(state.stamp_blocks(0), blocks);
    let imported = Import::of(&state).finish(Vec::new()).expect("valid");
    for state in [state, restored, imported] {
        state.validate();
        assert_eq!(stamped(&state), [2, 5]);
        assert_eq!(state.stamp(2), stamp(20, Actor::User("al")));
    }
}

#[test]
fn stamps_change_no_answer_of_etcd() {
    let (with, without) = (written_at(&[1, 2]), written_at(&[0, 0]));
    assert_eq!(with.hash_kv(0), without.hash_kv(0));
    let hash = |it: &StateMachine| it.content_hash_with(&mut |_| unreachable!("no threshold"));
    assert_eq!(hash(&with), hash(&without));
    assert_eq!(with.size_bytes(), without.size_bytes());
    assert_ne!(with.state_hash(), without.state_hash());
}

#[test]
fn an_import_keeps_only_the_stamps_of_its_versions() {
    let (mut import, later) = (
        Import::of(&written_at(&[0, 0, 0])),
        written_at(&[1, 2, 3, 4]),
    );
    for base in [2, 0, 3] {
        for (_, block) in later.stamp_blocks(base) {
            import.add_stamps(&block).expect("valid");
        }
    }
    assert!(import.add_stamps(&[0, 0, 0]).is_err());
    assert_eq!(stamped(&import.finish(Vec::new()).expect("valid")), [3, 4]);
}

#[test]
fn a_time_selects_a_revision_unless_that_is_ambiguous() {
    use RevisionAt::{Known, Unknown};
    let among = |candidates, has_others| RevisionAt::Ambiguous {
        candidates,
        has_others,
    };
    for (times_s, compacted, at_s, expected) in [
        (&[][..], 0, 5, Known(1)),
        (&[10, 20], 0, 5, Known(1)),
        (&[10, 20], 0, 10, Known(2)),
        (&[10, 20], 0, 99, Known(3)),
        (&[10, 20, 30], 3, 15, Unknown),
        (&[10, 20, 30], 3, 25, Known(3)),
        (&[0, 0], 0, 99, Unknown),
        (&[0, 20], 0, 15, Unknown),
        (&[0, 20], 0, 25, Known(3)),
        (&[10, 0, 30], 0, 15, among(vec![2, 3], false)),
        (&[10, 0], 0, 15, among(vec![2, 3], false)),
        (&[10, 30, 15, 40], 0, 12, Known(2)),
        (&[10, 30, 15, 40], 0, 20, among(vec![2, 4], false)),
        (&[10, 30, 15, 40], 0, 35, Known(4)),
        (&[10, 30, 15, 40], 3, 20, among(vec![4], true)),
    ] {
        let mut state = written_at(times_s);
        if compacted > 0 {
            let revision = compacted;
            apply(&mut state, "al", None, Command::Compact { revision });
        }
        let found = state.revision_at(at_s * 1000);
        assert_eq!(found, expected, "{times_s:?} at {at_s}");
    }
}

#[test]
fn entries_that_overtake_each_other_are_no_step_of_the_clock() {
    let mut state = StateMachine::new();
    for (key, wall_ms) in [("a", 999), ("b", 1001), ("b", 1000), ("b", 1002)] {
        apply(&mut state, "al", Some(wall_ms), put(key, None));
    }
    let found = [999, 1000, 1001, 1002].map(|it| state.revision_at(it));
    assert_eq!(found, [2, 4, 4, 5].map(RevisionAt::Known));
    let since = |key: &'static str| state.unchanged_since(&KeyRange::Key(key.into()), 4);
    assert_eq!([since("a"), since("b"), since("c")], [2, 4, 1]);
}
