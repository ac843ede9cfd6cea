//! Measures the latency of requests at a fixed rate while the server runs an expensive operation.
//! The requests are puts, or serializable reads if the operation is a write that blocks later
//! writes.

use std::{
    fs,
    path::Path,
    thread,
    time::{Duration, Instant},
};

use super::{
    cluster::Cluster,
    results::{DISTURBED_MAX, DISTURBED_P99, DURATION, QUIET_P99, Section},
    trial::{SETTLE, Trial, load_keys},
};
use crate::{
    Load, LoadError, Outcome, Timeline, Workload,
    call::{Call, KEYS_LEFT},
    poll::poll,
    run_while,
};

pub(super) const RANGE: &str = "reading all keys";
pub(super) const COUNT: &str = "counting all keys";
pub(super) const COMPACTION: &str = "compacting one old version per key";
pub(super) const CHECKPOINT: &str = "writing a checkpoint (etcd: sending a snapshot)";
const DEFRAGMENTATION: &str = "defragmenting";
const DELETION: &str = "deleting all keys at once (serializable reads)";

const CLIENTS: usize = 16;

/// Pause after each disturbance, but at most a multiple of its duration. Otherwise, hardly any
/// request would overlap with short ones.
const PAUSE: Duration = Duration::from_millis(200);
const PAUSE_FACTOR: u32 = 4;

/// Maximum time to wait for a checkpoint.
const CHECKPOINT_LIMIT: Duration = Duration::from_secs(120);

pub(super) fn measure(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(1)?;
    // Writes all keys twice, so that a compaction removes one old version of each key.
    for _ in 0..2 {
        load_keys(&cluster.target(), trial.options.keys)?;
    }
    let puts = puts(trial);
    call(trial, &cluster, &puts, RANGE, Call::RangeAll);
    call(trial, &cluster, &puts, COUNT, Call::CountAll);
    call(trial, &cluster, &puts, COMPACTION, Call::Compact);
    let write_state = match trial.program.is_etcd() {
        true => Call::Snapshot,
        false => Call::Defragment,
    };
    call(trial, &cluster, &puts, CHECKPOINT, write_state);
    call(trial, &cluster, &puts, DEFRAGMENTATION, Call::Defragment);
    // Reads use only the keys that the deletion keeps.
    let reads = Load {
        keys: KEYS_LEFT,
        ..Load::new(Workload::RangeSer, CLIENTS)
    };
    call(trial, &cluster, &reads, DELETION, Call::Delete);
    Ok(())
}

/// The load that is usually disturbed.
pub(super) fn puts(trial: &Trial<'_>) -> Load {
    Load {
        keys: trial.options.keys,
        ..Load::new(Workload::Put, CLIENTS)
    }
}

/// Measures a load during a call. Short calls are repeated so that enough requests overlap with
/// them.
pub(super) fn call(trial: &mut Trial<'_>, cluster: &Cluster, load: &Load, title: &str, call: Call) {
    let is_repeated = matches!(call, Call::RangeAll | Call::CountAll | Call::Snapshot);
    let undisturbed = Duration::from_secs_f64(trial.options.seconds);
    disturb(trial, cluster, load, title, |timeline| {
        thread::sleep(undisturbed);
        let start = Instant::now();
        let mut durations = Vec::new();
        while durations.is_empty() || is_repeated && start.elapsed() < undisturbed {
            let (answered, duration) = timeline.disturb(|| call.ask(&cluster.endpoint()));
            answered?;
            durations.push(duration);
            thread::sleep(PAUSE.min(duration * PAUSE_FACTOR));
        }
        Ok(durations.iter().sum::<Duration>() / durations.len() as u32)
    });
}

/// Measures a load while `conduct` disturbs the server and returns the mean duration of the
/// disturbances. An error is reported as a note.
fn disturb(
    trial: &mut Trial<'_>,
    cluster: &Cluster,
    load: &Load,
    title: &str,
    conduct: impl FnOnce(&Timeline) -> Result<Duration, LoadError>,
) {
    let load = Load {
        rate: Some(trial.options.rate),
        ..trial.timed(load.clone())
    };
    let mut duration = Duration::ZERO;
    let outcome = settle(&cluster.data_dir()).and_then(|()| {
        run_while(&cluster.target(), &load, |timeline| {
            duration = conduct(timeline)?;
            thread::sleep(PAUSE);
            Ok(())
        })
    });
    match outcome {
        Ok(outcome) => record(trial, title, &outcome, duration),
        Err(error) => trial.note(title, &error.to_string()),
    }
}

/// Adds the latencies of a load that was disturbed for this time.
pub(super) fn record(trial: &mut Trial<'_>, title: &str, outcome: &Outcome, duration: Duration) {
    trial.check(title, outcome);
    let sample = [
        (QUIET_P99, outcome.quiet.quantile_us(0.99)),
        (DISTURBED_P99, outcome.disturbed.quantile_us(0.99)),
        (DISTURBED_MAX, outcome.disturbed.max_us()),
        (DURATION, duration.as_secs_f64()),
    ];
    trial.add(Section::Meanwhile, title, &sample);
}

/// Waits for background work and until no checkpoint is being written.
fn settle(data_dir: &Path) -> Result<(), LoadError> {
    thread::sleep(SETTLE);
    poll("the end of a checkpoint", CHECKPOINT_LIMIT, || {
        let names = fs::read_dir(data_dir.join("member"))
            .into_iter()
            .flatten()
            .flatten();
        let is_written = names
            .filter_map(|entry| entry.file_name().into_string().ok())
            .any(|name| name.starts_with("checkpoint-") && name.ends_with(".tmp"));
        Ok((!is_written).then_some(()))
    })
}
