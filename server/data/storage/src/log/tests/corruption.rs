//! Damaged files are always detected.

use super::*;

const FATES: &str = "refused, lost with a report, or harmless";

/// A log with several segments, some of them recycled, after the process was killed.
async fn sample() -> (MemoryDisk, Model, Model) {
    let disk = disk(1);
    let process = Process::start(&disk, &small_options()).await.unwrap();
    let log = &process.log;
    for index in 0..60 {
        append(log, vec![entry(index, 1, 200)]).await.unwrap();
        if index % 8 == 7 {
            log.purge(LogPosition {
                term: 1,
                index: index - 7,
            })
            .unwrap();
            log.flush().await.unwrap();
        }
    }
    log.save_vote(Bytes::from_static(b"vote")).await.unwrap();
    process.kill().await;

    // The last batch contains only the vote.
    let process = Process::start(&disk, &small_options()).await.unwrap();
    let whole = process.observe().await;
    process.kill().await;
    let cut = Model {
        vote: None,
        ..whole.clone()
    };
    (disk, whole, cut)
}

fn copy(original: &MemoryDisk) -> MemoryDisk {
    let copied = disk(2);
    for name in original.names() {
        let content = original.content(&name).unwrap();
        let file = copied.open_file(&name, true).unwrap();
        file.write(0, content.into()).unwrap();
        file.finish_sync(file.begin_sync()).unwrap();
    }
    copied
        .finish_sync_names("", copied.begin_sync_names())
        .unwrap();
    copied
}

/// The segments of the log, without the ballast.
fn segments(disk: &MemoryDisk) -> Vec<String> {
    let names = disk.names().into_iter();
    names.filter(|name| is_segment_file(name)).collect()
}

#[test]
fn detects_a_flipped_bit_at_any_offset() {
    run(async {
        let (original, whole, without_last) = sample().await;
        let (mut refused, mut cut, mut harmless) = (0, 0, 0);
        // A power failure can undo all writes to this file, so it must not be needed.
        original.remove_file(synced::SYNCED_FILE).unwrap();
        for name in segments(&original) {
            for offset in (0..original.content(&name).unwrap().len()).step_by(3) {
                let damaged = copy(&original);
                damaged.flip_bits(&name, offset, 1 << (offset % 8));
                let process = match Process::start(&damaged, &small_options()).await {
                    Ok(process) => process,
                    Err(StorageError::Corrupt { file, .. }) => {
                        assert_eq!(file, name);
                        refused += 1;
                        continue;
                    }
                    Err(StorageError::EndLost { .. }) => {
                        assert_eq!(accept_loss(&damaged).await, without_last);
                        cut += 1;
                        continue;
                    }
                    Err(error) => panic!("{name} byte {offset}: {error}"),
                };
                let observed = process.observe().await;
                assert_eq!(observed, whole, "{name} byte {offset}: {FATES}");
                harmless += 1;
                process.kill().await;
            }
        }
        assert!(
            refused > 500 && cut > 5 && harmless > 100,
            "{refused} {cut} {harmless}: {FATES}"
        );
    });
}

/// Opens a log that has lost its end. The next start is a usual one.
async fn accept_loss(disk: &MemoryDisk) -> Model {
    let process = Process::start_with(disk, &small_options(), LostEnd::Accept).await;
    process.unwrap().kill().await;
    let process = Process::start(disk, &small_options()).await.unwrap();
    let observed = process.observe().await;
    process.kill().await;
    observed
}

#[test]
fn notices_a_last_batch_that_has_become_zero_or_unreadable() {
    run(async {
        let (original, _, without_last) = sample().await;
        let (name, end) = segment_in_use(&original).await;
        let content = original.content(&name).unwrap();
        let mut batches = content[..end as usize].windows(4);
        let start = batches.rposition(|it| it == b"QBAT").unwrap();
        for byte in [0, 0xaa] {
            let damaged = copy(&original);
            let file = damaged.open_file(&name, false).unwrap();
            let garbage = vec![byte; end as usize - start];
            file.write(start as u64, garbage.into()).unwrap();
            for _ in 0..2 {
                let error = Process::start(&damaged, &small_options()).await.err();
                assert!(matches!(error, Some(StorageError::EndLost { .. })));
            }
            assert_eq!(accept_loss(&damaged).await, without_last);
            if byte != 0 {
                let kept = damaged.content(&format!("damaged-{name}-{start}"));
                assert!(kept.expect("a copy").starts_with(&[byte; 24]));
            }
        }
    });
}

