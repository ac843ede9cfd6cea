//! Removes uncommitted entries that a snapshot replaces although they have a newer term.
//!
//! openraft does this only if the log reaches the index of the snapshot. Otherwise it asserts that the last
//! entry is older than the snapshot, which need not be so: a later leader can commit entries of an earlier term.

use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse};
use quorate_storage::LogPosition;

use crate::raft::{applier::Raft, convert, log_store::LogStore, types::Vote};

/// Lets Raft find a conflict at each such entry, as it would if the leader still had these indexes.
pub(super) async fn truncate(raft: &Raft, log: &LogStore, leader: Vote, snapshot: LogPosition) {
    let is_superseded =
        |last: &LogPosition| last.term > snapshot.term && last.index < snapshot.index;
    while let Some(last) = log.progress().last.filter(is_superseded) {
        let conflicting = AppendEntriesRequest {
            vote: leader,
            prev_log_id: Some(convert::log_id(snapshot.term, last.index)),
            entries: Vec::new(),
            leader_commit: None,
        };
        let answer = raft.append_entries(conflicting).await;
        let is_conflict = matches!(answer, Ok(AppendEntriesResponse::Conflict));
        if !is_conflict || log.progress().last == Some(last) {
            return;
        }
    }
}
