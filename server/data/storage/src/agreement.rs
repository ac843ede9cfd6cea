//! Reconciles the log with the newest checkpoint at start.
//!
//! The log and the checkpoint are separate files, so they cannot change atomically. A checkpoint
//! received from the leader is durable before the log drops the entries that it covers. After a
//! crash in between, the log may end before the checkpoint, or contain different entries: ones that
//! this member appended while it was separated from the majority. Everything in a checkpoint is
//! committed, so conflicting entries in the log never were, whatever their terms.

use quorate_probe::probe;

use super::{
    Checkpoint, Log, LogPosition, Recovered, StorageError,
    error::{Context as _, THE_LOG},
};

/// Drops the whole log unless it contains the checkpoint's last entry or starts right after it.
/// Afterwards, new entries follow the last entry of the log and the checkpoint. Durable on return.
///
/// # Errors
/// [`StorageError::Gap`] if entries after the checkpoint are missing.
pub(super) async fn reconcile(
    log: &Log,
    recovered: &mut Recovered,
    checkpoint: Option<Checkpoint>,
) -> Result<(), StorageError> {
    check_no_gap(checkpoint, recovered.purged)?;
    let Some(covered) = checkpoint.map(|checkpoint| checkpoint.position) else {
        return Ok(());
    };
    if recovered.skipped.is_some() {
        return close_gap(log, recovered, covered).await;
    }
    let begins_behind = recovered.purged.map(|purged| purged.index) == Some(covered.index);
    if begins_behind || holds(log, covered).await? {
        return Ok(());
    }
    probe!(LogSuperseded);
    let (index, term, last) = (covered.index, covered.term, recovered.last);
    let last = last.map(|last| (last.term, last.index));
    tracing::info!(
        index,
        term,
        ?last,
        "dropping log entries superseded by the newest checkpoint"
    );
    let dropped = log
        .truncate_after(covered.index.checked_sub(1))
        .and_then(|()| log.purge(covered));
    dropped.context("truncate", THE_LOG)?;
    log.flush().await.context("truncate", THE_LOG)?;
    recovered.purged = Some(covered);
    recovered.last = Some(covered);
    recovered.committed = Some(covered);
    Ok(())
}

/// Writes again what the damaged part of a log may have had, so that its segment can be recycled.
async fn close_gap(
    log: &Log,
    recovered: &mut Recovered,
    covered: LogPosition,
) -> Result<(), StorageError> {
    probe!(LogDamageSkipped);
    tracing::warn!(
        code = "old-log-damaged",
        damage = recovered.skipped,
        "an old part of the log is damaged; nothing is lost, because a checkpoint has its entries; \
         check the disk"
    );
    log.purge(covered).context("purge", THE_LOG)?;
    if let (None, Some(vote)) = (&recovered.vote, &recovered.vote_copy) {
        let saved = log.save_vote(vote.clone()).await;
        saved.context("write", THE_LOG)?;
        recovered.vote = Some(vote.clone());
    }
    log.flush().await.context("purge", THE_LOG)?;
    recovered.purged = Some(covered);
    recovered.last = recovered.last.max(Some(covered));
    recovered.committed = recovered.committed.max(Some(covered));
    Ok(())
}

/// Whether the log contains the entry with this index and term.
async fn holds(log: &Log, position: LogPosition) -> Result<bool, StorageError> {
    let index = position.index;
    let entries = log.read(index..index + 1, 0).await;
    let entries = entries.context("read", THE_LOG)?;
    Ok(entries.iter().any(|entry| entry.term == position.term))
}

/// Fails if entries between the checkpoint and the start of the log are missing.
fn check_no_gap(
    checkpoint: Option<Checkpoint>,
    purged: Option<LogPosition>,
) -> Result<(), StorageError> {
    let Some(purged) = purged else { return Ok(()) };
    let covered = checkpoint.map(|checkpoint| checkpoint.position.index);
    if covered >= Some(purged.index) {
        return Ok(());
    }
    let checkpoint = covered.map_or("none".to_owned(), |index| format!("at index {index}"));
    Err(StorageError::Gap {
        purged_index: purged.index,
        checkpoint,
    })
}

#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