#[test]
fn refuses_a_log_with_a_missing_segment() {
    run(async {
        let (original, whole, _) = sample().await;
        let mut refused = 0;
        let names = segments(&original);
        for name in &names {
            let damaged = copy(&original);
            damaged.remove_file(name).unwrap();
            match Process::start(&damaged, &small_options()).await {
                Err(StorageError::SegmentMissing { file }) => {
                    assert_eq!(&file, name);
                    refused += 1;
                }
                Err(error) => panic!("{name}: {error}"),
                Ok(process) => {
                    assert_eq!(
                        process.observe().await,
                        whole,
                        "{name} was no longer needed"
                    );
                    process.kill().await;
                }
            }
        }
        assert!(refused >= 3, "{refused} of {}", names.len());
    });
}

#[test]
fn refuses_a_truncated_segment() {
    run(async {
        let (original, ..) = sample().await;
        for name in &segments(&original) {
            for len in [0, 100, 512, 1500, 2047] {
                let damaged = copy(&original);
                let file = damaged.open_file(name, false).unwrap();
                file.set_length(len).unwrap();
                let started = Process::start(&damaged, &small_options()).await;
                let error = started.err().expect("damage").to_string();
                assert!(error.starts_with(name), "{len}: {error}");
            }
        }
    });
}

/// The last segment that contains batches, and the end of its last batch.
async fn segment_in_use(disk: &MemoryDisk) -> (String, u64) {
    let mut last = None;
    for name in segments(disk) {
        let mut reader = segment::SegmentReader::open(disk, &name).await.unwrap();
        while let segment::Scan::Batch(found) = reader.next().await.unwrap() {
            last = Some((name.clone(), found.end));
        }
    }
    last.expect("the log has batches")
}

/// Copies batches from an earlier use of a recycled file to the end of the log. They must not be
/// accepted as part of the log.
#[test]
fn ignores_stale_batches_in_a_recycled_segment() {
    run(async {
        let disk = disk(3);
        let options = small_options();
        let process = Process::start(&disk, &options).await.unwrap();
        let mut former = Vec::new();
        for index in 0..100 {
            append(&process.log, vec![entry(index, 1, 100)])
                .await
                .unwrap();
            if index == 3 {
                former = disk.content("log-0000000000000001").unwrap();
            }
            process.log.purge(LogPosition { term: 1, index }).unwrap();
            process.log.flush().await.unwrap();
        }
        let (name, end) = segment_in_use(&disk).await;
        let content = disk.content(&name).unwrap();
        assert!(
            content[end as usize..].windows(4).any(|at| at == b"QBAT"),
            "there are stale batches after the end"
        );
        process.kill().await;
        let process = Process::start(&disk, &options).await.unwrap();
        let whole = process.observe().await;
        process.kill().await;
        for start in (512..former.len() - 200).step_by(8) {
            if &former[start..start + 4] != b"QBAT" {
                continue;
            }
            let damaged = copy(&disk);
            let file = damaged.open_file(&name, false).unwrap();
            file.write(end, Bytes::copy_from_slice(&former[start..start + 200]))
                .unwrap();
            let process = Process::start(&damaged, &options).await.unwrap();
            assert_eq!(process.observe().await, whole, "a batch from byte {start}");
            assert!(
                process.recovered.cut.is_some(),
                "the invalid data is reported"
            );
            let kept = damaged.content(end::INTERRUPTED_FILE).expect("a copy");
            assert!(kept.starts_with(&former[start..start + 24]));
            process.kill().await;
        }
    });
}
