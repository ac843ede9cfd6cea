//! What lets a member stay within its memory: summaries, estimates of deletions, and omitted events.

use quorate_core::{
    Applied, Command, Entry, StateMachine, Summarize, Valid,
    auth::Author,
    kv::{Event, KeyRange, LeaseId},
    limits::WatchLimits,
    request::{DeleteRangeRequest, PutRequest},
    watch::{CreateRequest, Hub, Poll},
};

const KEYS: usize = 300;

/// The memory for the time and author of a revision, which the estimate of a delete leaves out.
const STAMP_BYTES: u64 = 24;

fn apply(state: &mut StateMachine, command: Command, events_max: usize) -> Applied {
    let entry = Entry {
        index: state.applied_index() + 1,
        term: 1,
        time_ms: 0,
        author: Author::Anonymous,
        command,
    };
    let applied = state.apply_omitting(&entry, Some(7), events_max, &mut |_| unreachable!());
    let (applied, _) = applied.expect("no value is stored in a file");
    assert!(applied.result.is_ok());
    applied
}

/// Returns a state in which each key has two versions, and every third key has a lease.
fn filled() -> StateMachine {
    let (mut state, id) = (StateMachine::new(), LeaseId::new(5).expect("not 0"));
    apply(&mut state, Command::LeaseGrant { id, ttl_s: 60 }, 1);
    for number in 0..2 * KEYS {
        let request = PutRequest {
            lease: (number % 3 == 0).then_some(id),
            ..PutRequest::new(format!("p/{:03}", number % KEYS), vec![b'v'; number % 90])
        };
        let put = Command::Put(Valid::<PutRequest>::check(request).expect("valid"));
        apply(&mut state, put, 1);
    }
    state
}

fn delete_all(prev_kv: bool) -> Command {
    let range = KeyRange::with_prefix(b"p/");
    let request = DeleteRangeRequest { range, prev_kv };
    Command::DeleteRange(Valid::<DeleteRangeRequest>::check(request).expect("valid"))
}

#[test]
fn a_summary_tells_the_memory_of_the_restored_state() {
    let mut state = filled();
    for is_deleted in [false, true] {
        if is_deleted {
            apply(&mut state, delete_all(false), 1);
        }
        let chunks: Vec<_> = state.checkpoint().collect();
        let mut summarize = Summarize::with_threshold(usize::MAX);
        chunks.iter().for_each(|it| summarize.feed(it).unwrap());
        let summary = summarize.finish().unwrap();
        let restored = StateMachine::from_checkpoint(&chunks).unwrap();
        assert_eq!(summary.revision, restored.revision());
        assert_eq!(summary.memory_bytes, restored.memory_bytes());
    }
}

#[test]
fn the_estimate_of_a_delete_is_what_the_state_grows_by() {
    let (mut state, delete) = (filled(), delete_all(false));
    let id = LeaseId::new(5).unwrap();
    apply(&mut state, Command::LeaseRevoke { id }, 1);
    let before = state.view();
    apply(&mut state, delete.clone(), 1);
    let growth = state.memory_bytes() - before.memory_bytes() - STAMP_BYTES;
    let left = KEYS - KEYS / 3;
    assert_eq!(before.check_deletions(&delete, growth), Ok(()));
    assert_eq!(before.check_deletions(&delete, growth - 1), Err(left - 1));
    assert_eq!(before.check_deletions(&delete, growth / 2), Err(left / 2));
    assert!(before.check_deletions(&delete_all(true), growth).is_err());
}

#[test]
fn omitted_events_change_neither_the_state_nor_the_result() {
    let (mut whole, mut omitting) = (filled(), filled());
    let all = apply(&mut whole, delete_all(true), usize::MAX);
    let few = apply(&mut omitting, delete_all(true), 10);
    assert_eq!(all.events.len(), KEYS);
    assert_eq!(few.events[..], all.events[..10]);
    assert_eq!(few.result, all.result);
    assert_eq!(omitting.last_changes(), KEYS);
    assert!(whole.checkpoint().eq(omitting.checkpoint()));
}

#[test]
fn watchers_of_a_packed_revision_get_the_events_of_their_ranges() {
    let mut state = filled();
    let all = apply(&mut state, delete_all(false), usize::MAX).events;
    let limits = WatchLimits {
        inline_events_max: 10,
        fragment_bytes: 70,
        ..WatchLimits::default()
    };
    let mut hub = Hub::new(limits, |_| 1, state.revision());
    // The responses stay, so that later watchers share the changes with earlier ones.
    let mut kept = Vec::new();
    for (prefix, fragment) in [("p/", false), ("p/1", true), ("p/25", false), ("p/", true)] {
        let (stream, range) = (hub.open(), KeyRange::with_prefix(prefix.as_bytes()));
        let request = CreateRequest {
            range: range.clone(),
            start_revision: state.revision(),
            progress_notify: false,
            no_put: false,
            no_delete: false,
            prev_kv: true,
            watch_id: 0,
            fragment,
        };
        hub.create(stream, request, state.revision(), -1);
        let mut events: Vec<Event> = Vec::new();
        for _ in 0..KEYS {
            match hub.poll_packed(stream) {
                (Poll::CatchUp(job), _) => hub.caught_up(job.run_packing(&state)),
                (Poll::Response(response), packed) => {
                    events.extend(response.events.into_iter().chain(packed.iter()));
                    assert!(packed.memory_bytes() <= 16, "the events follow each other");
                    kept.push(packed);
                }
                (Poll::Empty, _) => break,
            }
        }
        let wanted = all.iter().filter(|event| range.contains(event.key()));
        assert_eq!(events, wanted.cloned().collect::<Vec<_>>(), "{prefix}");
    }
    assert!(kept.iter().any(|packed| packed.len() == KEYS));
}

#[test]
fn watchers_share_the_events_of_a_large_revision_whether_they_are_live_or_behind() {
    let mut state = filled();
    let before = state.revision();
    let mut hub = Hub::new(WatchLimits::default(), |_| 1, before);
    let watch = |hub: &mut Hub, revision: i64| {
        let request = CreateRequest {
            range: KeyRange::with_prefix(b"p/"),
            start_revision: before + 1,
            progress_notify: false,
            no_put: false,
            no_delete: false,
            prev_kv: true,
            watch_id: 0,
            fragment: false,
        };
        let stream = hub.open();
        hub.create(stream, request, revision, -1);
        stream
    };
    let live = watch(&mut hub, before);
    let all = apply(&mut state, delete_all(false), usize::MAX).events;
    hub.publish(state.revision(), &all);
    // Pushes the delete out of the recent revisions.
    hub.restored(state.revision() + 1);
    let behind = watch(&mut hub, state.revision());
    for stream in [live, behind] {
        let mut shared: Vec<Event> = Vec::new();
        for _ in 0..4 {
            match hub.poll_packed(stream) {
                (Poll::CatchUp(job), _) => hub.caught_up(job.run_packing(&state)),
                (Poll::Response(response), packed) => {
                    assert_eq!(response.events, [], "no event is copied");
                    shared.extend(packed.iter());
                }
                (Poll::Empty, _) => break,
            }
        }
        assert_eq!(shared[..], all[..]);
    }
}
