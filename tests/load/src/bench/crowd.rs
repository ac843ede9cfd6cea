//! Measures servers with many clients that do little: watchers of the same keys, many watchers,
//! idle connections, and clients that do not read.

use std::{thread, time::Duration};

use super::{
    cluster::Cluster,
    results::{
        BYTES_EACH, CPU, EVENT_AFTER_PUT, EVENT_P50, EVENT_P99, OPERATIONS, P50, P50_BEFORE, P99,
        RESIDENT, Section,
    },
    trial::{SETTLE, Trial, megabytes},
};
use crate::{
    Load, LoadError, Outcome, Recorder, Workload,
    background::{self, raise_file_limit},
    run, run_while,
    watch::{Crowd, Watchers},
};

pub(super) const FAN_OUT: &str = "an event to 100 watchers";
pub(super) const MANY: &str = "100,000 watchers of a key each";
pub(super) const IDLE: &str = "10,000 idle connections";
pub(super) const SILENT: &str = "100 watchers that do not read";

/// Puts per second while many watchers receive every event. The rate is low so that events do not
/// queue up.
const FAN_OUT_PUTS_PER_S: f64 = 200.0;

const PUTTING_CLIENTS: usize = 64;

const IDLE_CONNECTIONS: usize = 10_000;

const SILENT_CLIENTS: usize = 100;
/// Puts while some clients do not read. Their events are larger than what a server should buffer
/// for one client.
const SILENT_PUTS: u64 = 20_000;
const SILENT_VALUE_BYTES: usize = 4096;

/// Maximum time until the events of the last put arrive.
const EVENTS_LIMIT: Duration = Duration::from_secs(60);

/// Measures how much later an event arrives than the response to its put, with 100 watchers of all
/// keys.
pub(super) fn fan_out(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(1)?;
    let crowd = Crowd {
        connections: 10,
        streams: 100,
        keys_per_stream: None,
        prev_kv: false,
    };
    let watchers = Watchers::start(&cluster.endpoint(), crowd)?;
    let load = Load {
        rate: Some(FAN_OUT_PUTS_PER_S),
        ..puts(trial, 1)
    };
    let (outcome, events) = put_beside(trial, &cluster, &watchers, &load)?;
    let [put_us, event_us] = [&outcome.quiet, &events].map(|recorder| recorder.quantile_us(0.5));
    let sample = [
        (P50, put_us),
        (CPU, outcome.cpu_us_per_operation()),
        (EVENT_P50, event_us),
        (EVENT_P99, events.quantile_us(0.99)),
        (EVENT_AFTER_PUT, (event_us - put_us).max(0.0)),
    ];
    trial.add(Section::Crowd, FAN_OUT, &sample);
    Ok(())
}

/// Measures memory per watcher and the speed of puts to watched keys.
pub(super) fn many(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(1)?;
    let load = puts(trial, PUTTING_CLIENTS);
    let crowd = Crowd {
        connections: 4,
        streams: 16,
        keys_per_stream: Some(load.keys as usize / 16),
        prev_kv: false,
    };
    let (watchers, growth) = growth(&cluster, || Watchers::start(&cluster.endpoint(), crowd))?;
    let (outcome, events) = put_beside(trial, &cluster, &watchers, &load)?;
    let sample = [
        (OPERATIONS, outcome.operations_per_s()),
        (P50, outcome.quiet.quantile_us(0.5)),
        (P99, outcome.quiet.quantile_us(0.99)),
        (CPU, outcome.cpu_us_per_operation()),
        (EVENT_P50, events.quantile_us(0.5)),
        (BYTES_EACH, growth / load.keys as f64),
    ];
    trial.add(Section::Crowd, MANY, &sample);
    Ok(())
}

/// Measures memory per connection and the speed of another client's puts.
pub(super) fn idle(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    raise_file_limit()?;
    let cluster = trial.start(1)?;
    let load = puts(trial, 1);
    let alone = run(&cluster.target(), &load)?;
    let open = || background::idle(&cluster.endpoint(), IDLE_CONNECTIONS);
    let (_idle, growth) = growth(&cluster, open)?;
    let beside = run(&cluster.target(), &load)?;
    trial.check(IDLE, &beside);
    let sample = [
        (OPERATIONS, beside.operations_per_s()),
        (P50, beside.quiet.quantile_us(0.5)),
        (P99, beside.quiet.quantile_us(0.99)),
        (P50_BEFORE, alone.quiet.quantile_us(0.5)),
        (BYTES_EACH, growth / IDLE_CONNECTIONS as f64),
    ];
    trial.add(Section::Crowd, IDLE, &sample);
    Ok(())
}

/// Runs the same puts twice: first with one watcher that reads, then with additional ones that do
/// not.
pub(super) fn silent(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(1)?;
    let crowd = Crowd {
        connections: 1,
        streams: 1,
        keys_per_stream: None,
        prev_kv: false,
    };
    let reader = Watchers::start(&cluster.endpoint(), crowd)?;
    let load = Load {
        keys: SILENT_PUTS,
        value_bytes: SILENT_VALUE_BYTES,
        batch: 1,
        stamped: true,
        ..Load::new(Workload::Load, PUTTING_CLIENTS)
    };
    let mut put_all = || -> Result<(Outcome, Recorder, f64), LoadError> {
        let before = cluster.resident_bytes() as f64;
        let outcome = run(&cluster.target(), &load)?;
        let events = reader.take_at_least(SILENT_PUTS, EVENTS_LIMIT)?;
        thread::sleep(SETTLE);
        trial.check(SILENT, &outcome);
        Ok((outcome, events, cluster.resident_bytes() as f64 - before))
    };
    let (_, _, growth_alone) = put_all()?;
    let _silent = background::silent(&cluster.endpoint(), SILENT_CLIENTS)?;
    let (outcome, events, growth) = put_all()?;
    let growth = (growth - growth_alone).max(0.0);
    let sample = [
        (OPERATIONS, outcome.operations_per_s()),
        (P99, outcome.quiet.quantile_us(0.99)),
        (RESIDENT, megabytes(cluster.resident_bytes())),
        (EVENT_P99, events.quantile_us(0.99)),
        (BYTES_EACH, growth / SILENT_CLIENTS as f64),
    ];
    trial.add(Section::Crowd, SILENT, &sample);
    Ok(())
}

/// Returns puts with the time at which they are sent.
fn puts(trial: &Trial<'_>, clients: usize) -> Load {
    trial.timed(Load {
        stamped: true,
        ..Load::new(Workload::Put, clients)
    })
}

/// Runs puts. Also returns the events of the measured time.
fn put_beside(
    trial: &mut Trial<'_>,
    cluster: &Cluster,
    watchers: &Watchers,
    load: &Load,
) -> Result<(Outcome, Recorder), LoadError> {
    let outcome = run_while(&cluster.target(), load, |_| {
        watchers.take();
        thread::sleep(Duration::from_secs_f64(load.seconds));
        Ok(())
    })?;
    trial.check(trial.title, &outcome);
    Ok((outcome, watchers.take()))
}

/// Opens connections. Also returns by how many bytes the server's memory grows.
fn growth<T>(
    cluster: &Cluster,
    open: impl FnOnce() -> Result<T, LoadError>,
) -> Result<(T, f64), LoadError> {
    thread::sleep(SETTLE);
    let before = cluster.resident_bytes();
    let opened = open()?;
    thread::sleep(SETTLE);
    let growth = cluster.resident_bytes().saturating_sub(before);
    Ok((opened, growth as f64))
}
