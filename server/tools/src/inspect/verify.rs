//! `quorate inspect PATH verify`.

use std::{mem::ManuallyDrop, path::Path};

use quorate_core::View;
use quorate_doctor::units::counted;
use quorate_storage::{Values, find_damage};

use super::{member::REPAIR_ADVICE, source::Source};
use crate::{
    Result, backup,
    progress::Step,
    say,
    stopped::{self, StoppedDirectory},
    text::escape,
};

/// Number of damaged values that are named.
const VALUES_NAMED_MAX: usize = 20;

pub(super) async fn run(source: &Source) -> Result {
    match source {
        Source::Member(path) => member(path).await,
        Source::Backups(location, id) => backup::verify(location, *id).await,
        // Reading them checks what they have: the digest of a snapshot, and the records of etcd's log.
        Source::Snapshot(_) | Source::Etcd(_) => {
            let content = source.read().await?;
            conclude(Some(&content.state), &[])
        }
    }
}

/// Goes on after damage, so that all of it is listed.
async fn member(path: &Path) -> Result {
    let mut member = StoppedDirectory(path).open_uncached().await?;
    let step = Step::begin("verifying the checkpoints");
    let mut damage = find_damage(&*member.disk).await?;
    drop(step);
    let storage = member
        .storage()
        .await
        .map_err(|error| damage.push(error.to_string()))
        .ok();
    member.warn_of_divergence();
    damage.extend(member.lost_end().map(|error| error.to_string()));
    let skipped = storage
        .as_ref()
        .and_then(|it| it.recovered.skipped.as_ref());
    damage.extend(skipped.map(|it| format!("{it} (a checkpoint has these entries)")));
    if let Some(cut) = storage.as_ref().and_then(|it| it.recovered.cut.as_ref()) {
        say(format!(
            "note: {}: the last write, at offset {}, is incomplete ({}); that is normal after a crash",
            cut.file, cut.offset, cut.cause
        ));
    }
    let files = match &storage {
        Some(storage) => storage.state_files(),
        None => member.state_files().await?,
    };
    let state = stopped::state(&files, storage.as_ref()).await;
    let state = state
        .map_err(|error| damage.push(error.to_string()))
        .ok()
        .map(ManuallyDrop::new);
    // The remedies at the ends of these errors are for a start that could not repair the damage.
    for error in &mut damage {
        error.truncate(error.find("; ").unwrap_or(error.len()));
    }
    if let Some(state) = &state {
        damage.extend(damaged_values(state, &files.values).await);
    }
    damage.extend(
        files
            .values
            .damaged_files()
            .iter()
            .map(|path| format!("{path}: wrong checksum")),
    );
    conclude(state.as_ref().map(|it| &***it), &damage)
}

async fn damaged_values(state: &View, values: &Values) -> Vec<String> {
    let step = Step::of_bytes("verifying the values", values.usage().file_bytes);
    values.verify(|bytes| step.add(bytes)).await;
    let versions = state.key_versions();
    let stored = (0..versions.len()).filter_map(|at| versions.reference(at).zip(versions.get(at)));
    let mut damaged = stored.filter(|(it, _)| values.is_damaged(*it) || !values.knows(*it));
    let named = damaged.by_ref().take(VALUES_NAMED_MAX);
    let mut found: Vec<String> = named
        .map(|(_, it)| format!("the value of {} at revision {}", escape(it.key), it.main))
        .collect();
    let further = damaged.count() as u64;
    found.extend((further > 0).then(|| counted(further, "further value")));
    found
}

fn conclude(state: Option<&View>, damage: &[String]) -> Result {
    for message in damage {
        say(format!("DAMAGED: {message}"));
    }
    let Some(state) = state.filter(|_| damage.is_empty()) else {
        return Err(format!("the data is damaged; {REPAIR_ADVICE}. If this is a snapshot or a backup, use another one").into());
    };
    let (keys, hash) = (
        counted(state.live_keys() as u64, "key"),
        state.hash_kv(0)?.hash,
    );
    say(format!(
        "ok, revision {}, {keys}, HashKV {hash}",
        state.revision()
    ));
    Ok(())
}
