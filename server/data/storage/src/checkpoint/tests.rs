use bytes::Bytes;
use proptest::{prelude::*, test_runner::FileFailurePersistence};
use quorate_runtime::disk::memory::MemoryDisk;

use super::{
    format::{CHUNK_BYTES_MAX, CHUNK_HEADER_BYTES, HEADER_BYTES},
    *,
};
use crate::testing::{disk, run};

async fn open(disk: &MemoryDisk) -> Checkpoints {
    let spawn = |_: &str, background| {
        tokio::spawn(background);
        Ok(())
    };
    Checkpoints::open_on(Arc::new(disk.clone()), Space::default(), spawn)
        .await
        .expect("checkpoints open")
}

fn at(index: u64) -> LogPosition {
    LogPosition { term: 2, index }
}

/// Content that is different for each checkpoint.
fn chunks(index: u64, count: usize) -> Vec<Bytes> {
    (0..count)
        .map(|chunk| Bytes::from(format!("{index}.{chunk}").repeat(150)))
        .collect()
}

async fn write(checkpoints: &Checkpoints, index: u64, count: usize) -> Checkpoint {
    let mut writer = checkpoints
        .create(at(index), b"members", LargeValues::Included)
        .await
        .unwrap();
    for chunk in chunks(index, count) {
        writer.write(chunk).await.unwrap();
    }
    writer.commit().await.unwrap().0
}

async fn content(checkpoints: &Checkpoints, checkpoint: Checkpoint) -> Vec<Bytes> {
    let mut reader = checkpoints.read(checkpoint).await.unwrap();
    assert_eq!(reader.meta().as_ref(), b"members");
    let mut chunks = Vec::new();
    while let Some(chunk) = reader.next().await.unwrap() {
        chunks.push(chunk);
    }
    assert_eq!(reader.next().await.unwrap(), None);
    chunks
}

#[test]
fn keeps_the_last_two_checkpoints() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        assert_eq!(
            (checkpoints.latest(), checkpoints.purgeable()),
            (None, None)
        );
        for index in [10, 20, 30] {
            write(&checkpoints, index, 3).await;
        }
        assert_eq!(disk.names().len(), 2);
        for checkpoints in [checkpoints, open(&disk).await] {
            let latest = checkpoints.latest().unwrap();
            assert_eq!(latest.position, at(30));
            assert_eq!(checkpoints.purgeable(), Some(at(20)));
            assert_eq!(content(&checkpoints, latest).await, chunks(30, 3));
        }
    });
}

#[test]
fn retires_the_older_checkpoint_but_never_the_only_one() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        for index in [10, 20] {
            write(&checkpoints, index, 1).await;
            checkpoints.retire_older().await;
            assert_eq!(disk.names(), [checkpoint_name(at(index))]);
        }
    });
}

#[test]
fn ignores_uncommitted_checkpoints() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        write(&checkpoints, 10, 3).await;
        let aborted = checkpoints
            .create(at(20), b"", LargeValues::Included)
            .await
            .unwrap();
        let dropped = checkpoints
            .create(at(20), b"", LargeValues::Included)
            .await
            .unwrap();
        aborted.abort().await.unwrap();
        drop(dropped);
        assert_eq!(disk.names().len(), 2);
        assert_eq!(open(&disk).await.latest().unwrap().position, at(10));
        assert_eq!(
            disk.names().len(),
            1,
            "the next start removes incomplete files"
        );
    });
}

#[test]
fn can_abort_after_a_failed_write() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        let mut failed = checkpoints
            .create(at(20), b"", LargeValues::Included)
            .await
            .unwrap();
        disk.fail_next_write();
        let chunk = Bytes::from(vec![0; CHUNK_BYTES_MAX]);
        failed.write(chunk).await.unwrap_err();
        failed.abort().await.unwrap();
        assert_eq!(disk.names(), [""; 0]);
    });
}

#[test]
fn can_read_a_checkpoint_that_has_been_replaced() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        let old = write(&checkpoints, 10, 3).await;
        let mut reader = checkpoints.read(old).await.unwrap();
        for index in [20, 30, 40] {
            write(&checkpoints, index, 3).await;
        }
        for chunk in chunks(10, 3) {
            assert_eq!(reader.next().await.unwrap(), Some(chunk));
        }
        assert_eq!(reader.next().await.unwrap(), None);
    });
}

#[test]
fn can_read_a_checkpoint_committed_after_newer_ones() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        let mut late = checkpoints
            .create(at(10), b"members", LargeValues::Included)
            .await
            .unwrap();
        late.write(chunks(10, 1).remove(0)).await.unwrap();
        for index in [20, 30] {
            write(&checkpoints, index, 3).await;
        }
        let (_, mut reader) = late.commit().await.unwrap();
        assert_eq!(disk.names().len(), 2, "the newer ones are kept");
        assert_eq!(reader.next().await.unwrap(), Some(chunks(10, 1).remove(0)));
        assert_eq!(reader.next().await.unwrap(), None);
    });
}

