//! Counts requests that failed or took long.

use std::{
    collections::BTreeMap,
    sync::{Mutex, MutexGuard, atomic::AtomicU64},
    time::Duration,
};

use quorate_metrics::{Counter, Histogram};

/// Upper bound of the first bucket for the times of hashes, and number of buckets, as in etcd.
const HASH_FIRST_BOUND: Duration = Duration::from_millis(10);
const HASH_BUCKETS: u32 = 15;

/// Requests since the start of the member.
#[derive(Debug, Default)]
pub struct NodeMetrics {
    /// Proposals without a known outcome.
    pub proposals_failed: Counter,
    /// Attempts to confirm a linearizable read that failed. They are repeated.
    pub read_indexes_failed: Counter,
    /// Linearizable reads that were not confirmed within the request timeout.
    pub read_indexes_slow: Counter,
    /// Keep-alives of leases that this member answered.
    pub leases_renewed: Counter,
    /// Results of health checks.
    pub health: HealthMetrics,
    /// How long hashes of the keys and of the whole state took.
    pub hashes: HashMetrics,
    /// Results of scheduled backups.
    pub backups: BackupMetrics,
}

/// Results of scheduled backups.
#[derive(Debug, Default)]
pub struct BackupMetrics {
    /// Backups that were not written, or not verified.
    pub failures: Counter,
    /// When the backups were last up to date, in seconds since the Unix epoch; 0 if never.
    pub succeeded_at_s: AtomicU64,
}

/// How long hashes took.
#[derive(Debug)]
pub struct HashMetrics {
    /// Hashes of the whole content.
    pub content: Histogram,
    /// Hashes of the keys at a revision.
    pub keys: Histogram,
}

impl Default for HashMetrics {
    fn default() -> Self {
        let times = || Histogram::doubling_times(HASH_FIRST_BOUND, HASH_BUCKETS);
        Self {
            content: times(),
            keys: times(),
        }
    }
}

/// Results of health checks, by page and check.
#[derive(Debug, Default)]
pub struct HealthMetrics(Mutex<BTreeMap<(&'static str, &'static str), HealthCounts>>);

/// Results of one health check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HealthCounts {
    /// Checks that succeeded.
    pub successes: u64,
    /// Checks that failed.
    pub failures: u64,
    /// Whether the last check succeeded.
    pub is_healthy: bool,
}

impl HealthMetrics {
    /// Counts a result.
    pub fn checked(&self, page: &'static str, check: &'static str, is_healthy: bool) {
        let mut all = self.lock();
        let counts = all.entry((page, check)).or_default();
        counts.successes += u64::from(is_healthy);
        counts.failures += u64::from(!is_healthy);
        counts.is_healthy = is_healthy;
    }

    /// Returns all results.
    pub fn all(&self) -> BTreeMap<(&'static str, &'static str), HealthCounts> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<(&'static str, &'static str), HealthCounts>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}
