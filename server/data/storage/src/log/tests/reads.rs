//! Reads that overlap with changes of the log.

use std::{
    pin::pin,
    task::{Context, Waker},
};

use super::*;

#[test]
fn a_read_skips_segments_that_are_recycled_meanwhile() {
    run(async {
        let process = Process::start(&disk(1), &small_options()).await.unwrap();
        let log = &process.log;
        let fill = async |indexes: Range<u64>| {
            for index in indexes {
                append(log, vec![entry(index, 1, 200)]).await.unwrap();
            }
        };
        fill(0..40).await;
        let mut read = pin!(log.read(0..40, usize::MAX));
        let begun = read.as_mut().poll(&mut Context::from_waker(Waker::noop()));
        assert!(begun.is_pending());
        log.purge(LogPosition { term: 1, index: 30 }).unwrap();
        fill(40..80).await;

        let read = read.await.unwrap();
        assert!((1..=31).contains(&read[0].index));
        let expected: Vec<_> = (read[0].index..40).map(|it| entry(it, 1, 200)).collect();
        assert_eq!(read, expected);
        assert_eq!(process.fatal_errors.load(Ordering::Relaxed), 0);
    });
}
