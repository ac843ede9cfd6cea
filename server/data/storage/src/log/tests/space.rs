//! On a full disk, the log keeps acknowledged data and delays further appends until there is space.

use std::time::Duration;

use quorate_waiting::{Observed as _, eventually};

use super::*;
use crate::space::{Need, SPACE_RETRY_INTERVAL};

/// Size of the segment in use, the next one, the reserve, and the ballast.
const SEGMENTS_BYTES: u64 = 4 * 2048;

/// Approximate size of a batch in these tests, in bytes.
const ENTRY_BYTES: usize = 300;

/// More polls than the tasks of the log need to become idle.
const TURNS: usize = 1000;

async fn turns() {
    for _ in 0..TURNS {
        tokio::task::yield_now().await;
    }
}

/// Appends entries until there is no space for another segment. Returns the number of entries.
async fn fill(process: &Process) -> u64 {
    let mut index = 0;
    while !process.space.is_out() {
        append(&process.log, vec![entry(index, 1, ENTRY_BYTES)])
            .await
            .unwrap();
        index += 1;
        turns().await;
    }
    index
}

/// Waits until the log has noticed that the disk is no longer full.
async fn until_there_is_space(process: &Process) {
    let is_out = async || process.space.is_out().equal_to(false);
    eventually(
        "the disk is no longer full",
        Duration::from_secs(60),
        is_out,
    )
    .await;
}

#[test]
fn full_disk_uses_the_reserve_and_then_delays_appends() {
    run(async {
        let disk = disk(1);
        disk.set_capacity_bytes(Some(SEGMENTS_BYTES + 1000));
        let process = Process::start(&disk, &small_options()).await.unwrap();
        let first = fill(&process).await;
        let mut index = first;
        let log = process.log.clone();
        let waits = loop {
            let entries = vec![entry(index, 1, ENTRY_BYTES)];
            let log = log.clone();
            let appended = tokio::spawn(async move { append(&log, entries).await });
            turns().await;
            if !appended.is_finished() {
                break appended;
            }
            appended.await.unwrap().unwrap();
            index += 1;
        };
        let reserve_bytes = (index - first) as usize * ENTRY_BYTES;
        assert!(
            reserve_bytes >= 1500,
            "the reserve is about one segment: {reserve_bytes}"
        );
        assert_eq!(process.fatal_errors.load(Ordering::Relaxed), 0);
        let names = disk.names();
        assert!(
            !names.iter().any(|name| name.ends_with(".new")),
            "{names:?}"
        );
        let read = log.read(0..index + 1, usize::MAX).await.unwrap();
        assert_eq!(read.len() as u64, index + 1, "reads still work");

        disk.set_capacity_bytes(None);
        waits.await.unwrap().expect("there is space");
        until_there_is_space(&process).await;
        append(&log, vec![entry(index + 1, 1, ENTRY_BYTES)])
            .await
            .unwrap();
        process.kill().await;
        let process = Process::start(&disk, &small_options()).await.unwrap();
        assert_eq!(process.observe().await.next_index(), index + 2);
    });
}

#[test]
fn restart_on_a_full_disk_keeps_all_entries() {
    run(async {
        let disk = disk(1);
        disk.set_capacity_bytes(Some(SEGMENTS_BYTES + 1000));
        let process = Process::start(&disk, &small_options()).await.unwrap();
        let count = fill(&process).await;
        process.kill().await;
        disk.crash();
        let process = Process::start(&disk, &small_options()).await.unwrap();
        assert_eq!(process.observe().await.next_index(), count);
        append(&process.log, vec![entry(count, 1, ENTRY_BYTES)])
            .await
            .expect("the reserve is still available");
    });
}

#[test]
fn purge_frees_space() {
    run(async {
        let disk = disk(1);
        disk.set_capacity_bytes(Some(SEGMENTS_BYTES + 1000));
        let process = Process::start(&disk, &small_options()).await.unwrap();
        let count = fill(&process).await;
        let last = LogPosition {
            term: 1,
            index: count - 1,
        };
        process.log.purge(last).unwrap();
        process.log.flush().await.unwrap();
        until_there_is_space(&process).await;
        for index in count..3 * count {
            append(&process.log, vec![entry(index, 1, ENTRY_BYTES)])
                .await
                .unwrap();
            process.log.purge(LogPosition { term: 1, index }).unwrap();
        }
    });
}

