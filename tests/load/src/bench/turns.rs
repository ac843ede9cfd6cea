//! Measures the latency of a quiet client beside very many writers, and their throughput.

use std::time::Duration;

use super::{
    cluster::{Cluster, Program},
    delay::Delay,
    results::{CPU, Metric, OPERATIONS, Section},
    suite::Cell,
    trial::Trial,
};
use crate::{
    Load, LoadError, Outcome, Target, Workload, background::raise_file_limit, call, run, run_while,
};

const QUIET_CLIENT_P50: Metric = "quiet client, p50 µs";
const QUIET_CLIENT_P99: Metric = "quiet client, p99 µs";

/// The quiet client has one connection. It has so many callers that none waits for its previous put.
const QUIET_PUTS_PER_S: f64 = 100.0;
const QUIET_CALLERS: usize = 100;

/// A shorter time has too few puts for a p99.
const SECONDS_MIN: f64 = 5.0;

/// With a slow disk or link, the writers need a few seconds to reach a steady rate.
const SLOW_WARMUP_S: f64 = 3.0;

/// The busy writers.
#[derive(Clone, Copy)]
struct Writers {
    title: &'static str,
    clients: usize,
    connections: usize,
    value_bytes: usize,
    /// Whether they and the quiet client are different users.
    has_users: bool,
    delay: Option<Delay>,
}

const SMALL: Writers = Writers {
    title: "2,000 writers of 256 B",
    clients: 2_000,
    connections: 32,
    value_bytes: 256,
    has_users: false,
    delay: None,
};

const WRITERS: [Writers; 5] = [
    SMALL,
    Writers {
        title: "500 writers of 64 KiB",
        clients: 500,
        value_bytes: 64 << 10,
        ..SMALL
    },
    Writers {
        title: "another user with 500 connections",
        connections: 500,
        has_users: true,
        ..SMALL
    },
    Writers {
        title: "2,000 writers and syncs of 100 ms",
        delay: Some(Delay::Sync(Duration::from_millis(100))),
        ..SMALL
    },
    Writers {
        title: "2,000 writers and round trips of 50 ms",
        delay: Some(Delay::RoundTrip(Duration::from_millis(50))),
        ..SMALL
    },
];

/// With three members, all clients use one follower.
pub(super) fn cells(members: usize) -> Vec<Cell> {
    let place = match members {
        1 => "one member",
        _ => "through a follower",
    };
    let cell = |writers: Writers| Cell {
        title: format!("{}, {place}", writers.title),
        measure: Box::new(move |trial| measure(trial, members, writers)),
        shape: None,
    };
    let applies = |it: &Writers| members > 1 || !matches!(it.delay, Some(Delay::RoundTrip(_)));
    WRITERS.into_iter().filter(applies).map(cell).collect()
}

fn measure(trial: &mut Trial<'_>, members: usize, writers: Writers) -> Result<(), LoadError> {
    raise_file_limit()?;
    let program = Program {
        delay: writers.delay,
        ..trial.program.clone()
    };
    let cluster = Cluster::start(&program, trial.directory.clone(), members)?;
    let target = follower(&cluster)?;
    let mut quiet = Load {
        rate: Some(QUIET_PUTS_PER_S),
        connections: Some(1),
        seconds: trial.options.seconds.max(SECONDS_MIN),
        warmup: 0.0,
        ..Load::new(Workload::Put, QUIET_CALLERS)
    };
    let mut busy = Load {
        connections: Some(writers.connections),
        value_bytes: writers.value_bytes,
        ..trial.timed(Load::new(Workload::Put, writers.clients))
    };
    if writers.delay.is_some() {
        busy.warmup = busy.warmup.max(SLOW_WARMUP_S);
    }
    if writers.has_users {
        let tokens = call::enable_users(&target.endpoints[0], ["quiet", "busy"])?;
        [quiet.token, busy.token] = tokens.map(Some);
    }
    let mut beside = Outcome::default();
    let outcome = run_while(&target, &busy, |_| {
        beside = run(&target, &quiet)?;
        Ok(())
    })?;
    trial.check(trial.title, &outcome);
    trial.check(trial.title, &beside);
    // A busy put can take a good part of the measured time, so those that began before it count, too.
    let puts = (outcome.quiet.operations() + outcome.quiet.begun_earlier).max(1) as f64;
    let sample = [
        (QUIET_CLIENT_P50, beside.quiet.quantile_us(0.5)),
        (QUIET_CLIENT_P99, beside.quiet.quantile_us(0.99)),
        (OPERATIONS, puts / outcome.usage.seconds),
        (CPU, outcome.usage.server_cpu_s * 1e6 / puts),
    ];
    trial.add(Section::Turns, trial.title, &sample);
    Ok(())
}

/// Returns a target with one endpoint: that of a follower, if there is one.
fn follower(cluster: &Cluster) -> Result<Target, LoadError> {
    let mut target = cluster.target();
    let status = call::status(&cluster.endpoint())?;
    if status
        .header
        .is_some_and(|it| it.member_id == status.leader)
    {
        target.endpoints.rotate_left(1);
    }
    target.endpoints.truncate(1);
    Ok(target)
}
