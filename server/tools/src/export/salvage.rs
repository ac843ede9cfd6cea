//! `quorate export --salvage`: writes a snapshot of what can be read of damaged directories, and says what it
//! lacks.

use std::{io, process::ExitCode, sync::Arc};

use quorate_doctor::units::counted;
use quorate_offline::stopped::{self, Losses, Salvaged};

use crate::{
    Result, cli::ExportCommand, progress::Step, say, snapshot_file, stopped::StoppedDirectory,
    text::escape,
};

/// The exit code if the snapshot was written, but lacks something.
const INCOMPLETE: u8 = 3;

pub(super) async fn run(command: &ExportCommand) -> Result<ExitCode> {
    let (mut locks, mut directories) = (Vec::new(), Vec::new());
    for path in &command.directories {
        let (lock, disk) = StoppedDirectory(path).open_for_salvage()?;
        locks.push(lock);
        directories.push((path.clone(), disk));
    }
    let step = Step::begin("reading the directories");
    let Salvaged {
        state,
        values,
        losses,
    } = stopped::salvage(directories).await?;
    drop(step);
    let read = move |reference| values.read(reference).map_err(io::Error::other);
    snapshot_file::write(&command.output, &state, Arc::new(read))?;
    let (revision, output) = (state.revision(), command.output.display());
    let lines = describe(&losses, revision, state.compact_revision());
    for line in &lines {
        say(format!("MISSING: {line}"));
    }
    let keys = counted(state.live_keys() as u64, "key");
    let verdict = match lines.is_empty() {
        true => "nothing is missing",
        false => "it lacks what is listed above",
    };
    say(format!(
        "salvaged revision {revision}, {keys}, to {output}; {verdict}"
    ));
    Ok(match lines.is_empty() {
        true => ExitCode::SUCCESS,
        false => ExitCode::from(INCOMPLETE),
    })
}

/// Returns a line for each loss.
fn describe(losses: &Losses, revision: i64, compact_revision: i64) -> Vec<String> {
    let mut lines = Vec::new();
    for (key, revision) in &losses.keys {
        let key = escape(key);
        lines.push(format!("the key {key}, written at revision {revision}"));
    }
    for (key, revision) in &losses.history {
        let key = escape(key);
        lines.push(format!("the old value of {key} at revision {revision}"));
    }
    if !lines.is_empty() {
        lines.push(format!("the history before revision {compact_revision}"));
    }
    if let Some(entries) = &losses.entries {
        let (first, last) = (entries.start(), entries.end());
        let cause = match &losses.needed_value {
            Some(value) => format!("needs {}", value.name()),
            None => "cannot be read".to_owned(),
        };
        lines.push(format!(
            "the writes after revision {revision}, in the log entries {first} to {last}: the first one {cause}"
        ));
    }
    for directory in &losses.unlinked {
        lines.push(format!(
            "possibly writes that only {} has: its log does not overlap with the others; nothing is lost if its \
             member has only lagged; if directories were rolled back, salvage it by itself, too, and compare the keys",
            directory.display()
        ));
    }
    if losses.may_lack_more {
        lines.push(format!(
            "possibly writes after revision {revision}: the end of a log or an identity is damaged, or these \
             are too few of the voters; add the directories of other members if there are any"
        ));
    }
    lines
}
