//! Single faults, invalid operations and limits.

use super::*;

#[test]
fn log_fails_after_a_failed_sync() {
    run(async {
        let disk = disk(1);
        let process = Process::start(&disk, &small_options()).await.unwrap();
        let log = &process.log;
        append(log, vec![entry(0, 1, 10)]).await.unwrap();
        // After the second segment has been created, only the log itself syncs.
        for _ in 0..100 {
            tokio::task::yield_now().await;
        }
        disk.fail_next_sync();
        let error = append(log, vec![entry(1, 1, 10)])
            .await
            .unwrap_err()
            .to_string();
        assert!(
            error.contains("log-0000000000000001") && error.contains("injected"),
            "{error}"
        );
        assert!(append(log, vec![entry(2, 1, 10)]).await.is_err());
        assert!(log.save_vote(Bytes::new()).await.is_err());
        assert!(log.read(0..1, 10).await.is_err());
        assert!(log.close().await.is_err());
        assert_eq!(process.fatal_errors.load(Ordering::Relaxed), 1);
    });
}

#[test]
fn rejects_invalid_operations_without_side_effects() {
    run(async {
        let process = Process::start(&disk(1), &small_options()).await.unwrap();
        let log = &process.log;
        append(log, vec![entry(3, 1, 10), entry(4, 1, 10)])
            .await
            .unwrap();
        assert!(append(log, vec![entry(4, 1, 10)]).await.is_err(), "twice");
        assert!(
            append(log, vec![entry(5, 1, 10), entry(7, 1, 10)])
                .await
                .is_err(),
            "a gap"
        );
        log.purge(LogPosition { term: 1, index: 3 }).unwrap();
        assert!(
            log.purge(LogPosition { term: 1, index: 2 }).is_err(),
            "a purge backwards"
        );
        assert!(log.truncate_after(Some(2)).is_err(), "purged entries");
        append(log, vec![entry(5, 1, 10)]).await.unwrap();
        let read = log.read(0..9, 1000).await.unwrap();
        assert_eq!(read, [entry(4, 1, 10), entry(5, 1, 10)]);
    });
}

#[test]
fn appends_wait_while_the_queue_is_full() {
    run(async {
        let options = LogOptions {
            queue_bytes_max: 500,
            ..small_options()
        };
        let process = Process::start(&disk(1), &options).await.unwrap();
        let none = || -> OnDurable { Box::new(|_| ()) };
        let log = process.log.clone();
        log.append(vec![entry(0, 1, 2000)], none())
            .await
            .expect("an empty queue accepts any append");
        let mut second = Box::pin(log.append(vec![entry(1, 1, 10)], none()));
        let waits = std::future::poll_fn(|context| {
            std::task::Poll::Ready(second.as_mut().poll(context).is_pending())
        });
        assert!(waits.await);
        second.await.expect("there is room in the queue");
        assert_eq!(log.read(1..2, 10).await.unwrap().len(), 1);
    });
}

#[test]
fn close_saves_the_committed_position() {
    run(async {
        let disk = disk(1);
        let process = Process::start(&disk, &small_options()).await.unwrap();
        append(&process.log, vec![entry(0, 1, 10), entry(1, 1, 10)])
            .await
            .unwrap();
        process
            .log
            .save_committed(LogPosition { term: 1, index: 1 });
        process.log.close().await.unwrap();
        assert!(
            append(&process.log, vec![entry(2, 1, 10)]).await.is_err(),
            "closed"
        );
        disk.crash();
        let process = Process::start(&disk, &small_options()).await.unwrap();
        let position = Some(LogPosition { term: 1, index: 1 });
        assert_eq!(process.recovered.committed, position);
        assert_eq!(process.recovered.last, position);
        assert_eq!(process.recovered.cut, None);
    });
}

#[test]
fn committed_position_is_limited_to_the_log() {
    let at = |index| Some(LogPosition { term: 1, index });
    assert_eq!(recovery::clamp(at(5), None, at(3)), at(3));
    assert_eq!(recovery::clamp(at(2), None, at(3)), at(2));
    assert_eq!(
        recovery::clamp(at(2), at(3), at(4)),
        at(3),
        "purged entries were committed"
    );
    assert_eq!(recovery::clamp(at(2), None, None), None);
    assert_eq!(recovery::clamp(None, None, at(2)), None);
}

#[test]
fn number_and_size_of_files_are_limited() {
    run(async {
        let disk = disk(1);
        let options = small_options();
        let process = Process::start(&disk, &options).await.unwrap();
        for index in 0..300 {
            append(&process.log, vec![entry(index, 1, 200)])
                .await
                .unwrap();
            if index % 5 == 0 {
                process.log.purge(LogPosition { term: 1, index }).unwrap();
            }
        }
        process.log.close().await.unwrap();
        // One in use, one prepared, the spares, and up to two with the last entries.
        let files_max = 1 + 1 + options.spare_segments_max + 2;
        assert!(disk.names().len() <= files_max, "{:?}", disk.names());
        assert!(process.log.size_bytes() <= 3 * options.segment_bytes);
    });
}
