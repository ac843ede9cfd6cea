//! Independent random streams of one seed, and ranges to draw from.

use std::fmt;

use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

use serde::{Deserialize, Serialize};

use crate::fnv::fnv1a;

/// A range of numbers, both ends included. In TOML: `[500, 4000]`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Span(pub u64, pub u64);

impl Span {
    /// Returns the smallest number.
    pub fn min(self) -> u64 {
        self.0
    }

    /// Returns the largest number.
    pub fn max(self) -> u64 {
        self.1
    }
}

impl fmt::Display for Span {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}..{}", self.0, self.1)
    }
}

/// The random stream of one subsystem. Another draw in one subsystem does not affect the others.
///
/// Sampling is implemented here, so that a new version of a library does not change the plans.
pub struct Stream(ChaCha8Rng);

impl Stream {
    /// Creates the stream of the subsystem `name` in the run with seed `seed`.
    pub fn new(seed: u64, name: &str) -> Self {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        rng.set_stream(fnv1a(name.as_bytes()));
        Self(rng)
    }

    /// Returns any number.
    pub fn number(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// Returns a number from `min` to `max`, both included.
    pub fn between(&mut self, min: u64, max: u64) -> u64 {
        assert!(min <= max, "no number is between {min} and {max}");
        match (max - min).checked_add(1) {
            Some(count) => min + self.number() % count,
            None => self.number(),
        }
    }

    /// Returns a number within `span`.
    pub fn within(&mut self, span: Span) -> u64 {
        self.between(span.min(), span.max())
    }

    /// Returns a number from `min` (at least 1) to `max`. Each power of two is equally likely,
    /// which suits limits: their small values are the interesting ones.
    pub fn magnitude(&mut self, min: u64, max: u64) -> u64 {
        assert!(
            1 <= min && min <= max,
            "no positive number is between {min} and {max}"
        );
        let bits = self.between(min.ilog2().into(), max.ilog2().into());
        let (low, high) = (1 << bits, (2 << bits) - 1);
        self.between(min.max(low), max.min(high))
    }

    /// Returns true in `percent` of 100 cases.
    pub fn chance(&mut self, percent: u64) -> bool {
        self.between(0, 99) < percent
    }

    /// Returns one of `items`, which must not be empty.
    pub fn pick<T: Clone>(&mut self, items: &[T]) -> T {
        let last = items
            .len()
            .checked_sub(1)
            .expect("there are items to choose from");
        items[self.between(0, last as u64) as usize].clone()
    }

    /// Returns a position in `weights`, with a probability proportional to its weight. At least one
    /// weight must not be 0.
    pub fn weighted(&mut self, weights: &[u64]) -> usize {
        let sum: u64 = weights.iter().sum();
        let mut left = self.between(1, sum);
        for (at, &weight) in weights.iter().enumerate() {
            if left <= weight {
                return at;
            }
            left -= weight;
        }
        unreachable!("a draw is at most the sum of the weights")
    }
}

#[cfg(test)]
mod tests {
    use super::Stream;

    #[test]
    fn streams_are_repeatable_and_independent() {
        let draw = |seed, name| Stream::new(seed, name).number();
        assert_eq!(draw(1, "faults"), draw(1, "faults"));
        assert_ne!(draw(1, "faults"), draw(1, "workload"));
        assert_ne!(draw(1, "faults"), draw(2, "faults"));
    }

    #[test]
    fn draws_stay_within_their_bounds_and_reach_them() {
        let mut stream = Stream::new(1, "test");
        let draws: Vec<u64> = (0..1000).map(|_| stream.between(3, 7)).collect();
        let ends = (draws.iter().min(), draws.iter().max());
        assert_eq!(ends, (Some(&3), Some(&7)));
        let draws: Vec<u64> = (0..5000).map(|_| stream.magnitude(3, 1000)).collect();
        assert!(draws.iter().all(|draw| (3..=1000).contains(draw)));
        let small = draws.iter().filter(|&&draw| draw < 16);
        assert!(small.count() > 500, "small numbers are common");
        assert_eq!(stream.magnitude(5, 5), 5);
        assert_ne!(stream.between(0, u64::MAX), stream.between(0, u64::MAX));
    }

    #[test]
    fn weight_of_zero_is_never_drawn() {
        let mut stream = Stream::new(1, "test");
        let mut counts = [0; 3];
        (0..1000).for_each(|_| counts[stream.weighted(&[1, 0, 3])] += 1);
        assert_eq!(counts[1], 0);
        assert!(counts[2] > counts[0] && counts[0] > 0, "{counts:?}");
    }
}
