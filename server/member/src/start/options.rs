//! Settings of a member, from its flags and beyond.

use std::{io, ops::RangeInclusive, sync::Arc, time::Duration};

use quorate_admission::LISTEN_TIME;
use quorate_auth::audit::AuditLog;
use quorate_config::Config;
use quorate_config::version::{COMMIT, EtcdVersion, QUORATE_VERSION};
use quorate_core::{
    Version,
    limits::{
        CHECKPOINT_CHUNK_BYTES, COMPACT_STEP_KEYS, INLINE_COMMAND_KEYS_MAX, LEASE_BATCH_MAX,
        WatchLimits,
    },
};
use quorate_net::ConnectionLimit;
use quorate_node::{NodeOptions, RequestLimits, Retention, Versions};
use quorate_replication::{
    peers::Routes,
    raft::{Audit, Traffic},
    replica::Observer,
};
use quorate_storage::{LogOptions, Owner, ValueOptions};

use super::random_id;

/// Base of the request timeout. Two election timeouts are added, as in etcd (docs/etcd/api.md
/// §9.6).
const REQUEST_TIMEOUT_BASE: Duration = Duration::from_secs(5);

/// Minimum time to live of a lease in election timeouts, rounded up to seconds (docs/etcd/api.md
/// §7).
const MIN_LEASE_TTL_ELECTIONS: f64 = 1.5;

/// Growth of the log after which a checkpoint is written, bytes. If the last checkpoint is larger,
/// its size is used instead.
const CHECKPOINT_LOG_BYTES: u64 = 64 << 20;

/// Maximum number of log entries in an append request to a follower.
const APPEND_ENTRIES_MAX: u64 = 1024;

/// The state may use three quarters of `--memory-limit`, but in any case this much.
const STATE_MEMORY_BYTES_MIN: u64 = 64 << 20;

/// See [`NodeOptions::log_window_max`]. About 2,300 small writes keep slow disks and links busy, and leave half
/// of the 5,000 proposals of a member to those that wait.
const LOG_WINDOW_MAX: u64 = 10 << 20;

/// See [`Tuning::leader_probation`].
const LEADER_PROBATION: Duration = Duration::from_secs(5);

/// Settings that are not available as flags. The simulator varies them.
#[derive(Clone)]
pub struct Tuning {
    /// See [`NodeOptions::checkpoint_log_bytes`].
    pub checkpoint_log_bytes: u64,
    /// See [`catchup_entries`](quorate_replication::raft::ConsensusOptions::catchup_entries).
    /// By default, the value of `--snapshot-catchup-entries`.
    pub catchup_entries: Option<u64>,
    /// See [`append_entries_max`](quorate_replication::raft::ConsensusOptions::append_entries_max).
    pub append_entries_max: u64,
    /// See [`checkpoint_chunk_bytes`](quorate_replication::raft::ConsensusOptions::checkpoint_chunk_bytes).
    pub checkpoint_chunk_bytes: usize,
    /// See [`NodeOptions::log_window_max`].
    pub log_window_max: u64,
    /// See [`leader_probation`](quorate_replication::raft::ConsensusOptions::leader_probation).
    pub leader_probation: Duration,
    /// How long an empty sole founder listens for calls of an earlier cluster, if other hosts can reach it.
    pub founder_listen_time: Duration,
    /// Options of the log.
    pub log: LogOptions,
    /// Options of the value files.
    pub values: ValueOptions,
    /// See [`NodeOptions::versions`]. With older ones, the member stands in for an older release.
    pub versions: RangeInclusive<Version>,
    /// See [`NodeOptions::state_memory_bytes_max`]. By default, it follows from `--memory-limit`.
    pub state_memory_bytes_max: Option<u64>,
    /// See [`NodeOptions::state_peak_bytes_max`]. By default, it follows from `--memory-limit`.
    pub state_peak_bytes_max: Option<u64>,
    /// Limits of watchers.
    pub watch: WatchLimits,
    /// Size above which watch responses are split. By default, it follows from
    /// `--max-request-bytes`.
    pub watch_fragment_bytes: Option<usize>,
    /// See [`NodeOptions::compact_step_keys`].
    pub compact_step_keys: usize,
    /// See [`NodeOptions::lease_batch_max`].
    pub lease_batch_max: usize,
    /// See [`INLINE_COMMAND_KEYS_MAX`].
    pub inline_command_keys: usize,
    /// Maximum number of open connections of clients. By default, there is no limit.
    pub client_connections: ConnectionLimit,
    /// Called regularly on each thread that handles requests, to return unused memory to the system.
    /// If it is set, the log also drops old entries from its cache.
    pub release_memory: Option<fn()>,
    /// The links of a cluster inside one process.
    pub peer_routes: Routes,
}