#[test]
fn writes_and_reads_a_large_checkpoint() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        let chunk = Bytes::from(vec![7; 700_000]);
        let mut writer = checkpoints
            .create(at(10), b"", LargeValues::Included)
            .await
            .unwrap();
        for _ in 0..20 {
            writer.write(chunk.clone()).await.unwrap();
        }
        let (written, _) = writer.commit().await.unwrap();
        assert_eq!(written.content.bytes, 14_000_000);
        let mut reader = checkpoints.read(written).await.unwrap();
        let mut count = 0;
        while let Some(read) = reader.next().await.unwrap() {
            assert!(read == chunk);
            count += 1;
        }
        assert_eq!(count, 20);
    });
}

#[test]
fn uses_the_previous_checkpoint_if_the_newest_is_damaged() {
    run(async {
        let disk = disk(1);
        let checkpoints = open(&disk).await;
        let older = write(&checkpoints, 10, 2).await;
        let newer = write(&checkpoints, 20, 2).await;
        let name = checkpoint_name(newer.position);
        let len = disk.content(&name).unwrap().len();
        for offset in 0..len {
            disk.flip_bits(&name, offset, 1);
            assert_eq!(open(&disk).await.latest(), Some(older), "byte {offset}");
            disk.flip_bits(&name, offset, 1);
        }
        for len in (0..len).step_by(7) {
            let file = disk.open_file(&name, false).unwrap();
            let whole = disk.content(&name).unwrap();
            file.set_length(len as u64).unwrap();
            assert_eq!(open(&disk).await.latest(), Some(older), "cut to {len}");
            file.write(0, whole.into()).unwrap();
        }
        assert_eq!(open(&disk).await.latest(), Some(newer));
    });
}

#[test]
fn refuses_a_newer_format_and_keeps_the_file() {
    run(async {
        let disk = disk(1);
        let mut header = format::encode_header(at(10), b"", LargeValues::InFiles)
            .0
            .to_vec();
        header[8] += 1;
        header[12..16].fill(0);
        let crc = crc32c::crc32c(&header);
        header[12..16].copy_from_slice(&crc.to_le_bytes());
        let name = checkpoint_name(at(10));
        let file = disk.open_file(&name, true).unwrap();
        file.write(0, header.clone().into()).unwrap();
        let error = find(&disk).await.unwrap_err().to_string();
        assert!(error.contains("version 4 is not supported"), "{error}");
        assert_eq!(disk.content(&name), Some(header));
    });
}

#[test]
fn detects_missing_and_reordered_chunks() {
    run(async {
        let disk = disk(1);
        let checkpoint = write(&open(&disk).await, 10, 4).await;
        let name = checkpoint_name(checkpoint.position);
        let whole = disk.content(&name).unwrap();
        let (header, rest) = whole.split_at(HEADER_BYTES + b"members".len());
        let chunk_bytes = CHUNK_HEADER_BYTES + chunks(10, 1)[0].len();
        let (content, footer) = rest.split_at(4 * chunk_bytes);
        let framed: Vec<_> = content.chunks(chunk_bytes).collect();
        for (order, found) in [
            (&[0, 1, 2, 3][..], Some(checkpoint)),
            (&[1, 2, 3], None),
            (&[0, 2, 3], None),
            (&[0, 1, 2], None),
            (&[1, 0, 2, 3], None),
            (&[0, 1, 3, 2], None),
            (&[0, 1, 1, 2, 3], None),
            (&[0, 1, 2, 3, 3], None),
        ] {
            let chunks: Vec<_> = order.iter().map(|&number| framed[number]).collect();
            let file = disk.open_file(&name, false).unwrap();
            file.set_length(0).unwrap();
            let damaged = [header, &chunks.concat(), footer].concat();
            file.write(0, damaged.into()).unwrap();
            assert_eq!(open(&disk).await.latest(), found, "{order:?}");
        }
    });
}

proptest! {
    #![proptest_config(ProptestConfig {
        failure_persistence: Some(Box::new(FileFailurePersistence::Direct(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../proptest-regressions/storage_checkpoint.txt"
        )))),
        ..ProptestConfig::default()
    })]

    /// Crashes while checkpoints are being written. Afterwards, the newest complete checkpoint is
    /// the last committed one, or a later one whose commit was interrupted.
    #[test]
    fn committed_checkpoints_survive_crashes(
        seed in any::<u64>(),
        attempts in prop::collection::vec((0..4_usize, 0..40_usize), 1..12),
    ) {
        run(async {
            let disk = disk(seed);
            let mut committed = None;
            for (place, (count, turns)) in attempts.into_iter().enumerate() {
                let checkpoints = open(&disk).await;
                let latest = checkpoints.latest();
                assert!(latest.map(|latest| latest.position.index) >= committed);
                if let Some(latest) = latest {
                    let index = latest.position.index;
                    let found = content(&checkpoints, latest).await;
                    assert_eq!(found, chunks(index, found.len()));
                    committed = Some(index);
                }
                let index = place as u64 + 1;
                let done = Arc::new(Mutex::new(false));
                let writing = tokio::spawn({
                    let done = done.clone();
                    async move {
                        write(&checkpoints, index, count).await;
                        *done.lock().unwrap() = true;
                    }
                });
                for _ in 0..turns {
                    tokio::task::yield_now().await;
                }
                if *done.lock().unwrap() {
                    committed = Some(index);
                }
                writing.abort();
                let _ = writing.await;
                disk.crash();
            }
        });
    }
}
