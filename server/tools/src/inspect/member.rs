//! The content of a stopped member.

use std::{
    io::{self, Write as _},
    mem::ManuallyDrop,
    sync::Arc,
};

use quorate_doctor::units::bytes;
use quorate_storage::{LogPosition, Storage, StorageError};

use super::source::Content;
use crate::{
    Result,
    stopped::{StoppedMember, state},
    text::escape,
};

pub(super) const REPAIR_ADVICE: &str = "check the disk. A member repairs itself at its start if a majority of the cluster \
     runs, so start the others; if it cannot, save what is left with `quorate export --salvage`";

/// The remedy in an error of damage is meant for a member whose repair has failed. This one has not tried yet.
pub(super) fn explain(error: StorageError) -> String {
    match error.is_damage() {
        true => format!("{}; {REPAIR_ADVICE}", error.finding()),
        false => error.to_string(),
    }
}

/// Returns the state after all entries of the log. If that is damaged, it is that of the newest checkpoint.
pub(super) async fn content(mut member: StoppedMember) -> Result<Content> {
    let owner = &member.directory.identity().owner;
    let mut facts = vec![
        ("source", "data directory".to_owned()),
        (
            "member",
            format!("{} ({:x})", escape(owner.name.as_bytes()), owner.member_id),
        ),
        ("cluster", format!("{:x}", owner.cluster_id)),
    ];
    let (files, storage) = match member.storage().await.map_err(explain) {
        Ok(storage) => (storage.state_files(), Some(storage)),
        Err(error) => {
            let files = member.state_files().await?;
            let checkpoint = files.checkpoints.latest().ok_or(error.as_str())?;
            let index = checkpoint.position.entry_index();
            let _ = writeln!(
                io::stderr(),
                "warning: {error}\nwarning: showing the checkpoint at index {index}; later writes are missing"
            );
            (files, None)
        }
    };
    member.warn_of_divergence();
    if let Some(error) = member.lost_end().map(explain) {
        let _ = writeln!(io::stderr(), "warning: {error}");
    }
    facts.extend(storage.as_ref().map(|it| ("log", describe_log(it))));
    let checkpoint = files.checkpoints.latest();
    facts.extend(checkpoint.map(|it| {
        (
            "checkpoint",
            format!(
                "at index {}, {}",
                it.position.entry_index(),
                bytes(it.content.bytes)
            ),
        )
    }));
    let usage = files.values.usage();
    facts.push((
        "value files",
        format!("{}, {}", usage.files, bytes(usage.file_bytes)),
    ));
    let state = ManuallyDrop::new(state(&files, storage.as_ref()).await?);
    Ok(Content {
        state,
        values: Arc::new(files.values.reader()),
        facts,
    })
}

pub(super) fn describe_log(storage: &Storage) -> String {
    let found = &storage.recovered;
    let index = |position: Option<LogPosition>| position.map_or(0, |it| it.entry_index().get());
    let (first, last, committed) = (
        index(found.purged) + 1,
        index(found.last),
        index(found.committed),
    );
    match found.last.filter(|_| first <= last) {
        None => "no entries".to_owned(),
        Some(LogPosition { term, .. }) if committed < last => {
            format!(
                "entries {first} to {last}, last term {term}; those after {committed} may not be committed"
            )
        }
        Some(LogPosition { term, .. }) => format!("entries {first} to {last}, last term {term}"),
    }
}
