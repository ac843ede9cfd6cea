//! Counters and histograms, and their text format.

mod histogram;
mod operations;
mod page;
mod sharded;

use std::sync::atomic::{AtomicU64, Ordering};

pub use self::{
    histogram::Histogram,
    operations::{Operations, Running},
    page::{Family, Kind, Page, label},
    sharded::Sharded,
};

/// A number that only increases.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Creates a counter at 0.
    pub const fn new() -> Self {
        Self(AtomicU64::new(0))
    }

    /// Adds 1.
    pub fn increment(&self) {
        self.add(1);
    }

    /// Adds `count`.
    pub fn add(&self, count: u64) {
        self.0.fetch_add(count, Ordering::Relaxed);
    }

    /// Returns the current value.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}
