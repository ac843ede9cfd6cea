//! Counts what this member has applied.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use quorate_core::{
    Applied, Command, Response,
    auth::AuthRequest,
    kv::Event,
    response::{OpResponse, TxnResponse},
};
use quorate_runtime::metrics::{Counter, Histogram, Sharded};

use super::compactions::CompactionMetrics;

/// An entry that takes longer than this counts as slow, as in etcd.
const SLOW: Duration = Duration::from_millis(100);

/// Upper bound of the first bucket for times, and number of buckets, as in etcd.
const FIRST_BOUND: Duration = Duration::from_micros(100);
const BUCKETS: u32 = 20;

/// The same for checkpoints.
const CHECKPOINT_FIRST_BOUND: Duration = Duration::from_millis(1);
const CHECKPOINT_BUCKETS: u32 = 14;

/// Number of buckets for the time to live of leases, of which the first ends at one second.
const TTL_BUCKETS: u32 = 24;

/// What a member has applied since its start.
#[derive(Debug)]
pub struct ApplyMetrics {
    times: Mutex<BTreeMap<(&'static str, bool), Histogram>>,
    is_restoring: AtomicBool,
    /// Entries that took long.
    pub slow: Counter,
    /// Operations on keys. Reads are included, whether they are in the log or not.
    pub keys: KeyMetrics,
    /// Leases that were granted.
    pub leases_granted: Counter,
    /// Leases that were revoked by clients.
    pub leases_revoked: Counter,
    /// Leases that have expired.
    pub leases_expired: Counter,
    /// Times to live of granted leases, seconds.
    pub lease_ttls: Histogram,
    /// The removal of compacted versions.
    pub compactions: CompactionMetrics,
    /// How long it took to write checkpoints.
    pub checkpoints: Histogram,
}

/// Operations on keys.
#[derive(Debug)]
pub struct KeyMetrics {
    /// Reads.
    ranges: Sharded<Counter>,
    /// Puts.
    pub puts: Counter,
    /// Deletes.
    pub deletes: Counter,
    /// Transactions with more than one operation.
    pub transactions: Counter,
    /// Total size of keys and values in puts, bytes.
    pub put_bytes: Counter,
}

/// Number of operations in a command or in a read.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Operations {
    ranges: u64,
    puts: u64,
    deletes: u64,
}

impl Default for ApplyMetrics {
    fn default() -> Self {
        Self {
            times: Mutex::default(),
            is_restoring: AtomicBool::new(false),
            slow: Counter::new(),
            keys: KeyMetrics::default(),
            leases_granted: Counter::new(),
            leases_revoked: Counter::new(),
            leases_expired: Counter::new(),
            lease_ttls: Histogram::doubling_numbers(1, TTL_BUCKETS),
            compactions: CompactionMetrics::default(),
            checkpoints: Histogram::doubling_times(CHECKPOINT_FIRST_BOUND, CHECKPOINT_BUCKETS),
        }
    }
}

impl ApplyMetrics {
    /// Counts an entry, which has this [`operation`], and lacks the events of `omitted` deletions.
    pub(super) fn applied(
        &self,
        operation: &'static str,
        applied: &Applied,
        omitted: usize,
        took: Duration,
    ) {
        let times = &mut *self.lock_times();
        let times = times.entry((operation, applied.result.is_ok()));
        times
            .or_insert_with(|| Histogram::doubling_times(FIRST_BOUND, BUCKETS))
            .observe_time(took);
        if took > SLOW {
            self.slow.increment();
        }
        let Ok(response) = &applied.result else {
            return;
        };
        match response {
            Response::LeaseGrant { ttl_s, .. } => {
                self.leases_granted.increment();
                self.lease_ttls.observe(ttl_s.unsigned_abs());
            }
            Response::LeaseRevoke => self.leases_revoked.increment(),
            Response::LeaseExpire { expired } => self.leases_expired.add(*expired as u64),
            _ => {}
        }
        let mut operations = Operations::default();
        match response {
            Response::Put(_) => operations.puts = 1,
            Response::DeleteRange(_) => operations.deletes = 1,
            Response::Txn(done) => operations.add(done),
            // Each key of a lease is deleted on its own.
            _ => operations.deletes = (applied.events.len() + omitted) as u64,
        }
        self.keys.count(operations);
        let sizes = applied.events.iter().map(|event| match event {
            Event::Put { kv, .. } => kv.key.len() + kv.value_bytes(),
            Event::Delete { .. } => 0,
        });
        self.keys.put_bytes.add(sizes.sum::<usize>() as u64);
    }

