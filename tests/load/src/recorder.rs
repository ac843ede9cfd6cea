//! Records the results of operations.

use std::time::Duration;

use hdrhistogram::Histogram;

/// Longer latencies are recorded as this value.
const LATENCY_MAX: Duration = Duration::from_secs(600);
const SIGNIFICANT_DIGITS: u8 = 3;

/// Latencies and errors of operations.
pub struct Recorder {
    latencies_ns: Histogram<u64>,
    /// Number of keys that successful operations read or wrote.
    pub items: u64,
    /// Number of further successful operations, which began during the warm-up.
    pub(crate) begun_earlier: u64,
    /// Number of failed operations.
    pub errors: u64,
    /// The first error.
    pub first_error: Option<String>,
}

impl Default for Recorder {
    fn default() -> Self {
        let max_ns = LATENCY_MAX.as_nanos() as u64;
        Self {
            latencies_ns: Histogram::new_with_bounds(1, max_ns, SIGNIFICANT_DIGITS)
                .expect("constant bounds"),
            items: 0,
            begun_earlier: 0,
            errors: 0,
            first_error: None,
        }
    }
}

impl Recorder {
    pub(crate) fn succeeded(&mut self, latency: Duration, items: u64) {
        let latency_ns = latency.as_nanos() as u64;
        self.latencies_ns.saturating_record(latency_ns);
        self.items += items;
    }

    pub(crate) fn failed(&mut self, error: impl ToString) {
        self.errors += 1;
        self.first_error.get_or_insert_with(|| error.to_string());
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.latencies_ns += other.latencies_ns;
        self.items += other.items;
        self.begun_earlier += other.begun_earlier;
        self.errors += other.errors;
        self.first_error = self.first_error.take().or(other.first_error);
    }

    /// Returns the number of successful operations.
    pub fn operations(&self) -> u64 {
        self.latencies_ns.len()
    }

    /// Returns a quantile of the latency of successful operations in microseconds.
    pub fn quantile_us(&self, quantile: f64) -> f64 {
        self.latencies_ns.value_at_quantile(quantile) as f64 / 1e3
    }

    /// Returns the maximum latency in microseconds.
    pub fn max_us(&self) -> f64 {
        self.latencies_ns.max() as f64 / 1e3
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_latencies_and_errors() {
        let mut sum = Recorder::default();
        for half in 0..2 {
            let mut recorder = Recorder::default();
            for ms in (1..=100).filter(|ms| ms % 2 == half) {
                recorder.succeeded(Duration::from_millis(ms), 2);
            }
            recorder.failed("refused");
            sum.merge(recorder);
        }
        assert_eq!((sum.operations(), sum.items, sum.errors), (100, 200, 2));
        assert_eq!(sum.first_error.as_deref(), Some("refused"));
        let p99_ms = sum.quantile_us(0.99) / 1e3;
        assert!((98.9..99.2).contains(&p99_ms), "{p99_ms}");
    }
}
