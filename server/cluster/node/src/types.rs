//! Options, errors and status of a node.

use std::{sync::Arc, time::Duration};

use quorate_core::Error;
use quorate_ids::{ClusterId, Index, MemberId, Term};
use quorate_runtime::clock::Instant;
use quorate_storage::{Log, Space, Unreadable};
use quorate_tls::Tls;

/// Why a request failed, or why its outcome is unknown.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NodeError {
    /// The state machine refused the command.
    #[error(transparent)]
    Refused(#[from] Error),
    /// There is no leader, or it cannot confirm its leadership.
    #[error("no leader")]
    NoLeader,
    /// No leader was found within the request timeout. Nothing was proposed.
    #[error("context deadline exceeded")]
    NotProposed,
    /// There was no answer within the request timeout. A write may still take effect.
    #[error("request timed out")]
    Timeout,
    /// The leader that received the proposal was replaced. The proposal may still take effect.
    #[error("request timed out, possibly due to previous leader failure")]
    LeaderFailed,
    /// The proposal is larger than `--max-request-bytes`.
    #[error("request is too large")]
    TooLarge,
    /// A value cannot be read from its file, and no other member has sent it in time. A write may have
    /// taken effect.
    #[error("{0}")]
    DamagedValue(Box<Unreadable>),
    /// The disk of this member is full; the others may take writes. Nothing was proposed.
    #[error("the disk is full")]
    DiskFull,
    /// The command would put a key of this prefix, which has reached its quota. It had no effect.
    #[error("a prefix has reached its quota")]
    PrefixFull(Box<[u8]>),
    /// All members would have to read too many values to apply the command.
    #[error("the transaction compares too many values")]
    TooManyValues,
    /// The deletions of the command do not fit into the memory. Nothing was proposed.
    #[error("the delete needs too much memory")]
    TooManyDeletions {
        /// How many keys a delete should have at most.
        keys_max: usize,
    },
    /// Too many proposals are waiting.
    #[error("too many requests")]
    TooManyRequests,
    /// Some members run a version that does not know this kind of request.
    #[error("not supported before all members are upgraded")]
    NotSupported,
    /// This member is not the leader.
    #[error("not leader")]
    NotLeader,
    /// Leadership cannot be transferred to this member.
    #[error("bad leader transferee")]
    BadLeaderTransferee,
    /// Leadership was not transferred in time.
    #[error("request timed out, leader transfer took too long")]
    LeaderTransferTimeout,
    /// The server is stopping.
    #[error("server stopped")]
    Stopped,
}

impl From<Unreadable> for NodeError {
    fn from(value: Unreadable) -> Self {
        Self::DamagedValue(Box::new(value))
    }
}

/// Limits of client requests.
#[derive(Clone, Debug)]
pub struct RequestLimits {
    /// `--max-request-bytes`.
    pub max_request_bytes: usize,
    /// `--max-txn-ops`.
    pub max_txn_ops: usize,
    /// `--max-txn-keys`.
    pub max_txn_keys: u64,
    /// Minimum time to live of a lease, seconds. Lower values are raised to it.
    pub min_lease_ttl_s: i64,
    /// How long a request may wait for consensus.
    pub request_timeout: Duration,
}

/// Options of a node.
#[derive(Clone, Debug)]
pub struct NodeOptions {
    /// How often the leader compares the keys of all members. `None` disables this.
    pub corruption_check_interval: Option<Duration>,
    /// The version of etcd that clients see.
    pub reported: Versions,
    /// Cluster id.
    pub cluster_id: ClusterId,
    /// Id of this member.
    pub member_id: MemberId,
    /// Limits of client requests.
    pub limits: RequestLimits,
    /// A checkpoint is started when the log has grown since the last one by this many bytes, or by
    /// the size of the last one if that is more.
    pub checkpoint_log_bytes: u64,
    /// If set, a checkpoint is also started after this many entries, while the state is small.
    pub checkpoint_entries: Option<u64>,
    /// Size of the state at which writes that need space are refused; `None` means no limit.
    pub quota_bytes: Option<u64>,
    /// Maximum cost of the writes that the clients of this member have in the log at a time. A small put
    /// costs a little more than 4,096.
    pub log_window_max: u64,
    /// `--serve-as-learner`.
    pub serves_as_learner: bool,
    /// `--memory-limit`, bytes.
    pub memory_limit_bytes: u64,
    /// Memory of the state at which writes that need space are refused, bytes.
    pub state_memory_bytes_max: u64,
    /// Memory that the state may use for a while: with deletions that are not compacted yet, or together with
    /// the state of a snapshot, bytes.
    pub state_peak_bytes_max: u64,
    /// From the cluster version that all members are taken to support, to the newest one that this member supports.
    pub versions: std::ops::RangeInclusive<quorate_core::Version>,
    /// Maximum number of keys that one step of physical compaction examines.
    pub compact_step_keys: usize,
    /// Maximum number of leases in one replicated batch of renewals.
    pub lease_batch_max: usize,
    /// Which revisions are kept. `None` disables automatic compaction.
    pub retention: Option<Retention>,
    /// How often idle watchers that requested progress notifications get one.
    pub progress_interval: Duration,
}

/// What a node needs from the member around it, mostly for its reports.
pub struct Surroundings {
    /// When the member has started.
    pub started: Instant,
    /// The log, which knows the state of its disk.
    pub log: Log,
    /// Whether the disk has room.
    pub space: Space,
    /// The TLS configuration of each port that has one.
    pub certificates: Vec<(&'static str, Arc<Tls>)>,
    /// Whether other hosts can call the peer port without a certificate.
    pub is_peer_port_open: bool,
    /// The same for the client port.
    pub is_client_port_open: bool,
    /// Whether `--root-password-file` is set.
    pub has_root_password_file: bool,
    /// Whether the cluster runs in one process, as that of `quorate dev`.
    pub is_local: bool,
}

/// Status of the cluster as seen by one member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Status {
    /// The leader, if known.
    pub leader: Option<MemberId>,
    /// The current term.
    pub term: Term,
    /// Highest index known to be committed.
    pub committed_index: Index,
    /// Highest index that this member has applied.
    pub applied_index: Index,
    /// Size of the state, bytes.
    pub db_size_bytes: u64,
    /// The quota, bytes.
    pub quota_bytes: Option<u64>,
}

/// The versions that a member reports to clients and operators.
#[derive(Clone, Copy, Debug)]
pub struct Versions {
    /// The release of etcd that it stands for.
    pub etcd: &'static str,
    /// The version of a cluster of such members.
    pub etcd_cluster: &'static str,
    /// The version of their files, if that release reports one.
    pub etcd_storage: Option<&'static str>,
    /// The release of Quorate.
    pub quorate: &'static str,
    /// The commit that it was built from, if that is known.
    pub commit: Option<&'static str>,
}

/// Which revisions an automatic compaction keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Retention {
    /// Those of this time.
    Time(Duration),
    /// This number of revisions.
    Revisions(i64),
}
