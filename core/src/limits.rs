//! Limits of the core, with their units. The simulator lowers the configurable ones at random.

/// Maximum time to live of a lease in seconds (the same as in etcd).
pub const LEASE_TTL_MAX_S: i64 = 9_000_000_000;

/// Maximum number of leases in one replicated batch of renewals or expiries.
pub const LEASE_BATCH_MAX: usize = 500;

/// How long after its deadline a lease is expired, in milliseconds. Clients count the time to live
/// from when they receive a response, slightly later than the leader does.
pub const LEASE_GRACE_MS: u64 = 300;

/// How long a leader that transfers leadership acknowledges no keep-alives, in milliseconds. If it
/// is still the leader afterwards, it acknowledges them again.
pub const LEASE_HAND_OVER_MAX_MS: u64 = 2_000;

/// After how many milliseconds the expiry of a lease is proposed again if the lease still exists.
pub const LEASE_EXPIRE_RETRY_MS: u64 = 3_000;

/// Maximum number of leases that one poll for expired leases examines and finds unexpired: about
/// half a millisecond of work.
pub const LEASE_POLL_SCAN_MAX: usize = 1_000;

/// Maximum number of keys that a command may read or change if it is applied in place, which blocks
/// other commands and reads for up to some milliseconds. Larger commands are applied to a copy of
/// the state.
pub const INLINE_COMMAND_KEYS_MAX: usize = 2_000;

/// Maximum number of keys in a range that a transaction reads while it is applied. Larger ranges are
/// read later, and only by the member that answers the client.
pub const TXN_READ_KEYS_MAX: usize = 64;

/// Number of compactions whose hashes are kept (the same as in etcd).
pub const COMPACTION_HASHES_MAX: usize = 10;

/// Maximum number of quotas for prefixes. Each one adds to the metrics of every member.
pub const QUOTAS_MAX: usize = 256;

/// Maximum length in bytes of the prefix of a quota.
pub const QUOTA_PREFIX_BYTES_MAX: usize = 1024;

/// Maximum nesting depth of transactions. etcd limits it only through protobuf's recursion limit of
/// 100 messages, two for each level. Log entries are decoded recursively and need a limit of their
/// own.
pub const TXN_DEPTH_MAX: usize = 48;

/// Default maximum number of operations in a branch, and of compares, in a transaction
/// (`--max-txn-ops`).
pub const TXN_OPS_MAX_DEFAULT: usize = 128;

/// Maximum number of revisions in one watch response with replayed events (corner case 88).
pub const WATCH_REPLAY_REVISIONS_MAX: usize = 1000;

/// Maximum size in bytes of the events in one watch response with replayed events; a single
/// revision may exceed it. A lower limit would split more responses that etcd sends whole.
pub const WATCH_REPLAY_BYTES_MAX: usize = 2 << 20;

/// Maximum size in bytes of the events queued for one watcher. A watcher that exceeds it no longer
/// gets events as they are applied, but catches up from a view.
pub const WATCH_BUFFER_BYTES_MAX: usize = 1 << 20;

/// Maximum number of responses queued for one watcher, with the same consequence.
pub const WATCH_BUFFER_RESPONSES_MAX: usize = 128;

/// Maximum size in bytes of the events queued for all watchers of one stream, with the same
/// consequence.
pub const WATCH_STREAM_BYTES_MAX: usize = 16 << 20;

/// Maximum number of queued responses to requests on one stream. Above it, no further requests are
/// read from the stream.
pub const WATCH_STREAM_ANSWERS_MAX: usize = 1024;

/// Maximum number of recent revisions that the hub keeps for watchers that have almost caught up.
pub const WATCH_RECENT_REVISIONS_MAX: usize = 256;

/// Maximum size in bytes of the events in these revisions.
pub const WATCH_RECENT_BYTES_MAX: usize = 256 << 10;

/// Maximum number of watchers served by one scan of the history.
pub const WATCH_CATCH_UP_WATCHERS_MAX: usize = 128;

/// Maximum number of events read by one scan of the history; the first revision may exceed it.
pub const WATCH_CATCH_UP_EVENTS_MAX: usize = 10_000;

/// Maximum number of events read by a scan on a thread that serves other streams, too.
pub const WATCH_SHORT_SCAN_EVENTS_MAX: usize = 1_000;

