//! Damaged files in a data directory. The member logs one line with the file, the offset, the cause
//! and the remedy. If it can start in spite of the damage, no acknowledged write is lost.

use std::{
    fs::{self, File},
    os::unix::fs::FileExt as _,
    path::{Path, PathBuf},
    time::Duration,
};

use crate::harness::{
    Acknowledged, Cluster, ERROR, FAST_ALONE, Observed as _, WARN, Writers, assert_kept,
    copy_directory, eventually, run,
};

const WRITES_MIN: usize = 400;

/// Both the newest and the previous checkpoint are needed.
const CHECKPOINTS_MIN: usize = 2;

const WRITE_LIMIT: Duration = Duration::from_secs(60);

const REMEDY: &str =
    "keep the data directory, and check with `quorate doctor` whether the other members serve";

pub(crate) const FIRST_SEGMENT: &str = "log-0000000000000001";

/// Size of a segment header, and thus offset of the first batch.
pub(crate) const HEADER_BYTES: u64 = 512;

/// A stopped member with its acknowledged writes and an undamaged copy of its data directory.
struct Stopped {
    cluster: Cluster,
    acknowledged: Acknowledged,
    sound: PathBuf,
}

impl Stopped {
    async fn new(directory: &Path) -> Self {
        let flags = [FAST_ALONE, &["--snapshot-count=100"]].concat();
        let mut cluster = Cluster::start(directory, 1, &flags).await;
        let writers = Writers::start(&cluster.clients(), 8, "w/");
        eventually("writes", WRITE_LIMIT, async || {
            let checkpoints = files(&cluster.members[0].files(), "checkpoint-");
            (writers.count(), checkpoints).such_that(|(writes, checkpoints)| {
                *writes >= WRITES_MIN && checkpoints.len() >= CHECKPOINTS_MIN
            })
        })
        .await;
        let acknowledged = writers.stop().await;
        assert!(cluster.members[0].stop().await.success());
        let sound = directory.join("sound");
        copy_directory(&cluster.members[0].files(), &sound);
        Self {
            cluster,
            acknowledged,
            sound,
        }
    }

    /// Restores the undamaged data directory and returns its path.
    fn restore(&self) -> PathBuf {
        let data_dir = self.cluster.members[0].files();
        fs::remove_dir_all(&data_dir).expect("remove the directory");
        copy_directory(&self.sound, &data_dir);
        data_dir
    }

    /// Checks that the member does not start, and that its last log line contains all `parts`.
    async fn assert_refused(&mut self, parts: &[&str]) {
        let line = self.cluster.members[0].fails_to_start().await;
        for part in parts {
            assert!(line.contains(part), "no {part:?} in: {line}");
        }
        println!("{line}");
    }

    /// Checks that the member starts with all acknowledged writes, and logs a line with all
    /// `parts`.
    async fn assert_starts(&mut self, parts: &[&str]) {
        let member = &mut self.cluster.members[0];
        let before = member.log().len();
        member.start();
        member.serves().await;
        assert_kept(&self.acknowledged, member).await;
        let log = member.log().split_off(before);
        let mut lines = log.lines();
        let line = lines.find(|line| parts.iter().all(|part| line.contains(part)));
        assert!(line.is_some(), "no line with {parts:?} in: {log}");
        println!("{}", line.unwrap_or_default());
        assert!(member.stop().await.success());
    }
}

/// The files whose names start with `prefix`, sorted.
pub(crate) fn files(data_dir: &Path, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(data_dir).expect("readable").flatten();
    let mut files: Vec<_> = entries
        .map(|entry| entry.path())
        .filter(|path| path.extension().is_none())
        .filter(|path| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.starts_with(prefix)
        })
        .collect();
    files.sort();
    files
}

fn open(path: &Path) -> File {
    let file = File::options().read(true).write(true).open(path);
    file.expect("open the file")
}

pub(crate) fn flip(path: &Path, offset: u64) {
    let file = open(path);
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).expect("readable");
    byte[0] ^= 0x10;
    file.write_all_at(&byte, offset).expect("writable");
}

/// Flips a bit in the first byte of the last occurrence of a text.
pub(crate) fn flip_in_last(path: &Path, text: &[u8]) {
    let content = fs::read(path).expect("readable");
    let place = content.windows(text.len()).rposition(|it| it == text);
    flip(path, place.expect("the file has the text") as u64);
}

fn truncate(path: &Path, len: u64) {
    open(path).set_len(len).expect("writable");
}

#[test]
fn a_damaged_identity_is_refused() {
    run(async |directory| {
        let mut stopped = Stopped::new(&directory).await;
        let cause = "/identity: corrupt at offset 0: checksum mismatch";
        flip(&stopped.restore().join("identity"), 40);
        stopped.assert_refused(&[cause, REMEDY]).await;
        truncate(&stopped.restore().join("identity"), 50);
        let cause = "/identity: corrupt at offset 0: the checksum is missing";
        stopped.assert_refused(&[cause, REMEDY]).await;
        fs::remove_file(stopped.restore().join("identity")).expect("open the file");
        let cause = "/identity: missing, but ";
        stopped.assert_refused(&[cause, REMEDY]).await;
    });
}

