//! Counts requests that failed or took long.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, atomic::AtomicU64},
    time::Duration,
};

use quorate_proto::insight::SlowRequest;
use quorate_runtime::metrics::{Counter, Histogram, Operations};

/// Upper bound of the first bucket for the times of hashes, and number of buckets, as in etcd.
const HASH_FIRST_BOUND: Duration = Duration::from_millis(10);
const HASH_BUCKETS: u32 = 15;

/// The same for the times of calls. The last bucket ends at 13 seconds.
const REQUEST_FIRST_BOUND: Duration = Duration::from_micros(25);
const REQUEST_BUCKETS: u32 = 20;

/// Number of slow requests that the console can show.
const SLOW_REQUESTS_KEPT: usize = 100;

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
    /// Defragmentations, and snapshots for clients.
    pub maintenance: MaintenanceMetrics,
    /// Results of requests to promote a learner.
    pub promotions: PromotionMetrics,
    /// The calls of clients, for the console.
    pub requests: RequestMetrics,
}

/// How long calls took.
#[derive(Debug)]
pub struct RequestMetrics {
    /// `KV/Range`.
    pub reads: Histogram,
    /// The other calls of the KV service.
    pub writes: Histogram,
    /// Newest first.
    slow: Mutex<VecDeque<SlowRequest>>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        let times = || Histogram::doubling_times(REQUEST_FIRST_BOUND, REQUEST_BUCKETS);
        Self {
            reads: times(),
            writes: times(),
            slow: Mutex::default(),
        }
    }
}

impl RequestMetrics {
    pub fn add_slow(&self, request: SlowRequest) {
        let mut slow = self.lock();
        slow.truncate(SLOW_REQUESTS_KEPT - 1);
        slow.push_front(request);
    }

    pub fn slow(&self, limit: usize) -> Vec<SlowRequest> {
        self.lock().iter().take(limit).cloned().collect()
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<SlowRequest>> {
        self.slow.lock().expect("no holder of this lock panics")
    }
}

/// Long operations that operators request.
#[derive(Debug)]
pub struct MaintenanceMetrics {
    /// Defragmentations.
    pub defragmentations: Operations,
    /// How long it took to send snapshots.
    pub snapshots: Histogram,
}

impl Default for MaintenanceMetrics {
    /// The buckets are those of etcd.
    fn default() -> Self {
        Self {
            defragmentations: Operations::new(Duration::from_millis(100), 13),
            snapshots: Histogram::doubling_times(Duration::from_millis(10), 17),
        }
    }
}

/// Results of requests to promote a learner.
#[derive(Debug, Default)]
pub struct PromotionMetrics {
    /// Learners that were promoted.
    pub successes: Counter,
    failures: Mutex<BTreeMap<String, u64>>,
}

impl PromotionMetrics {
    /// Counts a failure. There must be few different reasons.
    pub fn failed(&self, reason: &str) {
        *self.lock().entry(reason.to_owned()).or_default() += 1;
    }

    /// Returns the number of failures for each reason.
    pub fn failures(&self) -> BTreeMap<String, u64> {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, u64>> {
        self.failures.lock().expect("no holder of this lock panics")
    }
}

/// Results of scheduled backups.
#[derive(Debug, Default)]
pub struct BackupMetrics {
    /// Backups that were not written or not verified, and failures to remove old ones.
    pub failures: Counter,
    /// Time between two backups, in milliseconds; 0 if there are none.
    pub interval_ms: AtomicU64,
    /// When the backups were last up to date, in seconds since the Unix epoch; 0 if never.
    pub succeeded_at_s: AtomicU64,
    findings: Mutex<BackupFindings>,
}

/// What a member knows about the location of its backups.
#[derive(Clone, Debug, Default)]
pub struct BackupFindings {
    /// The file name of the last full backup that it has written.
    pub last_full: String,
    /// Why a restore would ask which backup is meant. Only the leader checks that.
    pub ambiguity: Option<String>,
    /// Why it believes that another member has another location.
    pub unshared: Option<String>,
    /// Whether its location has the last full backup of another member, if it has checked that.
    pub is_shared: Option<bool>,
}

impl BackupMetrics {
    /// Locks the findings.
    pub fn findings(&self) -> MutexGuard<'_, BackupFindings> {
        self.findings.lock().expect("no holder of this lock panics")
    }

    /// The reasons to doubt that a restore would find the right backup.
    pub fn doubts(&self) -> Vec<String> {
        let BackupFindings {
            ambiguity,
            unshared,
            ..
        } = self.findings().clone();
        ambiguity.into_iter().chain(unshared).collect()
    }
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
