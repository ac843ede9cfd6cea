//! Long operations of one kind.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use crate::metrics::{Counter, Histogram};

/// How many operations are in progress, and how they have ended.
#[derive(Debug)]
pub struct Operations {
    running: AtomicU64,
    /// Operations that have succeeded.
    pub successes: Counter,
    /// Operations that have failed, or were cancelled.
    pub failures: Counter,
    /// How long the successful ones took.
    pub times: Histogram,
}

/// An operation in progress. It has failed if it is dropped.
#[derive(Debug)]
pub struct Running<'a> {
    operations: &'a Operations,
    has_succeeded: bool,
}

impl Operations {
    /// The arguments are those of [`Histogram::doubling_times`].
    pub fn new(first: Duration, buckets: u32) -> Self {
        Self {
            running: AtomicU64::new(0),
            successes: Counter::new(),
            failures: Counter::new(),
            times: Histogram::doubling_times(first, buckets),
        }
    }

    /// Counts an operation as in progress.
    pub fn begin(&self) -> Running<'_> {
        self.running.fetch_add(1, Relaxed);
        Running {
            operations: self,
            has_succeeded: false,
        }
    }

    /// Number of operations in progress.
    pub fn running(&self) -> u64 {
        self.running.load(Relaxed)
    }
}

impl Running<'_> {
    /// Ends the operation.
    pub fn succeeded(mut self, took: Duration) {
        self.has_succeeded = true;
        self.operations.times.observe_time(took);
    }
}

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.operations.running.fetch_sub(1, Relaxed);
        match self.has_succeeded {
            true => self.operations.successes.increment(),
            false => self.operations.failures.increment(),
        }
    }
}
