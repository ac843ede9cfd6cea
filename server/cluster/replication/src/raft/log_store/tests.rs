//! Tests the ends of the log: after a snapshot from the leader, and when entries are applied.

use futures_util::TryStreamExt as _;
use openraft::storage::{IOFlushed, RaftLogStorage as _};
use quorate_ids::{ClusterId, DirectoryId, MemberId, Term};
use quorate_runtime::disk::memory::MemoryDisk;
use quorate_storage::{
    Directory, LargeValues, LogOptions, Owner, Storage, StorageError, ValueOptions,
};

use super::*;
use crate::raft::types::Payload;

/// Opens the storage of a new member.
pub(in crate::raft) async fn open() -> Storage {
    let disk = Arc::new(MemoryDisk::new(|_| 0));
    let owner = Owner {
        member_id: MemberId(1),
        cluster_id: ClusterId(2),
        name: "infra1".to_owned(),
    };
    let directory = Directory::claim(disk, &owner, DirectoryId(7)).await;
    let mut directory = directory.expect("the directory can be claimed");
    let on_fatal = Arc::new(|error: &StorageError| panic!("{error}"));
    let opened = directory.open(LogOptions::new(5), ValueOptions::default(), on_fatal);
    opened.await.expect("storage opens")
}

fn blank(term: Term, index: u64) -> Entry {
    Entry {
        log_id: convert::log_id(term, index),
        payload: Payload::default(),
    }
}

/// Uncommitted entries of a former leader can have a newer term than a snapshot that ends at a
/// higher index, because a later leader has committed entries of older terms.
#[tokio::test]
async fn a_snapshot_replaces_a_shorter_log_of_a_newer_term() {
    let storage = open().await;
    let mut store = LogStore::new(&storage).expect("a new log");
    let tail = (0..=6).map(|index| blank(Term(1), index));
    let tail = tail.chain([blank(Term(7), 7), blank(Term(7), 8)]);
    let appended = store.append(tail, IOFlushed::noop()).await;
    appended.expect("the entries are consecutive");
    // Usually the log is kept from the older of these checkpoints on.
    for (term, index) in [(1, 4), (5, 10)] {
        let position = LogPosition { term, index };
        let writer = storage
            .checkpoints
            .create(position, b"", LargeValues::Included)
            .await;
        writer.expect("created").commit().await.expect("durable");
    }
    let covered = convert::log_id(Term(5), 10);
    store.purge(covered).await.expect("purged");
    let state = store.get_log_state().await.expect("known");
    let ends = (state.last_purged_log_id, state.last_log_id);
    assert_eq!(ends, (Some(covered), Some(covered)));
    let next = store.append([blank(Term(8), 11)], IOFlushed::noop()).await;
    next.expect("the log continues after the snapshot");
}

#[tokio::test]
#[cfg_attr(debug_assertions, should_panic = "only entries that the log has")]
async fn entries_to_apply_must_be_in_the_log() {
    let storage = open().await;
    let mut store = LogStore::new(&storage).expect("a new log");
    let entries = (0..3).map(|index| blank(Term(1), index));
    let appended = store.append(entries, IOFlushed::noop()).await;
    appended.expect("the entries are consecutive");
    let present: io::Result<Vec<_>> = store.entries_stream(1..3).await.try_collect().await;
    assert_eq!(present.expect("both are in the log").len(), 2);
    let beyond: io::Result<Vec<_>> = store.entries_stream(1..4).await.try_collect().await;
    let error = beyond.expect_err("the last one is missing");
    assert_eq!(error.to_string(), "the log lacks the committed entry 4");
}
