//! Tests of simulated crashes and of removing and restoring all files.

use bytes::Bytes;
use futures_util::FutureExt as _;

use super::MemoryDisk;
use crate::disk::Disk as _;

/// A disk that loses all unsynced data in a crash.
fn lossy_disk() -> MemoryDisk {
    MemoryDisk::new(|_| 0)
}

/// Writes and syncs a file without syncing its name.
fn write(disk: &MemoryDisk, name: &str, content: &'static str) {
    let file = disk.open_file(name, true).unwrap();
    file.write(0, Bytes::from_static(content.as_bytes()))
        .unwrap();
    file.finish_sync(file.begin_sync()).unwrap();
}

fn sync_names(disk: &MemoryDisk) {
    disk.finish_sync_names("", disk.begin_sync_names()).unwrap();
}

#[test]
fn crash_loses_unsynced_names() {
    let disk = lossy_disk();
    write(&disk, "a", "a");
    disk.crash();
    assert!(disk.names().is_empty(), "only the content was synced");
    write(&disk, "a", "a");
    sync_names(&disk);
    disk.crash();
    assert_eq!(disk.content("a").unwrap(), b"a");
}

#[test]
fn crash_reverts_unsynced_renames() {
    let disk = lossy_disk();
    write(&disk, "old", "old");
    write(&disk, "new.tmp", "new");
    sync_names(&disk);
    disk.rename_file("new.tmp", "old").unwrap();
    assert_eq!(disk.content("old").unwrap(), b"new");
    disk.crash();
    assert_eq!(disk.names(), ["new.tmp", "old"]);
    assert_eq!(disk.content("old").unwrap(), b"old");
    disk.rename_file("new.tmp", "old").unwrap();
    sync_names(&disk);
    disk.crash();
    assert_eq!(disk.names(), ["old"]);
    assert_eq!(disk.content("old").unwrap(), b"new");
}

#[test]
fn crash_keeps_a_prefix_of_name_changes() {
    // The crash keeps two of three changes.
    let disk = MemoryDisk::new(|below| below.min(3) - 1);
    for name in ["a", "b", "c"] {
        write(&disk, name, "");
    }
    disk.crash();
    assert_eq!(disk.names(), ["a", "b"]);
}

#[test]
fn restored_files_are_durable() {
    let disk = lossy_disk();
    write(&disk, "a", "old");
    sync_names(&disk);
    disk.crash();
    let files = disk.take_files();
    assert!(disk.names().is_empty());
    write(&disk, "a", "new");
    write(&disk, "b", "new");
    sync_names(&disk);
    let open = disk.open_file("b", false).unwrap();
    disk.restore_files(files);
    open.length().expect_err("the file was replaced");
    disk.crash();
    assert_eq!(disk.names(), ["a"]);
    assert_eq!(disk.content("a").unwrap(), b"old");
}

/// The names after a crash that keeps nothing unsynced. `steps` are `touch`, `mkdir`, `mv` and `sync`.
fn survivors(steps: &str) -> Vec<String> {
    let disk = MemoryDisk::new(|_| 0);
    for step in steps.split("; ") {
        let mut done = match step.split(' ').collect::<Vec<_>>()[..] {
            ["touch", name] => Box::pin(disk.open(name, true).map(|it| it.map(drop))),
            ["mkdir", name] => disk.create_dir(name),
            ["mv", from, to] => disk.rename(from, to),
            ["sync", name] => disk.sync_in(name),
            _ => disk.sync_dir(),
        };
        let result = (0..2).find_map(|_| done.as_mut().now_or_never());
        result.expect("it yields once").expect(step);
    }
    disk.crash();
    disk.names()
}

#[test]
fn a_sync_covers_only_the_names_in_its_directory() {
    for (steps, expected) in [
        ("mkdir a; touch a/x; touch y; sync", "a/ y"),
        ("mkdir a; sync; touch y; touch a/x; sync a", "a/ a/x"),
        ("mkdir a; touch a/x; sync a", ""),
        ("mkdir a; sync; touch x; mv x a/x; sync a", "a/ a/x"),
        ("mkdir a; sync; touch a/x; mv a b; sync", "b/"),
        (
            "mkdir a; sync; touch a/x; mv a b; touch b/y; sync b",
            "b/ b/x b/y",
        ),
    ] {
        assert_eq!(survivors(steps).join(" "), expected, "{steps}");
    }
}
