//! All states that a crash can leave between storing a received checkpoint and dropping the log.

use bytes::Bytes;
use quorate_runtime::disk::memory::MemoryDisk;
use tokio::sync::oneshot;

use super::{
    super::{
        Extent, LargeValues, LogEntry,
        testing::{disk, open, run},
    },
    *,
};

/// Position of the checkpoint in these tests.
const COVERED: LogPosition = at(5, 10);

const fn at(term: u64, index: u64) -> LogPosition {
    LogPosition { term, index }
}

/// Appends entries up to each position, with the term of that position.
async fn append(log: &Log, mut next: u64, ends: &[LogPosition]) {
    for end in ends {
        let entry = |index| LogEntry {
            index,
            term: end.term,
            payload: Bytes::new(),
        };
        let entries = (next..=end.index).map(entry).collect();
        let (done, answer) = oneshot::channel();
        let done = Box::new(move |result| done.send(result).expect("the receiver exists"));
        log.append(entries, done)
            .await
            .expect("the entries are accepted");
        answer.await.expect("the log answers").expect("durable");
        next = end.index + 1;
    }
}

async fn entries(log: &Log) -> Vec<(u64, u64)> {
    let entries = log.read(0..99, usize::MAX).await.expect("readable");
    let id = |entry: &LogEntry| (entry.term, entry.index);
    entries.iter().map(id).collect()
}

/// Returns the disk of a member that had these entries, received a checkpoint and lost power.
async fn crashed_with(ends: &[LogPosition]) -> MemoryDisk {
    let disk = disk(1);
    let storage = open(&disk).await;
    append(&storage.log, 0, ends).await;
    let writer = storage
        .checkpoints
        .create(COVERED, b"", LargeValues::Included)
        .await;
    writer.expect("created").commit().await.expect("durable");
    // Otherwise its threads would continue after the crash and write to the files of the next
    // process.
    storage.log.close().await.expect("the log can be closed");
    disk.crash();
    disk
}

#[test]
fn drops_a_log_without_the_last_entry_of_the_checkpoint() {
    let logs: [&[LogPosition]; 6] = [
        &[],
        &[at(1, 6)],
        &[at(1, 6), at(3, 8)],
        &[at(1, 6), at(3, 20)],
        // Uncommitted entries can have a newer term than committed ones: their leader had no
        // followers, and a later leader committed entries of older terms.
        &[at(1, 6), at(7, 8)],
        &[at(1, 6), at(7, 20)],
    ];
    for ends in logs {
        run(async {
            let disk = crashed_with(ends).await;
            let storage = open(&disk).await;
            let recovered = &storage.recovered;
            let found = [recovered.purged, recovered.last, recovered.committed];
            assert_eq!(found, [Some(COVERED); 3], "{ends:?}");
            assert_eq!(entries(&storage.log).await, [], "{ends:?}");
            append(&storage.log, 11, &[at(8, 11)]).await;
            disk.crash();
            let storage = open(&disk).await;
            assert_eq!(storage.recovered.last, Some(at(8, 11)), "{ends:?}");
            assert_eq!(entries(&storage.log).await, [(8, 11)], "{ends:?}");
        });
    }
}

#[test]
fn keeps_a_log_with_the_last_entry_of_the_checkpoint() {
    for last in [10, 20] {
        run(async {
            let disk = crashed_with(&[at(1, 6), at(5, last)]).await;
            let storage = open(&disk).await;
            assert_eq!(storage.recovered.purged, None);
            assert_eq!(storage.recovered.last, Some(at(5, last)));
            assert_eq!(entries(&storage.log).await.len() as u64, last + 1);
        });
    }
}

#[test]
fn refuses_a_gap_between_checkpoint_and_log() {
    let checkpoint = |index| {
        Some(Checkpoint {
            position: at(1, index),
            content: Extent::default(),
            values: LargeValues::Included,
        })
    };
    let purged = |index| Some(at(1, index));
    assert!(check_no_gap(None, None).is_ok());
    assert!(check_no_gap(checkpoint(5), None).is_ok());
    assert!(check_no_gap(checkpoint(5), purged(5)).is_ok());
    assert!(check_no_gap(None, purged(0)).is_err());
    let error = check_no_gap(checkpoint(4), purged(5)).unwrap_err();
    let error = error.to_string();
    assert!(
        error.contains("after index 5") && error.contains("at index 4"),
        "{error}"
    );
}