/// Maximum number of events in a revision that the hub processes while holding its lock: some
/// hundred microseconds of work.
pub const WATCH_INLINE_EVENTS_MAX: usize = 2_000;

/// See [`WatchLimits::copied_events_max`].
const WATCH_COPIED_EVENTS_MAX: usize = 256;

/// See [`WatchLimits::unpacked_events_max`].
const WATCH_UNPACKED_FACTOR: usize = 4;

/// Default encoded size in bytes above which a watch response is split for watchers that requested
/// fragments (`--max-request-bytes` + 512 KiB).
pub const WATCH_FRAGMENT_BYTES_DEFAULT: usize = 1_572_864 + (512 << 10);

/// Limits of a [`crate::watch::Hub`]. The defaults are the constants above. A hub works correctly
/// with any values, including 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchLimits {
    /// See [`WATCH_REPLAY_REVISIONS_MAX`].
    pub replay_revisions_max: usize,
    /// See [`WATCH_REPLAY_BYTES_MAX`].
    pub replay_bytes_max: usize,
    /// See [`WATCH_BUFFER_BYTES_MAX`].
    pub buffer_bytes_max: usize,
    /// See [`WATCH_BUFFER_RESPONSES_MAX`].
    pub buffer_responses_max: usize,
    /// See [`WATCH_STREAM_BYTES_MAX`].
    pub stream_bytes_max: usize,
    /// See [`WATCH_STREAM_ANSWERS_MAX`].
    pub stream_answers_max: usize,
    /// See [`WATCH_RECENT_REVISIONS_MAX`].
    pub recent_revisions_max: usize,
    /// See [`WATCH_RECENT_BYTES_MAX`].
    pub recent_bytes_max: usize,
    /// See [`WATCH_CATCH_UP_WATCHERS_MAX`].
    pub catch_up_watchers_max: usize,
    /// See [`WATCH_CATCH_UP_EVENTS_MAX`].
    pub catch_up_events_max: usize,
    /// See [`WATCH_INLINE_EVENTS_MAX`].
    pub inline_events_max: usize,
    /// See [`WATCH_FRAGMENT_BYTES_DEFAULT`].
    pub fragment_bytes: usize,
}

impl WatchLimits {
    /// Maximum number of events of one revision that are copied for a watcher: 256 by default. A watcher with more
    /// events shares them with the other watchers, as [`PackedEvents`](crate::watch::PackedEvents).
    pub fn copied_events_max(&self) -> usize {
        self.inline_events_max.min(WATCH_COPIED_EVENTS_MAX)
    }

    /// Maximum number of events in a revision that are held in memory together, and shared by its watchers:
    /// 8,000 by default. Watchers read larger revisions from the state.
    pub fn unpacked_events_max(&self) -> usize {
        self.inline_events_max.saturating_mul(WATCH_UNPACKED_FACTOR)
    }
}

impl Default for WatchLimits {
    fn default() -> Self {
        Self {
            replay_revisions_max: WATCH_REPLAY_REVISIONS_MAX,
            replay_bytes_max: WATCH_REPLAY_BYTES_MAX,
            buffer_bytes_max: WATCH_BUFFER_BYTES_MAX,
            buffer_responses_max: WATCH_BUFFER_RESPONSES_MAX,
            stream_bytes_max: WATCH_STREAM_BYTES_MAX,
            stream_answers_max: WATCH_STREAM_ANSWERS_MAX,
            recent_revisions_max: WATCH_RECENT_REVISIONS_MAX,
            recent_bytes_max: WATCH_RECENT_BYTES_MAX,
            catch_up_watchers_max: WATCH_CATCH_UP_WATCHERS_MAX,
            catch_up_events_max: WATCH_CATCH_UP_EVENTS_MAX,
            inline_events_max: WATCH_INLINE_EVENTS_MAX,
            fragment_bytes: WATCH_FRAGMENT_BYTES_DEFAULT,
        }
    }
}

/// Maximum number of keys that one step of physical compaction examines.
/// A write may have to wait for several steps.
pub const COMPACT_STEP_KEYS: usize = 32;

/// Size in bytes of one chunk of a checkpoint. Only a large record makes a chunk much longer.
pub const CHECKPOINT_CHUNK_BYTES: usize = 64 * 1024;