#[test]
fn a_damaged_log_is_refused() {
    run(async |directory| {
        let mut stopped = Stopped::new(&directory).await;
        let at = |offset: u64| format!("/{FIRST_SEGMENT}: corrupt at offset {offset}: ");
        let header = at(0) + "segment header checksum mismatch";
        flip(&stopped.restore().join(FIRST_SEGMENT), 20);
        stopped.assert_refused(&[&header, REMEDY]).await;
        let batch = at(HEADER_BYTES) + "batch checksum mismatch";
        let data_dir = stopped.restore();
        flip(&data_dir.join(FIRST_SEGMENT), HEADER_BYTES + 30);
        for checkpoint in files(&data_dir, "checkpoint-") {
            fs::remove_file(checkpoint).expect("removed");
        }
        stopped.assert_refused(&[&batch, REMEDY]).await;
        for len in [100, 4096] {
            truncate(&stopped.restore().join(FIRST_SEGMENT), len);
            let file = format!("/{FIRST_SEGMENT}: corrupt at offset ");
            stopped
                .assert_refused(&[&file, "the file ends", REMEDY])
                .await;
        }

        fs::remove_file(stopped.restore().join(FIRST_SEGMENT)).expect("open the file");
        let missing = format!("/{FIRST_SEGMENT}: missing, and its entries are still needed");
        stopped.assert_refused(&[&missing, REMEDY]).await;
        // A log without any segment is not treated as a new log.
        for segment in files(&stopped.restore(), "log-") {
            fs::remove_file(segment).expect("open the file");
        }
        stopped.assert_refused(&[&missing, REMEDY]).await;

        let data_dir = stopped.restore();
        fs::remove_file(data_dir.join(FIRST_SEGMENT)).expect("open the file");
        fs::create_dir(data_dir.join(FIRST_SEGMENT)).expect("writable");
        let file = format!("/{FIRST_SEGMENT}: Is a directory");
        let remedy = "check the disk and the system log, then restart";
        stopped.assert_refused(&["open ", &file, remedy]).await;
    });
}

#[test]
fn damage_to_entries_that_a_checkpoint_has_stops_nothing() {
    run(async |directory| {
        let mut stopped = Stopped::new(&directory).await;
        flip(&stopped.restore().join(FIRST_SEGMENT), HEADER_BYTES + 30);
        let skipped = ["an old part of the log is damaged", FIRST_SEGMENT, WARN];
        stopped.assert_starts(&skipped).await;
        stopped.cluster.members[0].add_flags(&["--force-new-cluster"]);
        stopped.assert_starts(&skipped).await;
    });
}

#[test]
fn incomplete_end_of_the_log_is_truncated() {
    run(async |directory| {
        let mut stopped = Stopped::new(&directory).await;
        let segment = stopped.restore().join(FIRST_SEGMENT);
        // The last batch only records that the log was closed, so no acknowledged write is lost
        // with it.
        let content = fs::read(&segment).expect("readable");
        let batches = content.windows(4).enumerate();
        let mut batches = batches.filter(|(at, window)| at % 8 == 0 && window == b"QBAT");
        let last = batches.next_back();
        let (last, _) = last.expect("the log has batches");
        flip(&segment, last as u64 + 10);
        let cut = format!("/{FIRST_SEGMENT}: truncated at offset {last}: batch checksum mismatch");
        stopped
            .assert_starts(&[&cut, WARN, "nothing shows that this batch was complete"])
            .await;
    });
}

#[test]
fn a_single_member_with_a_damaged_last_batch_stops_until_the_loss_is_accepted() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &mut cluster.members[0];
        member.wait_for_log("cluster version set").await;
        for (key, value) in [("k/1", "kept"), ("k/2", "the last write")] {
            member.client().put(key, value).await.expect("it serves");
        }
        member.kill();
        flip_in_last(&member.files().join(FIRST_SEGMENT), b"the last write");
        for _ in 0..2 {
            let error = member.fails_to_start().await;
            assert!(error.contains("the end of the log is lost"), "{error}");
            assert!(
                error.contains("emergency.md#a-data-directory-is-damaged"),
                "{error}"
            );
        }
        // That page names this flag for a single member.
        member.add_flags(&["--force-new-cluster"]);
        member.start();
        member.serves().await;
        let kvs = member.client().local("k/").await.expect("it serves");
        assert_eq!(kvs.len(), 1);
        let kept = fs::read(&files(&member.files(), "damaged-log-")[0]).expect("readable");
        assert!(kept.windows(13).any(|it| it == b"he last write"));
    });
}

/// A way to damage a file, and the cause in the log message.
type Damage = (fn(&Path), &'static str);

#[test]
fn damaged_checkpoint_is_replaced_by_the_previous_one() {
    run(async |directory| {
        let mut stopped = Stopped::new(&directory).await;
        let damage: [Damage; 3] = [
            (|path| flip(path, 9), "header checksum mismatch"),
            (|path| flip(path, 300), "chunk checksum mismatch"),
            (|path| truncate(path, 200), "the file ends"),
        ];
        for (damage, cause) in damage {
            let checkpoints = files(&stopped.restore(), "checkpoint-");
            let newest = checkpoints.last().expect("there are checkpoints");
            damage(newest);
            let name = newest.file_name().expect("a name").to_string_lossy();
            let place = format!("/{name}: corrupt at offset ");
            let older = "the previous checkpoint is used if the log has all entries after it";
            stopped.assert_starts(&[&place, cause, older, ERROR]).await;
        }
    });
}
