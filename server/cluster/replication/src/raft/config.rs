//! Options of Raft, and the configuration of openraft that follows from them.

use std::time::Duration;

use openraft::{Config, SnapshotPolicy};
use quorate_core::{Version, members::Member};
use quorate_ids::MemberId;

use super::convert::millis;

/// Maximum time for the transfer and installation of a snapshot.
const SNAPSHOT_TIMEOUT: Duration = Duration::from_secs(3600);

/// openraft's heartbeat interval, in election timeouts. Its timer is off, but it logs a heartbeat as failed after this
/// time, and a leader that has removed itself waits this long for its successor.
const HEARTBEAT_TIMEOUT_ELECTIONS: f64 = 0.4;

/// Options of [`Consensus`](super::Consensus).
#[derive(Clone, Debug)]
pub struct ConsensusOptions {
    /// Id of this member.
    pub member_id: MemberId,
    /// Interval between the heartbeats of a leader.
    pub heartbeat_interval: Duration,
    /// A follower starts an election after 1 to 1.2 times this duration without contact to the
    /// leader.
    pub election_timeout: Duration,
    /// `--leader-priority`.
    pub leader_priority: u32,
    /// How long a member with a higher priority must be able to lead before it takes over.
    pub leader_probation: Duration,
    /// Number of entries that are kept in the log although a checkpoint contains them, for
    /// followers that lag slightly.
    pub catchup_entries: u64,
    /// Maximum number of log entries in an append request to a follower. The size of the request is
    /// limited, too.
    pub append_entries_max: u64,
    /// Size of the chunks in which checkpoints are written and sent, bytes.
    pub checkpoint_chunk_bytes: usize,
    /// If the log is empty, this member and these others form a new cluster. Empty if the member
    /// joins an existing one.
    pub founders: Vec<Member>,
    /// `--force-new-cluster`: continue without the other members.
    pub remove_others: bool,
    /// Whether this member was forced, and may lack committed writes. It then requires a [raise](quorate_core::raise).
    pub requires_raise: bool,
    /// The newest cluster version whose entries and checkpoints this member accepts.
    pub version: Version,
}

/// Returns openraft's configuration.
///
/// # Errors
/// The intervals do not match.
pub(super) fn config(options: &ConsensusOptions) -> std::io::Result<Config> {
    let timeout = options.election_timeout;
    let heartbeat_timeout = timeout.mul_f64(HEARTBEAT_TIMEOUT_ELECTIONS);
    Config {
        cluster_name: "quorate".to_owned(),
        // The leadership machine has these timers.
        enable_tick: false,
        enable_heartbeat: false,
        enable_elect: false,
        heartbeat_interval: millis(heartbeat_timeout) - 1,
        // How long a candidate waits for a vote.
        election_timeout_min: millis(timeout) - 1,
        // How long a member gives no vote after a message of its leader, as in etcd, and how long a leader
        // accepts proposals without answers of a majority.
        election_timeout_max: millis(timeout),
        // A restarted leader asks for pre-votes like any other member.
        enable_leader_restore: Some(false),
        // A follower whose log is shorter than what it has acknowledged has an older copy of its
        // data directory. It stops when it detects this (see `admission`). Until then, the leader
        // sends the missing entries. Without this option, the leader would panic or stop
        // replicating to this follower.
        allow_log_reversion: Some(true),
        // `Node` starts checkpoints depending on the size of the log; see `Checkpointing::start`.
        snapshot_policy: SnapshotPolicy::Never,
        // `Checkpointing::purge_log` decides this. openraft's own rule would take back a larger purge
        // that still waits for a follower, and fail one of its assertions.
        max_in_snapshot_log_to_keep: u64::MAX,
        // A follower gets a checkpoint only if the entries it needs are purged.
        replication_lag_threshold: u64::MAX,
        max_payload_entries: options.append_entries_max,
        install_snapshot_timeout: millis(SNAPSHOT_TIMEOUT),
        // The log's flusher forms the batches.
        api_batch_linger_ms: Some(0),
        ..Default::default()
    }
    .validate()
    .map_err(std::io::Error::other)
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn accepts_all_intervals_that_the_flags_allow() {
        for (heartbeat_ms, election_ms) in [
            (1, 5),
            (1, 6),
            (20, 100),
            (100, 500),
            (100, 1_000),
            (100, 50_000),
            (10_000, 50_000),
        ] {
            let options = ConsensusOptions {
                member_id: MemberId(1),
                heartbeat_interval: Duration::from_millis(heartbeat_ms),
                election_timeout: Duration::from_millis(election_ms),
                leader_priority: 1,
                leader_probation: Duration::ZERO,
                catchup_entries: 1,
                append_entries_max: 1,
                checkpoint_chunk_bytes: 1,
                founders: Vec::new(),
                remove_others: false,
                requires_raise: false,
                version: Version::LATEST,
            };
            let config = config(&options).expect("valid");
            // Answers to heartbeats must count even if they take longer than a heartbeat interval.
            assert!(config.heartbeat_interval >= heartbeat_ms, "{config:?}");
            assert_eq!(config.election_timeout_max, election_ms, "{config:?}");
            assert!(
                crate::leadership::stall_limit(options.election_timeout)
                    >= Duration::from_millis(config.heartbeat_interval)
            );
        }
    }
}
