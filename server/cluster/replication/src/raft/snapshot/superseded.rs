//! Removes uncommitted entries that a snapshot replaces although they have a newer term.
//!
//! openraft removes them only if the log has an entry at the snapshot's index. For a shorter log, it asserts that
//! no entry has a newer term. That can be false, because a later leader can commit entries of an earlier term.

use openraft::raft::{AppendEntriesRequest, AppendError};
use quorate_ids::Term;
use quorate_storage::LogPosition;

use crate::raft::{applier::Raft, convert, log_store::LogStore, types::Vote};

/// Removes these entries, last one first. For each, it gives Raft an append request that conflicts with it.
pub(super) async fn truncate(raft: &Raft, log: &LogStore, leader: Vote, snapshot: LogPosition) {
    let is_superseded =
        |last: &LogPosition| last.term > snapshot.term && last.index < snapshot.index;
    while let Some(last) = log.progress().last.filter(is_superseded) {
        let conflicting = AppendEntriesRequest {
            vote: leader,
            prev_log_id: Some(convert::log_id(Term(snapshot.term), last.index)),
            entries: Vec::new(),
            leader_commit: None,
        };
        let answer = raft.append_entries(conflicting).await;
        let is_conflict = matches!(answer, Ok(Err(AppendError::Conflict { .. })));
        if !is_conflict || log.progress().last == Some(last) {
            return;
        }
    }
}
