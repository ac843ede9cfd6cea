//! Runs every workload against a member in this process to check that the generator works with the
//! server. Speed is not tested.

use std::{net::TcpListener, time::Duration};

use clap::ValueEnum as _;
use quorate_load::{
    Load, Target, Workload, background,
    call::{self, Call},
    run, run_while,
    watch::{Crowd, Watchers},
};

use crate::member::start;

const KEYS: u64 = 250;

/// Returns a load that ends quickly.
fn short(workload: Workload) -> Load {
    Load {
        seconds: 0.05,
        warmup: 0.0,
        keys: KEYS,
        batch: 100,
        ..Load::new(workload, 4)
    }
}

#[test]
fn every_workload_runs_without_errors() {
    let (target, _member) = start();
    let loaded = run(&target, &short(Workload::Load)).expect("it loads");
    assert_eq!((loaded.quiet.items, loaded.quiet.operations()), (KEYS, 3));
    // After all others, because they have no user.
    let needs_user = |workload: &Workload| *workload == Workload::Login;
    let mut others = Workload::value_variants().to_vec();
    others.retain(|workload| *workload != Workload::Load);
    others.sort_by_key(needs_user);
    for workload in others {
        if needs_user(&workload) {
            call::enable_auth(&target.endpoints[0]).expect("it is enabled");
        }
        let outcome = run(&target, &short(workload)).expect("it runs");
        assert_eq!(outcome.quiet.first_error, None, "{workload:?}");
        assert_eq!(outcome.disturbed.operations(), 0, "{workload:?}");
    }
}

#[test]
fn a_load_ends_after_its_number_of_operations() {
    let (target, _member) = start();
    let load = Load {
        operations: Some(101),
        threads: 2,
        ..short(Workload::Put)
    };
    let outcome = run(&target, &load).expect("it runs");
    assert_eq!((outcome.quiet.operations(), outcome.quiet.errors), (101, 0));
    let status = call::status(&target.endpoints[0]).expect("it serves");
    // An empty store has revision 1.
    assert_eq!(status.header.map(|header| header.revision), Some(102));
}

#[test]
fn calls_succeed_during_a_load() {
    let (target, _member) = start();
    let endpoint = &target.endpoints[0];
    run(&target, &short(Workload::Load)).expect("it loads");
    call::read_first(endpoint).expect("it serves");
    let status = call::status(endpoint).expect("it serves");
    assert_ne!(status.leader, 0);
    let outcome = run_while(&target, &short(Workload::Put), |timeline| {
        let calls = [Call::RangeAll, Call::CountAll, Call::Compact];
        let (answers, _) = timeline.disturb(|| calls.map(|call| call.ask(endpoint)));
        answers.into_iter().collect()
    });
    let outcome = outcome.expect("it runs");
    assert_eq!(outcome.disturbed.first_error, None);
}

#[test]
fn connection_errors_name_the_endpoint() {
    let taken = TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = taken.local_addr().expect("it is bound").to_string();
    drop(taken);
    let target = Target {
        endpoints: vec![endpoint.clone()],
        pids: Vec::new(),
    };
    let error = run(&target, &short(Workload::Put)).err();
    let text = error.map(|error| error.to_string()).unwrap_or_default();
    assert!(text.contains(&endpoint), "{text}");
}

#[test]
fn watchers_receive_all_events_while_other_clients_do_not_read() {
    let (target, _member) = start();
    let endpoint = &target.endpoints[0];
    let crowd = |keys_per_stream| Crowd {
        connections: 2,
        streams: 5,
        keys_per_stream,
        prev_kv: false,
    };
    let _silent = background::silent(endpoint, 2).expect("it listens");
    let _idle = background::idle(endpoint, 10).expect("it serves");
    let all = Watchers::start(endpoint, crowd(None)).expect("they watch");
    let own = Watchers::start(endpoint, crowd(Some(50))).expect("they watch");
    let load = Load {
        batch: 10,
        stamped: true,
        ..short(Workload::Load)
    };
    run(&target, &load).expect("it serves");
    // Five watchers of all keys, and one watcher of each key.
    for (watchers, expected) in [(all, 5 * KEYS), (own, KEYS)] {
        let events = watchers.take_at_least(expected, Duration::from_secs(60));
        let events = events.expect("they come");
        assert_eq!((events.operations(), events.errors), (expected, 0));
        assert!(events.max_us() < 60e6, "{} µs", events.max_us());
    }
}
