//! Reads the vote and the log without Raft. Entries that are not applied yet may not be committed.

use std::{
    io,
    ops::{ControlFlow, Range},
};

use quorate_core::{
    Command, Entry as CoreEntry, StateMachine,
    members::Members,
    values::{Load, NewValues, NotLoaded},
};
use quorate_ids::Index;
use quorate_runtime::BoxFuture;
use quorate_storage::{LogEntry, LogPosition, Progress, Storage, StorageError, Values};

use super::{
    convert,
    decoded::DecodedEntry,
    log_store::{LogStore, READ_BYTES_MAX},
    types::Entry,
};

/// Returns the progress of a member with the data in `storage`.
///
/// # Errors
/// The saved vote cannot be read.
pub fn progress(storage: &Storage) -> io::Result<Progress> {
    LogStore::new(storage).map(|log_store| log_store.progress())
}

/// Whether the copy of the vote is newer than the one in the log. The log is written first, so it has
/// then lost its end.
pub fn has_lost_vote(storage: &Storage) -> bool {
    let lost = LogStore::new(storage).and_then(|log_store| log_store.lost_vote(storage));
    matches!(lost, Ok(Some(_)))
}

/// Returns the state of the newest checkpoint, or the reason why its content is inconsistent.
///
/// # Errors
/// The checkpoint cannot be opened.
pub async fn checkpoint(storage: &Storage) -> Result<io::Result<StateMachine>, StorageError> {
    let Some(checkpoint) = storage.checkpoints.latest() else {
        let threshold = storage.values.options().threshold;
        return Ok(Ok(StateMachine::with_threshold(threshold)));
    };
    let reader = storage.checkpoints.read(checkpoint).await?;
    Ok(super::restore(reader, storage.values.clone()).await)
}

/// Whether an entry after `applied_index` has a command that `is_wanted`.
///
/// # Errors
/// The log cannot be read, or contains an entry that this version cannot decode.
pub fn has_unapplied(
    log: &LogStore,
    applied_index: Index,
    is_wanted: fn(&Command) -> bool,
) -> BoxFuture<'_, io::Result<bool>> {
    Box::pin(async move {
        let look = |entry| Ok(decode(entry)?.filter(|it| is_wanted(&it.command)));
        let found = find(log, applied_index.get()..u64::MAX, look).await?;
        Ok(found.is_some())
    })
}

/// Applies all entries in the log to `state`, which must be that of the newest checkpoint. Values
/// that are damaged here are read from `others`. Blocks the thread.
///
/// # Errors
/// The log or a value cannot be read, or this version cannot decode an entry.
pub fn replay<'a>(
    storage: &'a Storage,
    mut state: StateMachine,
    others: &'a [Values],
) -> BoxFuture<'a, io::Result<StateMachine>> {
    Box::pin(async move {
        let (log, next) = (LogStore::new(storage)?, state.applied_index());
        let apply = |entry: Entry| {
            let index = convert::entry_index(&entry.log_id);
            let load = &mut |reference| {
                let all = [&storage.values].into_iter().chain(others);
                let mut found = all.flat_map(|it| it.read_blocking(reference));
                found.next().ok_or(NotLoaded(reference))
            };
            let stored = apply(&mut state, entry, load)?.map_err(|NotLoaded(reference)| {
                let value = storage.values.unreadable(reference).name();
                io::Error::other(format!("entry {index} needs {value}, which is damaged"))
            });
            storage.values.add(stored?);
            Ok(None::<()>)
        };
        find(&log, next..u64::MAX, apply).await?;
        Ok(state)
    })
}

/// Applies an entry of a log that follows `state`. Returns the values that the caller has to store, or
/// the one that the entry lacks; it has then changed nothing.
///
/// # Errors
/// This version cannot decode the entry.
pub fn apply_entry(
    state: &mut StateMachine,
    entry: LogEntry,
    load: Load<'_>,
) -> io::Result<Result<NewValues, NotLoaded>> {
    apply(state, convert::entry_from_log(entry)?, load)
}

/// Calls `visit` with the position and the command of each entry from this index on, until it breaks.
/// Raft's own entries have no command.
///
/// # Errors
/// The log cannot be read, or contains an entry that this version cannot decode.
pub fn visit<'a>(
    storage: &'a Storage,
    from_index: Index,
    visit: &'a mut (dyn FnMut(LogPosition, Option<CoreEntry>) -> ControlFlow<()> + Send),
) -> BoxFuture<'a, io::Result<()>> {
    Box::pin(async move {
        let first = storage.recovered.purged.map_or(0, |it| it.index + 1);
        let look = |entry: Entry| {
            let position = convert::log_position(&entry.log_id);
            Ok(visit(position, decode(entry)?).break_value())
        };
        let indexes = first.max(from_index.get().saturating_sub(1))..u64::MAX;
        find(&LogStore::new(storage)?, indexes, look)
            .await
            .map(drop)
    })
}

/// Returns the members after all entries in the log. Like Raft, this uses entries that may not be
/// committed. `state` must be that of the newest checkpoint.
///
/// # Errors
/// The log cannot be read, or contains an entry that this version cannot decode.
pub fn members<'a>(
    storage: &'a Storage,
    state: &StateMachine,
) -> BoxFuture<'a, io::Result<Members>> {
    let (mut members, next) = (state.members().clone(), state.applied_index());
    Box::pin(async move {
        let log = LogStore::new(storage)?;
        let follow = |entry: Entry| {
            if entry.payload.membership.is_some()
                && let Some(entry) = decode(entry)?
                && let Command::Members(change) = entry.command
                && let Ok(changed) = members.with(&change)
            {
                members = changed;
            }
            Ok(None::<()>)
        };
        let end = storage.recovered.tag_ends.get(&convert::MEMBERSHIP_TAG);
        find(&log, next..end.copied().unwrap_or(0), follow).await?;
        Ok(members)
    })
}

/// Returns the first value that `look` finds in the entries with these indexes. Indexes start at
/// 0, so the first entry that is not applied has the applied index.
async fn find<T>(
    log: &LogStore,
    mut indexes: Range<u64>,
    mut look: impl FnMut(Entry) -> io::Result<Option<T>>,
) -> io::Result<Option<T>> {
    loop {
        let entries = log.read(indexes.start, indexes.end, READ_BYTES_MAX).await?;
        if entries.is_empty() {
            return Ok(None);
        }
        indexes.start += entries.len() as u64;
        for entry in entries {
            if let Some(found) = look(entry)? {
                return Ok(Some(found));
            }
        }
    }
}

fn apply(
    state: &mut StateMachine,
    entry: Entry,
    load: Load<'_>,
) -> io::Result<Result<NewValues, NotLoaded>> {
    let log_id = entry.log_id;
    let Some(proposal) = DecodedEntry::new(entry)?.proposal else {
        state.skip(
            convert::entry_index(&log_id).get(),
            convert::term_of(&log_id).get(),
        );
        return Ok(Ok(NewValues::new()));
    };
    let applied = state.apply_at(&proposal.entry, proposal.wall_ms, load);
    Ok(applied.map(|(_, stored)| stored))
}

/// Returns `None` for an entry without a command.
fn decode(entry: Entry) -> io::Result<Option<CoreEntry>> {
    Ok(DecodedEntry::new(entry)?.proposal.map(|it| it.entry))
}
