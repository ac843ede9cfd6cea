//! Pauses between attempts.

use std::time::Duration;

/// A time that doubles with each attempt, up to a limit.
#[derive(Clone, Copy, Debug)]
pub struct Backoff {
    current: Duration,
    max: Duration,
}

impl Backoff {
    /// Begins with `first`.
    pub const fn new(first: Duration, max: Duration) -> Self {
        let current = first;
        Self { current, max }
    }

    /// Returns the time after this number of further doublings.
    pub fn after(self, doublings: u32) -> Duration {
        let factor = 2_u32.saturating_pow(doublings);
        self.current.saturating_mul(factor).min(self.max)
    }

    /// Returns the time for this attempt, and doubles it for the next one.
    pub fn advance(&mut self) -> Duration {
        let time = self.after(0);
        self.current = self.after(1);
        time
    }
}

/// Returns a random time of at most `max`. It keeps members and streams from acting at the same moment.
pub fn jitter(max: Duration) -> Duration {
    // Without random numbers there is no jitter, which only costs further attempts.
    let random = getrandom::u32().unwrap_or(0);
    max.mul_f64(f64::from(random) / f64::from(u32::MAX))
}

/// Returns a random time between half of `pause` and one and a half times `pause`.
pub fn with_jitter(pause: Duration) -> Duration {
    pause / 2 + jitter(pause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_double_up_to_the_limit() {
        let mut backoff = Backoff::new(Duration::from_millis(20), Duration::from_millis(100));
        let later = [0, 1, 2, 3, u32::MAX].map(|doublings| backoff.after(doublings));
        assert_eq!(later.map(|it| it.as_millis()), [20, 40, 80, 100, 100]);
        assert_eq!([(); 5].map(|()| backoff.advance()), later);
    }
}
