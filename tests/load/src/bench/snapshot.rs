//! Measures a snapshot of a million keys, its effect on puts, and its restore.

use super::{
    meanwhile,
    results::{DURATION, Section},
    trial::{Trial, load_keys},
};
use crate::{
    LoadError,
    call::{self, Call},
};

pub(super) const SAVE: &str = "sending a snapshot";
pub(super) const RESTORE: &str = "restore and start";

pub(super) fn measure(trial: &mut Trial<'_>) -> Result<(), LoadError> {
    let mut cluster = trial.start(1)?;
    load_keys(&cluster.target(), trial.options.keys)?;
    meanwhile::call(
        trial,
        &cluster,
        &meanwhile::puts(trial),
        SAVE,
        Call::Snapshot,
    );
    let file = trial.directory.join("snapshot.db");
    call::save_snapshot(&cluster.endpoint(), &file)?;
    let duration = cluster.restore(&file)?;
    trial.add(
        Section::Million,
        RESTORE,
        &[(DURATION, duration.as_secs_f64())],
    );
    Ok(())
}
