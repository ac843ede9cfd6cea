//! Measures servers that have many large values. `--megabytes` sets their total size.

use std::{
    ops::RangeInclusive,
    thread,
    time::{Duration, Instant},
};

use rustix::process::Signal;

use super::{
    cluster::{Cluster, WAIT_LIMIT, allocated_bytes},
    results::{
        ANONYMOUS, ANONYMOUS_AFTER_RESTART, CPU, DISK, DISK_PEAK, DURATION, EVENT_P99, LIST,
        LIST_AGAIN, LOADED_KEYS, Metric, NEW_MEMBER, P50, P99, RESTART, SNAPSHOT, Section, WRITTEN,
        WRITTEN_TOTAL,
    },
    trial::{SETTLE, Trial, megabytes},
};
use crate::{
    Load, LoadError, Outcome, Workload,
    call::{self, Call},
    poll::poll,
    run, run_while, usage,
    watch::{Crowd, Watchers},
};

pub(super) const SMALL_PUTS: &str = "values of 8 KiB, then small puts";
pub(super) const KUBERNETES: &str = "like Kubernetes";
pub(super) const CATCH_UP: &str = "a member has missed 1 %";

const SIZE_PEAK: Metric = "`DB SIZE` at its peak, MB";

const EQUAL_BYTES: RangeInclusive<usize> = 8192..=8192;
const OBJECT_BYTES: RangeInclusive<usize> = 1_000..=10_000;

/// What kubeadm sets, as far as it concerns storage.
const KUBEADM_FLAGS: &[&str] = &["--snapshot-count=10000"];

const CLIENTS: usize = 16;
const LOADING_CLIENTS: usize = 4;

const SMALL_PUTS_PER_S: f64 = 2_000.0;
const SMALL_PUTS_S: f64 = 30.0;

/// Kubernetes compacts at this interval. A short run has [`COMPACTIONS_MIN`] instead.
const COMPACTION_INTERVAL: Duration = Duration::from_secs(300);
const COMPACTIONS_MIN: u32 = 4;

/// A list of this many keys is read at this interval.
const LIST_KEYS: u64 = 5_000;
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// More than the entries that members keep in their logs for others.
const PUTS_BEYOND_THE_LOG: u64 = 12_000;

/// Returns the load that writes all keys.
fn all_keys(trial: &Trial<'_>, bytes: RangeInclusive<usize>) -> Load {
    let (value_bytes, max) = bytes.into_inner();
    Load {
        keys: trial.options.megabytes * 1_000_000 / value_bytes.midpoint(max) as u64,
        value_bytes,
        value_bytes_max: Some(max),
        ..Load::new(Workload::Load, LOADING_CLIENTS)
    }
}

/// Returns puts of small values, to other keys than those of [`all_keys`].
fn small() -> Load {
    Load {
        keys: 1_000,
        key_bytes: 8,
        ..Load::new(Workload::Put, CLIENTS)
    }
}

fn checked(trial: &mut Trial<'_>, cluster: &Cluster, load: &Load) -> Result<Outcome, LoadError> {
    let outcome = run(&cluster.target(), load)?;
    trial.check(trial.title, &outcome);
    Ok(outcome)
}

fn written_bytes(trial: &Trial<'_>) -> u64 {
    usage::device_written_bytes(&trial.directory)
}

fn seconds(work: impl FnOnce() -> Result<(), LoadError>) -> Result<f64, LoadError> {
    let start = Instant::now();
    work().map(|()| start.elapsed().as_secs_f64())
}

/// Kills the server, starts it again, and lists all keys twice. The second list finds them in the page
/// cache, if they fit there.
fn crash_and_list(
    trial: &Trial<'_>,
    cluster: &mut Cluster,
    keys: u64,
) -> Result<[(Metric, f64); 4], LoadError> {
    let restart = cluster.crash()?;
    thread::sleep(SETTLE);
    let anonymous = cluster.anonymous_bytes();
    let list = || {
        let duration = seconds(|| Call::List(keys).ask(&cluster.endpoint()));
        duration.map(|it| trial.options.megabytes as f64 / it)
    };
    Ok([
        (RESTART, restart.as_secs_f64()),
        (ANONYMOUS_AFTER_RESTART, megabytes(anonymous)),
        (LIST, list()?),
        (LIST_AGAIN, list()?),
    ])
}

pub(super) fn small_puts(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let mut cluster = trial.start(1)?;
    cluster.restart(KUBEADM_FLAGS)?;
    let all = all_keys(trial, EQUAL_BYTES);
    checked(trial, &cluster, &all)?;
    let puts = Load {
        rate: Some(SMALL_PUTS_PER_S),
        seconds: SMALL_PUTS_S,
        warmup: 0.0,
        ..small()
    };
    let before = written_bytes(trial);
    checked(trial, &cluster, &puts)?;
    let mut sample = vec![
        (WRITTEN_TOTAL, megabytes(written_bytes(trial) - before)),
        (DISK, megabytes(allocated_bytes(&cluster.data_dir()))),
    ];
    sample.extend(crash_and_list(trial, &mut cluster, all.keys)?);
    trial.add(Section::Large, SMALL_PUTS, &sample);
    Ok(())
}