#[test]
fn batch_longer_than_a_segment_waits_for_space() {
    run(async {
        let disk = disk(1);
        disk.set_capacity_bytes(Some(SEGMENTS_BYTES + 1000));
        let process = Process::start(&disk, &small_options()).await.unwrap();
        turns().await;
        let log = process.log.clone();
        let appended = tokio::spawn(async move { append(&log, vec![entry(0, 1, 5000)]).await });
        turns().await;
        assert!(process.space.is_out() && !appended.is_finished());
        disk.set_capacity_bytes(None);
        appended.await.unwrap().expect("there is space");
        until_there_is_space(&process).await;
        process.kill().await;
        disk.crash();
        let process = Process::start(&disk, &small_options()).await.unwrap();
        assert_eq!(process.observe().await.next_index(), 1);
    });
}

/// If overwriting needs space, the log's own writes fail on a full disk.
#[test]
fn removes_the_ballast_if_overwriting_needs_space() {
    run(async {
        let disk = disk(1);
        disk.set_copies_on_write(true);
        let process = Process::start(&disk, &small_options()).await.unwrap();
        turns().await;
        assert!(disk.names().contains(&"ballast".to_owned()));
        disk.set_capacity_bytes(Some(disk.used_bytes()));
        append(&process.log, vec![entry(0, 1, ENTRY_BYTES)])
            .await
            .expect("removing the ballast has freed space");
        assert!(
            process.space.is_out(),
            "the free space is reserved for the log"
        );
        assert!(!disk.names().contains(&"ballast".to_owned()));
        for index in 1..10 {
            append(&process.log, vec![entry(index, 1, ENTRY_BYTES)])
                .await
                .expect("there is still space");
        }

        process.kill().await;
        disk.crash();
        let process = Process::start(&disk, &small_options()).await.unwrap();
        assert_eq!(process.observe().await.next_index(), 10);
        assert!(!disk.names().contains(&"ballast".to_owned()));
        disk.set_capacity_bytes(None);
        until_there_is_space(&process).await;
        assert!(disk.names().contains(&"ballast".to_owned()));
        assert_eq!(process.fatal_errors.load(Ordering::Relaxed), 0);
    });
}

#[test]
fn recovery_removes_the_ballast_if_overwriting_needs_space() {
    run(async {
        let disk = disk(1);
        disk.set_copies_on_write(true);
        let process = Process::start(&disk, &small_options()).await.unwrap();
        append(&process.log, vec![entry(0, 1, ENTRY_BYTES)])
            .await
            .unwrap();
        turns().await;
        process.kill().await;
        disk.set_capacity_bytes(Some(disk.used_bytes()));
        let process = Process::start(&disk, &small_options()).await.unwrap();
        assert_eq!(process.observe().await.next_index(), 1);
        assert_eq!(process.fatal_errors.load(Ordering::Relaxed), 0);
    });
}

#[test]
fn a_busy_log_keeps_more_purged_segments_until_the_disk_is_full() {
    run(async {
        let disk = disk(1);
        let options = LogOptions {
            spare_segments_max: 8,
            ..small_options()
        };
        let process = Process::start(&disk, &options).await.unwrap();
        for index in 0..100 {
            let entries = vec![entry(index, 1, ENTRY_BYTES)];
            append(&process.log, entries).await.unwrap();
        }
        let last = LogPosition { term: 1, index: 99 };
        process.log.purge(last).unwrap();
        let entries = vec![entry(100, 1, 1)];
        append(&process.log, entries).await.unwrap();
        turns().await;
        let busy = disk.names().len();

        process.space.note(Need::Values);
        let removed = async {
            while disk.names().len() != busy - 6 {
                tokio::time::sleep(SPACE_RETRY_INTERVAL / 10).await;
            }
        };
        let in_time = tokio::time::timeout(10 * SPACE_RETRY_INTERVAL, removed).await;
        assert!(in_time.is_ok(), "{busy} files, then {:?}", disk.names());
    });
}
