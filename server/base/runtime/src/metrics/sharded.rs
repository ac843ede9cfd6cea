//! Values that several threads update all the time.

use std::{
    sync::atomic::{AtomicUsize, Ordering},
    thread,
};

/// Maximum number of values, so that the memory does not grow with the cores of a large machine.
const SHARDS_MAX: usize = 16;

/// One value for each thread, so that threads do not compete for the same memory. If there are more
/// threads than cores or [`SHARDS_MAX`], some share a value.
#[derive(Debug)]
pub struct Sharded<T>(Box<[Padded<T>]>);

/// Two values never share a cache line, or a pair of lines that the processor loads together.
#[derive(Debug)]
#[repr(align(128))]
struct Padded<T>(T);

impl<T> Sharded<T> {
    /// Creates the values with `make`.
    pub fn new(mut make: impl FnMut() -> T) -> Self {
        let threads = thread::available_parallelism().map_or(1, usize::from);
        Self(
            (0..threads.min(SHARDS_MAX))
                .map(|_| Padded(make()))
                .collect(),
        )
    }

    /// Returns the value of this thread.
    pub fn here(&self) -> &T {
        &self.0[thread_number() % self.0.len()].0
    }

    /// Returns all values.
    pub fn all(&self) -> impl Iterator<Item = &T> {
        self.0.iter().map(|padded| &padded.0)
    }
}

/// Numbers the threads that use sharded values.
fn thread_number() -> usize {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    thread_local! {
        static NUMBER: usize = NEXT.fetch_add(1, Ordering::Relaxed);
    }
    NUMBER.with(|number| *number)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metrics::Counter;

    #[test]
    fn counts_of_all_threads_are_kept() {
        let counters = Sharded::new(Counter::new);
        thread::scope(|scope| {
            for _ in 0..5 {
                scope.spawn(|| counters.here().add(2));
            }
        });
        assert_eq!(counters.all().map(Counter::get).sum::<u64>(), 10);
    }
}
