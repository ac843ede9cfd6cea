//! Measures what old versions cost: memory, and the time to restart after a crash.

use super::{
    results::{BYTES_EACH, OPERATIONS, PUTS, RESIDENT, RESIDENT_AFTER_RESTART, RESTART, Section},
    trial::{Trial, load_keys, megabytes},
};
use crate::{Load, LoadError, Workload, run};

pub(super) const CRASH: &str = "killed after all keys were written twice";
pub(super) const SUSTAINED: &str = "an equal number of puts";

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

/// Puts at full speed, without compaction. Both servers get the same number of puts, because each
/// one leaves a version in memory: after the same time, the faster server would hold more.
pub(super) fn sustained(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let cluster = trial.start(1)?;
    let puts = trial.options.puts;
    let load = Load {
        operations: Some(puts),
        ..Load::new(Workload::Put, SUSTAINED_CLIENTS)
    };
    let outcome = run(&cluster.target(), &load)?;
    trial.check(SUSTAINED, &outcome);
    let stored = outcome.quiet.operations();
    if stored != puts {
        let text = format!("only {stored} of {puts} puts succeeded, so memory is not compared");
        return Err(LoadError(text));
    }
    let resident = outcome.usage.resident_bytes;
    let sample = [
        (PUTS, puts as f64),
        (OPERATIONS, outcome.operations_per_s()),
        (RESIDENT, megabytes(resident)),
        (BYTES_EACH, resident as f64 / puts as f64),
    ];
    trial.add(Section::History, SUSTAINED, &sample);
    Ok(())
}
