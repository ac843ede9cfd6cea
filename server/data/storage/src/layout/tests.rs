use std::{future, task::Poll};

use quorate_runtime::disk::memory::MemoryDisk;

use super::*;
use crate::testing::{disk, run};

const FLAT: [&str; 5] = [
    "acknowledged",
    "checkpoint-0000000000000005-0000000000000002",
    "identity",
    "log-0000000000000001",
    "log-0000000000000002",
];

const ETCD: [&str; 3] = [
    "member/snap/db",
    "member/snap/1-2.snap",
    "member/wal/0-0.wal",
];

/// More than any change of the layout needs.
const STEPS: u64 = 70;

/// Each file contains its last name.
async fn disk_with(seed: u64, paths: &[&str]) -> MemoryDisk {
    let disk = disk(seed);
    for path in paths {
        for (end, _) in path.match_indices('/') {
            disk.create_dir(&path[..end]).await.unwrap();
        }
        let name = path.rsplit('/').next().unwrap().to_owned();
        let file = disk.open(path, true).await.unwrap();
        file.write_at(0, name.into(), true).await.unwrap();
        for (end, _) in path.match_indices('/') {
            disk.sync_in(&path[..end]).await.unwrap();
        }
    }
    disk.sync_dir().await.unwrap();
    disk
}

/// Opens a layout on this thread, so that a test can interrupt it.
async fn open(disk: &MemoryDisk) -> Result<Layout, StorageError> {
    let layout = Layout::new(Arc::new(disk.clone()));
    layout.recover().await?;
    Ok(layout)
}

/// Cuts the power after this many steps of `work`. Returns whether it was done by then.
async fn interrupt(disk: &MemoryDisk, steps: u64, work: impl Future) -> bool {
    let (mut work, mut is_done) = (Box::pin(work), false);
    for _ in 0..steps {
        is_done = future::poll_fn(|cx| Poll::Ready(work.as_mut().poll(cx).is_ready())).await;
        if is_done {
            break;
        }
    }
    drop(work);
    disk.crash();
    is_done
}

fn has(disk: &MemoryDisk, path: &str) -> bool {
    disk.content(path).is_some()
}

#[test]
fn member_appears_with_the_first_file_and_keeps_etcd_out() {
    run(async {
        let disk = disk(1);
        let layout = open(&disk).await.unwrap();
        assert!(layout.list().await.unwrap().is_empty() && disk.names().is_empty());
        layout.open("identity", true).await.unwrap();
        assert_eq!(disk.names(), ["member/", "member/identity", FENCE_FILE]);
    });
}

#[test]
fn the_conversion_of_a_flat_directory_survives_power_failures_at_every_step() {
    run(async {
        for seed in 0..STEPS * STEPS {
            let etcd = if seed % 7 == 0 { &ETCD[..] } else { &[] };
            let disk = disk_with(seed, &[&FLAT[..], etcd].concat()).await;
            let is_done = interrupt(&disk, seed % STEPS, open(&disk)).await;
            assert!(is_done || seed % STEPS < STEPS - 1);
            let is_whole = FLAT.iter().all(|name| has(&disk, name));
            assert!(
                is_whole || !has(&disk, "identity"),
                "an early build would start"
            );
            assert!(
                is_whole || has(&disk, FENCE_FILE) || !etcd.is_empty(),
                "etcd would start without data"
            );
            interrupt(&disk, seed / STEPS, open(&disk)).await;
            let layout = open(&disk).await.unwrap();
            for name in FLAT {
                assert_eq!(
                    disk.content(&resolve(name)),
                    Some(name.into()),
                    "seed {seed}"
                );
            }
            assert_eq!(layout.is_beside_etcd(), !etcd.is_empty(), "seed {seed}");
            assert!(etcd.iter().all(|path| has(&disk, path)), "seed {seed}");
            assert_eq!(disk.list().await.unwrap(), ["member"], "seed {seed}");
        }
    });
}

#[test]
fn etcd_has_all_its_files_or_refuses_the_directory() {
    run(async {
        for seed in 0..STEPS * STEPS {
            let disk = disk_with(seed, &ETCD).await;
            let check = || {
                let is_whole = ETCD.iter().all(|path| has(&disk, path));
                let is_refused = has(&disk, FENCE_FILE) || has(&disk, "proxy");
                assert!(is_whole || is_refused, "seed {seed}: {:?}", disk.names());
            };
            let layout = open(&disk).await.unwrap();
            let is_done = interrupt(&disk, seed % STEPS, layout.set_aside()).await;
            check();
            interrupt(&disk, seed / STEPS, open(&disk)).await;
            check();
            let found = open(&disk).await.unwrap().find_etcd_files().await;
            let found = found.unwrap().expect("the files are still needed");
            assert!(has(&disk, &format!("{}/db", found.snap())) && !has(&disk, "proxy"));
            assert!(found == EtcdFiles::Pending || !is_done);
        }
    });
}

#[test]
fn retired_files_of_etcd_are_kept_but_not_found() {
    run(async {
        let disk = disk_with(1, &[&ETCD[..], &["member/etcd/older"]].concat()).await;
        let layout = open(&disk).await.unwrap();
        layout.set_aside().await.unwrap();
        assert_eq!(layout.retire().await.unwrap(), "member/etcd.2");
        disk.crash();
        assert_eq!(
            open(&disk).await.unwrap().find_etcd_files().await.unwrap(),
            None
        );
        for path in ETCD {
            assert!(
                has(&disk, &path.replace("member", "member/etcd.2")),
                "{path}"
            );
        }
    });
}

#[test]
fn two_sets_of_data_are_refused() {
    run(async {
        for paths in [
            ["identity", "member/identity"],
            ["log-0000000000000001", "member/identity"],
            ["member/etcd.pending/snap/db", "member/snap/db"],
        ] {
            let error = open(&disk_with(1, &paths).await).await.err();
            assert!(
                matches!(error, Some(StorageError::Ambiguous { .. })),
                "{paths:?}"
            );
        }
    });
}