impl Tuning {
    /// Returns the settings for production.
    ///
    /// # Errors
    /// The system provides no random numbers.
    pub fn production() -> io::Result<Self> {
        Ok(Self {
            checkpoint_log_bytes: CHECKPOINT_LOG_BYTES,
            catchup_entries: None,
            append_entries_max: APPEND_ENTRIES_MAX,
            checkpoint_chunk_bytes: CHECKPOINT_CHUNK_BYTES,
            log_window_max: LOG_WINDOW_MAX,
            leader_probation: LEADER_PROBATION,
            founder_listen_time: LISTEN_TIME,
            log: LogOptions::new(random_id()?),
            values: ValueOptions::default(),
            versions: Version::BASE..=Version::LATEST,
            state_memory_bytes_max: None,
            state_peak_bytes_max: None,
            watch: WatchLimits::default(),
            watch_fragment_bytes: None,
            compact_step_keys: COMPACT_STEP_KEYS,
            lease_batch_max: LEASE_BATCH_MAX,
            inline_command_keys: INLINE_COMMAND_KEYS_MAX,
            client_connections: ConnectionLimit::default(),
            release_memory: None,
            peer_routes: Routes::new(),
        })
    }
}

/// Callbacks for the code that starts a server.
#[derive(Clone)]
pub struct Hooks {
    /// Observes every applied entry.
    pub observer: Option<Arc<dyn Observer>>,
    /// Observes Raft messages to and from other members.
    pub traffic: Option<Arc<dyn Traffic>>,
    /// Observes how reads and keep-alives are confirmed.
    pub audit: Option<Arc<dyn Audit>>,
    /// The log of `--audit-log`. The caller closes it after the server has stopped.
    pub audit_log: Option<AuditLog>,
    /// Called with the reason when the member cannot continue, for example because the log cannot
    /// be written or Raft has stopped. The server must then be terminated without delay.
    pub on_fatal: Arc<dyn Fn(String) + Send + Sync>,
}

pub(super) fn node_options(config: &Config, tuning: &Tuning, owner: &Owner) -> NodeOptions {
    let election_s = config.election_timeout.as_secs_f64();
    let state_bytes_max = (config.memory_limit_bytes / 4 * 3).max(STATE_MEMORY_BYTES_MIN);
    NodeOptions {
        state_memory_bytes_max: tuning.state_memory_bytes_max.unwrap_or(state_bytes_max),
        state_peak_bytes_max: (tuning.state_peak_bytes_max).unwrap_or(state_bytes_max / 3 * 4),
        versions: tuning.versions.clone(),
        reported: versions(config.reported_version),
        cluster_id: owner.cluster_id,
        member_id: owner.member_id,
        limits: RequestLimits {
            max_request_bytes: config.max_request_bytes,
            max_txn_ops: config.max_txn_ops,
            max_txn_keys: config.max_txn_keys,
            min_lease_ttl_s: (election_s * MIN_LEASE_TTL_ELECTIONS).ceil() as i64,
            request_timeout: REQUEST_TIMEOUT_BASE + 2 * config.election_timeout,
        },
        checkpoint_log_bytes: tuning.checkpoint_log_bytes,
        checkpoint_entries: config.snapshot_count,
        quota_bytes: config.quota_bytes,
        log_window_max: tuning.log_window_max,
        serves_as_learner: config.serves_as_learner,
        memory_limit_bytes: config.memory_limit_bytes,
        compact_step_keys: tuning.compact_step_keys,
        lease_batch_max: tuning.lease_batch_max,
        retention: config.retention.map(|retention| match retention {
            quorate_config::Retention::Time(time) => Retention::Time(time),
            quorate_config::Retention::Revisions(count) => Retention::Revisions(count),
        }),
        corruption_check_interval: config.corruption_check.interval,
        progress_interval: config.progress.interval,
    }
}

pub(crate) fn versions(etcd: EtcdVersion) -> Versions {
    Versions {
        etcd: etcd.server(),
        etcd_cluster: etcd.cluster(),
        etcd_storage: etcd.storage(),
        quorate: QUORATE_VERSION,
        commit: COMMIT,
    }
}
