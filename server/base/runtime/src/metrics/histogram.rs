//! Histograms.

use std::{
    sync::atomic::{AtomicU64, Ordering},
    time::Duration,
};

use super::Counter;

const NANOS_PER_SECOND: f64 = 1e9;

/// Counts observations in buckets. Durations are stored in nanoseconds and shown in seconds.
#[derive(Debug)]
pub struct Histogram {
    /// Inclusive upper bounds of the buckets, in ascending order.
    bounds: Box<[u64]>,
    /// Observations of each bucket, and of those above the last bound.
    counts: Box<[AtomicU64]>,
    sum: Counter,
    /// Number of stored units in one unit of the page, for example nanoseconds in a second.
    scale: f64,
}

/// A consistent copy of a histogram, with values as they are shown.
pub(super) struct Snapshot {
    /// The upper bound of each bucket, with the number of observations up to it.
    pub(super) buckets: Vec<(f64, u64)>,
    pub(super) count: u64,
    pub(super) sum: f64,
}

impl Histogram {
    /// Creates a histogram of durations with these bounds.
    pub fn of_times(bounds: impl IntoIterator<Item = Duration>) -> Self {
        Self::new(bounds.into_iter().map(nanos).collect(), NANOS_PER_SECOND)
    }

    /// Creates a histogram of durations with the bounds `first`, 2 · `first`, 4 · `first`, and so
    /// on.
    pub fn doubling_times(first: Duration, buckets: u32) -> Self {
        Self::of_times((0..buckets).map(|doublings| first * 2_u32.pow(doublings)))
    }

    /// Creates a histogram of numbers with the bounds `first`, 2 · `first`, 4 · `first`, and so on.
    pub fn doubling_numbers(first: u64, buckets: u32) -> Self {
        Self::new(
            (0..buckets).map(|doublings| first << doublings).collect(),
            1.0,
        )
    }

    fn new(bounds: Box<[u64]>, scale: f64) -> Self {
        Self {
            counts: (0..=bounds.len()).map(|_| AtomicU64::new(0)).collect(),
            bounds,
            sum: Counter::new(),
            scale,
        }
    }

    /// Adds a duration.
    pub fn observe_time(&self, time: Duration) {
        self.observe(nanos(time));
    }

    /// Adds a number.
    pub fn observe(&self, value: u64) {
        let bucket = self.bounds.partition_point(|bound| *bound < value);
        self.counts[bucket].fetch_add(1, Ordering::Relaxed);
        self.sum.add(value);
    }

    /// Adds the observations of another histogram with the same bounds.
    pub fn absorb(&self, other: &Self) {
        for (count, more) in self.counts.iter().zip(&other.counts) {
            count.fetch_add(more.load(Ordering::Relaxed), Ordering::Relaxed);
        }
        self.sum.add(other.sum.get());
    }

    /// The upper bounds of the buckets, as they are shown.
    pub fn bounds(&self) -> Vec<f64> {
        self.bounds.iter().map(|bound| self.shown(*bound)).collect()
    }

    /// The observations in each bucket, and those above the last bound.
    pub fn counts(&self) -> Vec<u64> {
        let counts = self.counts.iter();
        counts.map(|count| count.load(Ordering::Relaxed)).collect()
    }

    pub(super) fn snapshot(&self) -> Snapshot {
        let mut count = 0;
        let mut up_to = |bucket: usize| {
            count += self.counts[bucket].load(Ordering::Relaxed);
            count
        };
        let bounds = self.bounds.iter().enumerate();
        let buckets = bounds.map(|(bucket, bound)| (self.shown(*bound), up_to(bucket)));
        let buckets = buckets.collect();
        Snapshot {
            buckets,
            count: up_to(self.bounds.len()),
            sum: self.shown(self.sum.get()),
        }
    }

    fn shown(&self, value: u64) -> f64 {
        value as f64 / self.scale
    }
}

fn nanos(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_observations_up_to_each_bound() {
        let histogram = Histogram::doubling_numbers(10, 3);
        for value in [0, 10, 11, 20, 41] {
            histogram.observe(value);
        }
        let snapshot = histogram.snapshot();
        assert_eq!(snapshot.buckets, [(10.0, 2), (20.0, 4), (40.0, 4)]);
        assert_eq!((snapshot.count, snapshot.sum), (5, 82.0));
    }

    #[test]
    fn shows_durations_in_seconds() {
        let histogram = Histogram::doubling_times(Duration::from_micros(100), 3);
        histogram.observe_time(Duration::from_micros(150));
        let snapshot = histogram.snapshot();
        assert_eq!(snapshot.buckets, [(0.0001, 0), (0.0002, 1), (0.0004, 1)]);
        assert_eq!(snapshot.sum, 0.00015);
    }
}
