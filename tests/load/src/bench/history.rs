//! Measures what old versions cost: memory, and the time to restart after a crash.

use super::{
    results::{BYTES_EACH, OPERATIONS, RESIDENT, RESIDENT_AFTER_RESTART, RESTART, Section},
    trial::{Trial, load_keys, megabytes},
};
use crate::{Load, LoadError, Workload, run};

pub(super) const CRASH: &str = "killed after all keys were written twice";
pub(super) const SUSTAINED: &str = "30 s of puts";

const SUSTAINED_SECONDS: f64 = 30.0;
const SUSTAINED_CLIENTS: usize = 64;

/// Writes the keys twice, kills the server at once, and starts it again.
pub(super) fn crash(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let mut cluster = trial.start(1)?;
    for _ in 0..2 {
        let outcome = load_keys(&cluster.target(), trial.options.keys)?;
        trial.check(CRASH, &outcome);
    }
    let sample = [
        (RESTART, cluster.crash()?.as_secs_f64()),
        (RESIDENT_AFTER_RESTART, megabytes(cluster.resident_bytes())),
    ];
    trial.add(Section::History, CRASH, &sample);
    Ok(())
}

/// Puts at full speed, without compaction. A faster server has more versions at the end, so the
/// memory is also divided by their number.
pub(super) fn sustained(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(1)?;
    let load = Load {
        seconds: SUSTAINED_SECONDS,
        warmup: 0.0,
        ..Load::new(Workload::Put, SUSTAINED_CLIENTS)
    };
    let outcome = run(&cluster.target(), &load)?;
    trial.check(SUSTAINED, &outcome);
    let (resident, puts) = (outcome.usage.resident_bytes, outcome.quiet.operations());
    let sample = [
        (OPERATIONS, outcome.operations_per_s()),
        (RESIDENT, megabytes(resident)),
        (BYTES_EACH, resident as f64 / puts.max(1) as f64),
    ];
    trial.add(Section::History, SUSTAINED, &sample);
    Ok(())
}
