//! Runs the queue on threads that `shuttle` interleaves. A lost wake-up leaves all of them waiting, which it reports as a deadlock.

use std::sync::Arc;

use shuttle::{
    Config, Runner,
    future::block_on,
    scheduler::RandomScheduler,
    sync::{Mutex, MutexGuard},
    thread,
};

use crate::log::{
    LogEntry, LogOptions, LogPosition, OnDurable, OnFatal, StorageError, cache, index, operation,
    options, pace, record, state, writer,
};

#[path = "../queue.rs"]
#[expect(
    dead_code,
    clippy::duplicate_mod,
    reason = "this copy has the locks of shuttle, and is only written to"
)]
mod queue;

fn explore(test: fn()) {
    Runner::new(RandomScheduler::new_from_seed(1, 3_000), Config::new()).run(test);
}

/// Returns a queue that holds one entry.
fn small_queue() -> Arc<queue::Queue> {
    let options = LogOptions {
        queue_bytes_max: 1,
        ..LogOptions::new(1)
    };
    let (state, cache, index) = Default::default();
    Arc::new(queue::Queue::new(
        options,
        Arc::new(|_| {}),
        state,
        cache,
        index,
    ))
}

fn append(queue: &queue::Queue, index: u64) -> std::io::Result<()> {
    let entry = LogEntry {
        index,
        term: 1,
        payload: "entry".into(),
    };
    block_on(queue.append(vec![entry], Box::new(drop)))
}

#[test]
fn each_entry_reaches_the_flusher_in_order() {
    explore(|| {
        let queue = small_queue();
        let (writing, flushing) = (queue.clone(), queue.clone());
        let writer = thread::spawn(move || (0..3).try_for_each(|index| append(&writing, index)));
        let flusher = thread::spawn(move || {
            let mut indexes = Vec::new();
            while indexes.len() < 3 {
                let batch = block_on(flushing.next_batch());
                flushing.complete(&batch, None);
                indexes.extend(batch.records.iter().filter_map(|it| match it {
                    record::Record::Entry(entry) => Some(entry.index),
                    _ => None,
                }));
            }
            indexes
        });
        queue
            .push(operation::Operation::Flush {
                done: Box::new(drop),
            })
            .unwrap();
        writer.join().unwrap().unwrap();
        assert_eq!(flusher.join().unwrap(), [0, 1, 2]);
        assert_eq!(queue.pending_bytes(), 0);
    });
}

#[test]
fn the_end_of_the_log_reaches_each_append_that_waits_for_room() {
    explore(|| {
        let queue = small_queue();
        append(&queue, 0).unwrap();
        let waiting =
            [queue.clone(), queue.clone()].map(|it| thread::spawn(move || append(&it, 1)));
        queue.close();
        for thread in waiting {
            assert!(thread.join().unwrap().is_err());
        }
    });
}
