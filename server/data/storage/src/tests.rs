//! Tests of storage on a real directory with real threads, and of the rules for data directories.

use std::{fs, os::unix::fs::PermissionsExt, path::PathBuf};

use bytes::Bytes;
use quorate_ids::{ClusterId, DirectoryId, MemberId};
use quorate_runtime::disk::{DirectoryError, RealDisk};
use tokio::sync::oneshot;

use super::{testing::run, *};

/// A temporary directory, removed on drop.
struct TempDirectory(PathBuf);

impl TempDirectory {
    fn new(test: &str) -> Self {
        let name = format!("quorate-storage-{test}-{}", std::process::id());
        let path = std::env::temp_dir().join(name);
        let _ = fs::remove_dir_all(&path);
        Self(path)
    }

    async fn open(&self) -> Storage {
        let disk = Arc::new(RealDisk::open(&self.0).expect("the directory can be opened"));
        let mut directory = Directory::claim(disk, &owner(), DirectoryId(7))
            .await
            .expect("the directory can be claimed");
        directory
            .open(options(), ValueOptions::default(), on_fatal())
            .await
            .expect("storage opens")
    }
}

impl Drop for TempDirectory {
    fn drop(&mut self) {
        let _ = fs::remove_dir_all(&self.0);
    }
}

fn owner() -> Owner {
    Owner {
        member_id: MemberId(1),
        cluster_id: ClusterId(2),
        name: "infra1".to_owned(),
    }
}

fn options() -> LogOptions {
    LogOptions {
        segment_bytes: 64 * 1024,
        cache_bytes_max: 10_000,
        ..LogOptions::new(5)
    }
}

fn on_fatal() -> OnFatal {
    Arc::new(|error| panic!("{error}"))
}

async fn append(log: &Log, first: u64, count: u64) {
    let entry = |index| LogEntry {
        index,
        term: 1,
        payload: Bytes::from(vec![index as u8; 1000]),
    };
    let (done, answer) = oneshot::channel();
    let done = Box::new(move |result| done.send(result).expect("the receiver exists"));
    log.append((first..first + count).map(entry).collect(), done)
        .await
        .unwrap();
    answer.await.unwrap().unwrap();
}

/// Closes the storage and waits until its threads have released the lock of the directory.
async fn stop(storage: Storage, directory: &TempDirectory) {
    storage.log.close().await.unwrap();
    drop(storage);
    let locked = || matches!(RealDisk::open(&directory.0), Err(DirectoryError::Locked(_)));
    let deadline = std::time::Instant::now() + std::time::Duration::from_secs(10);
    while locked() && std::time::Instant::now() < deadline {
        tokio::task::yield_now().await;
    }
}

#[test]
fn log_and_checkpoints_survive_a_restart() {
    let directory = TempDirectory::new("keeps");
    run(async {
        let storage = directory.open().await;
        let log = &storage.log;
        log.save_vote(Bytes::from_static(b"vote")).await.unwrap();
        for first in (0..300).step_by(10) {
            append(log, first, 10).await;
        }
        let position = LogPosition {
            term: 1,
            index: 199,
        };
        let mut writer = storage
            .checkpoints
            .create(position, b"meta", LargeValues::Included)
            .await
            .unwrap();
        writer.write(Bytes::from_static(b"state")).await.unwrap();
        writer.commit().await.unwrap();
        log.purge(storage.checkpoints.purgeable().unwrap()).unwrap();
        log.save_committed(LogPosition {
            term: 1,
            index: 290,
        });
        append(log, 300, 1).await;
        let old = log.read(200..301, usize::MAX).await.unwrap();
        assert_eq!(old.len(), 101, "old entries come from disk");
        stop(storage, &directory).await;

        let storage = directory.open().await;
        let at = |index| Some(LogPosition { term: 1, index });
        let recovered = &storage.recovered;
        assert_eq!(recovered.vote.as_deref(), Some(b"vote".as_slice()));
        assert_eq!((recovered.purged, recovered.committed), (at(199), at(290)));
        assert_eq!((recovered.last, &recovered.cut), (at(300), &None));
        assert_eq!(storage.log.read(0..999, usize::MAX).await.unwrap(), old);
        let latest = storage.checkpoints.latest().unwrap();
        let mut reader = storage.checkpoints.read(latest).await.unwrap();
        assert_eq!(
            reader.next().await.unwrap().as_deref(),
            Some(b"state".as_slice())
        );
        assert_eq!(reader.next().await.unwrap(), None);
        stop(storage, &directory).await;
    });
}

#[test]
fn directory_is_private_and_locked() {
    let directory = TempDirectory::new("private");
    let disk = RealDisk::open(&directory.0).unwrap();
    let mode = fs::metadata(&directory.0).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    let error = RealDisk::open(&directory.0)
        .err()
        .expect("it is locked")
        .to_string();
    assert!(error.contains("in use by another process"), "{error}");
    drop(disk);
    RealDisk::open(&directory.0).expect("it is no longer locked");

    let file = directory.0.join("file");
    fs::write(&file, "").unwrap();
    for not_a_directory in [file.clone(), file.join("below")] {
        let error = RealDisk::open(&not_a_directory)
            .err()
            .expect("not a directory");
        assert!(matches!(error, DirectoryError::NotADirectory(_)), "{error}");
    }
}

#[test]
fn refuses_a_member_directory_without_a_log() {
    let directory = TempDirectory::new("lost-log");
    run(async {
        let storage = directory.open().await;
        stop(storage, &directory).await;
        let segments = fs::read_dir(&directory.0).unwrap().flatten();
        for file in segments.filter(|file| file.file_name().to_string_lossy().starts_with("log-")) {
            fs::remove_file(file.path()).unwrap();
        }
        let disk = Arc::new(RealDisk::open(&directory.0).unwrap());
        let mut claimed = Directory::claim(disk, &owner(), DirectoryId(8))
            .await
            .unwrap();
        assert_eq!(
            (
                claimed.identity().directory_id,
                claimed.identity().is_member
            ),
            (DirectoryId(7), true)
        );
        let opened = claimed
            .open(options(), ValueOptions::default(), on_fatal())
            .await;
        let error = opened.err().expect("the log is missing").to_string();
        assert!(error.contains("log-0000000000000001: missing"), "{error}");
    });
}

#[test]
fn files_are_not_created_beside_those_of_etcd() {
    let directory = TempDirectory::new("etcd");
    fs::create_dir_all(directory.0.join("member/snap")).unwrap();
    run(async {
        let disk = Arc::new(RealDisk::open(&directory.0).unwrap());
        let layout = Layout::open(disk).await.unwrap();
        assert_eq!(layout.etcd_files().await.unwrap(), Some(EtcdFiles::InPlace));
        let claimed = Directory::claim(layout, &owner(), DirectoryId(7)).await;
        let error = claimed.err().expect("etcd's directory").to_string();
        assert!(error.contains("member/snap"), "{error}");
    });
}