pub(super) fn kubernetes(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let mut cluster = trial.start(1)?;
    cluster.restart(KUBEADM_FLAGS)?;
    let all = all_keys(trial, OBJECT_BYTES);
    let loaded = checked(trial, &cluster, &all)?;
    let mut sample = vec![(LOADED_KEYS, all.keys as f64 / loaded.usage.seconds)];
    sample.extend(update(trial, &cluster, &all)?);
    sample.push((
        SNAPSHOT,
        seconds(|| Call::Snapshot.ask(&cluster.endpoint()))?,
    ));
    sample.extend(crash_and_list(trial, &mut cluster, all.keys)?);
    match seconds(|| cluster.add()) {
        Ok(duration) => sample.push((NEW_MEMBER, duration)),
        Err(error) => trial.note(KUBERNETES, &error.to_string()),
    }
    trial.add(Section::Large, KUBERNETES, &sample);
    Ok(())
}

/// Updates random keys, while they are watched, listed and compacted.
fn update(
    trial: &mut Trial<'_>,
    cluster: &Cluster,
    all: &Load,
) -> Result<[(Metric, f64); 9], LoadError> {
    let updates = Load {
        workload: Workload::Update,
        clients: CLIENTS,
        rate: Some(trial.options.rate),
        stamped: true,
        ..all.clone()
    };
    let crowd = Crowd {
        connections: 1,
        streams: 1,
        keys_per_stream: None,
        prev_kv: true,
    };
    let (endpoint, duration) = (
        cluster.endpoint(),
        Duration::from_secs(60) * trial.options.minutes,
    );
    let watchers = Watchers::start(&endpoint, crowd)?;
    let interval = COMPACTION_INTERVAL.min(duration / COMPACTIONS_MIN);
    let (mut disk_peak, mut size_peak, before) = (0, 0, written_bytes(trial));
    let outcome = run_while(&cluster.target(), &updates, |_| {
        let (start, mut next_compaction) = (Instant::now(), interval / 2);
        while start.elapsed() < duration {
            thread::sleep(LIST_INTERVAL);
            disk_peak = disk_peak.max(allocated_bytes(&cluster.data_dir()));
            size_peak = size_peak.max(call::status(&endpoint)?.db_size.unsigned_abs());
            Call::List(LIST_KEYS).ask(&endpoint)?;
            if start.elapsed() >= next_compaction {
                next_compaction += interval;
                Call::Compact.ask(&endpoint)?;
            }
        }
        Ok(())
    })?;
    trial.check(KUBERNETES, &outcome);
    let events = watchers.take();
    if let Some(error) = &events.first_error {
        trial.note(KUBERNETES, error);
    }
    let operations = outcome.quiet.operations().max(1) as f64;
    Ok([
        (P50, outcome.quiet.quantile_us(0.50)),
        (P99, outcome.quiet.quantile_us(0.99)),
        (EVENT_P99, events.quantile_us(0.99)),
        (CPU, outcome.cpu_us_per_operation()),
        (WRITTEN, (written_bytes(trial) - before) as f64 / operations),
        (ANONYMOUS, megabytes(cluster.anonymous_bytes())),
        (DISK, megabytes(allocated_bytes(&cluster.data_dir()))),
        (DISK_PEAK, megabytes(disk_peak)),
        (SIZE_PEAK, megabytes(size_peak)),
    ])
}

/// What the member writes is at least what it has received.
pub(super) fn catch_up(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    const AWAY: usize = 2;
    let mut cluster = trial.start(3)?;
    cluster.restart(KUBEADM_FLAGS)?;
    let all = all_keys(trial, EQUAL_BYTES);
    checked(trial, &cluster, &all)?;
    thread::sleep(SETTLE);
    cluster.signal(AWAY, Signal::KILL)?;
    let mut others = cluster.target();
    others.endpoints.truncate(AWAY);
    poll("a leader", WAIT_LIMIT, || {
        Ok(call::read_first(&cluster.endpoint()).ok())
    })?;
    let missed = Load {
        keys: all.keys / 100,
        ..all
    };
    let puts = Load {
        operations: Some(PUTS_BEYOND_THE_LOG),
        ..small()
    };
    for load in [&missed, &puts, &puts] {
        trial.check(CATCH_UP, &run(&others, load)?);
        // Quorate writes a checkpoint, and shortens its log.
        for endpoint in others.endpoints.iter().filter(|_| !trial.program.is_etcd()) {
            Call::Defragment.ask(endpoint)?;
        }
    }
    thread::sleep(SETTLE);
    let before = written_bytes(trial);
    let duration = seconds(|| cluster.revive(AWAY))?;
    thread::sleep(SETTLE);
    let written = written_bytes(trial) - before;
    let sample = [(WRITTEN_TOTAL, megabytes(written)), (DURATION, duration)];
    trial.add(Section::Large, CATCH_UP, &sample);
    Ok(())
}