    /// Whether a snapshot of another member is being restored.
    pub fn is_restoring(&self) -> bool {
        self.is_restoring.load(Ordering::Relaxed)
    }

    pub(crate) fn set_restoring(&self, is_restoring: bool) {
        self.is_restoring.store(is_restoring, Ordering::Relaxed);
    }

    /// Calls `f` with the time that entries took, by operation and by success.
    pub fn for_each_time(&self, mut f: impl FnMut(&'static str, bool, &Histogram)) {
        for ((operation, is_ok), times) in &*self.lock_times() {
            f(operation, *is_ok, times);
        }
    }

    fn lock_times(&self) -> MutexGuard<'_, BTreeMap<(&'static str, bool), Histogram>> {
        self.times.lock().expect("no holder of this lock panics")
    }
}

impl Default for KeyMetrics {
    fn default() -> Self {
        Self {
            ranges: Sharded::new(Counter::new),
            puts: Counter::new(),
            deletes: Counter::new(),
            transactions: Counter::new(),
            put_bytes: Counter::new(),
        }
    }
}

impl KeyMetrics {
    /// Number of reads.
    pub fn ranges(&self) -> u64 {
        self.ranges.all().map(Counter::get).sum()
    }

    /// Counts a read.
    pub fn read(&self) {
        self.ranges.here().increment();
    }

    /// Counts a transaction that only reads.
    pub fn read_txn<R>(&self, done: &TxnResponse<R>) {
        let mut operations = Operations::default();
        operations.add(done);
        self.count(operations);
    }

    fn count(&self, operations: Operations) {
        let Operations {
            ranges,
            puts,
            deletes,
        } = operations;
        if ranges > 0 {
            self.ranges.here().add(ranges);
        }
        self.puts.add(puts);
        self.deletes.add(deletes);
        if ranges + puts + deletes > 1 {
            self.transactions.increment();
        }
    }
}

impl Operations {
    fn add<R>(&mut self, done: &TxnResponse<R>) {
        for response in &done.responses {
            match response {
                OpResponse::Range(_) => self.ranges += 1,
                OpResponse::Put(_) => self.puts += 1,
                OpResponse::DeleteRange(_) => self.deletes += 1,
                OpResponse::Txn(nested) => self.add(nested),
            }
        }
    }
}

/// Returns the name of a command in etcd's metrics and logs.
pub(super) fn operation(command: &Command) -> &'static str {
    match command {
        Command::Put(_) => "Put",
        Command::DeleteRange(_) => "DeleteRange",
        Command::Txn(_) | Command::BoundedTxn { .. } => "Txn",
        Command::Compact { .. } => "Compaction",
        Command::LeaseGrant { .. } => "LeaseGrant",
        Command::LeaseRevoke { .. } | Command::LeaseExpire { .. } => "LeaseRevoke",
        Command::LeaseRenew { .. } | Command::LeaseRenewalsFlushed { .. } => "LeaseCheckpoint",
        Command::Alarm { .. } => "Alarm",
        Command::Auth(request) => match **request {
            AuthRequest::Enable => "AuthEnable",
            AuthRequest::Disable => "AuthDisable",
            AuthRequest::UserAdd { .. } => "AuthUserAdd",
            AuthRequest::UserDelete { .. } => "AuthUserDelete",
            AuthRequest::UserChangePassword { .. } => "AuthUserChangePassword",
            AuthRequest::UserGrantRole { .. } => "AuthUserGrantRole",
            AuthRequest::UserRevokeRole { .. } => "AuthUserRevokeRole",
            AuthRequest::RoleAdd { .. } => "AuthRoleAdd",
            AuthRequest::RoleDelete { .. } => "AuthRoleDelete",
            AuthRequest::RoleGrantPermission { .. } => "AuthRoleGrantPermission",
            AuthRequest::RoleRevokePermission { .. } => "AuthRoleRevokePermission",
        },
        Command::Authenticate { .. } => "Authenticate",
        Command::Members(_) => "ConfChange",
        Command::MemberAttributes(_) => "ClusterMemberAttrSet",
        Command::ClusterVersion { .. } => "ClusterVersionSet",
        Command::Downgrade { .. } => "DowngradeInfoSet",
        Command::Quota(_) => "Quota",
        Command::RequireRaise | Command::RaiseRevision { .. } => "RaiseRevision",
    }
}
