//! Limits of the server, which a plan lowers so that a short run reaches them.

use quorate_core::limits;
use serde::{Deserialize, Serialize};

use super::Stream;

/// Limits of the members, the same for all. Missing fields have the server's default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Limits {
    /// Number of log entries since the last checkpoint that triggers the next one.
    pub snapshot_entries: u64,
    /// Number of log entries before a checkpoint that are kept for lagging members.
    pub snapshot_keep_entries: u64,
    /// Size of a log segment, in bytes.
    pub segment_bytes: u64,
    /// Maximum size of synced entries that are kept in memory, in bytes.
    pub log_cache_bytes: u64,
    /// Maximum size of entries that wait for the disk, in bytes.
    pub log_queue_bytes: u64,
    /// Maximum size of entries that are synced at once, in bytes.
    pub log_batch_bytes: u64,
    /// Maximum number of purged segments that are kept for reuse.
    pub log_spare_segments: u64,
    /// Maximum number of entries in one message to a follower.
    pub append_entries: u64,
    /// Size of a checkpoint's chunks, in bytes.
    pub checkpoint_chunk_bytes: u64,
    /// Maximum number of keys that one step of a physical compaction checks.
    pub compact_step_keys: u64,
    /// Maximum size of responses queued for a watcher before it has to catch up, in bytes.
    pub watch_buffer_bytes: u64,
    /// Maximum number of responses queued for a watcher before it has to catch up.
    pub watch_buffer_responses: u64,
    /// Maximum number of revisions in one replayed watch response.
    pub watch_replay_revisions: u64,
    /// Maximum size of the events in one replayed watch response, in bytes.
    pub watch_replay_bytes: u64,
    /// Maximum size of the events queued on one stream for all of its watchers, in bytes.
    pub watch_stream_bytes: u64,
    /// Maximum number of answers queued on one stream before it stops reading requests.
    pub watch_stream_answers: u64,
    /// Maximum number of revisions that are kept for watchers that have almost caught up.
    pub watch_recent_revisions: u64,
    /// Maximum size of the events of these revisions, in bytes.
    pub watch_recent_bytes: u64,
    /// Maximum number of watchers that one catch-up serves.
    pub watch_catch_up_watchers: u64,
    /// Maximum number of events that one catch-up reads.
    pub watch_catch_up_events: u64,
    /// Size from which responses are split for watchers that allow it, in bytes.
    pub watch_fragment_bytes: u64,
    /// Maximum number of leases in one batch of renewals.
    pub lease_batch: u64,
    /// Maximum number of keys that a command may touch to be applied in place.
    pub inline_command_keys: u64,
    /// Maximum number of events of one revision for which responses are made in place.
    pub watch_prompt_events: u64,
    /// Length above which values are stored in files, in bytes.
    pub value_threshold: u64,
    /// Size of a full value file, in bytes.
    pub value_file_bytes: u64,
    /// Pause after all value files were verified, in milliseconds.
    pub scrub_interval_ms: u64,
    /// Has no effect. The plans that users have saved with release 0.4.0 contain this key.
    #[serde(skip_serializing)]
    pub value_files_from_index: u64,
    /// Memory for the state and for responses, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub memory_bytes: Option<u64>,
    /// Quota for the size of the data, in bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub quota_bytes: Option<u64>,
    /// Limit of the state's memory, in bytes. `memory_bytes` limits only responses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_memory_bytes: Option<u64>,
    /// Memory for the state together with that of a snapshot, in bytes. Beyond it, the old keys are released first.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub state_peak_bytes: Option<u64>,
    /// Interval between the progress notifications of idle watchers, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub watch_progress_ms: Option<u64>,
    /// Growth of the log that triggers a checkpoint, in bytes. With it, `snapshot_entries` has no effect.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoint_log_bytes: Option<u64>,
    /// Age at which revisions are compacted automatically, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub retention_ms: Option<u64>,
    /// Maximum size of the lines that wait for the audit log, in bytes. Without it, there is no such log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub audit_queue_bytes: Option<u64>,
}

/// The server's defaults. Only the checkpoints differ: the server writes them by the size of the
/// log, but here they come after more entries than a run has.
impl Default for Limits {
    fn default() -> Self {
        Self {
            snapshot_entries: 10_000,
            snapshot_keep_entries: 5_000,
            segment_bytes: 16 << 20,
            log_cache_bytes: 64 << 20,
            log_queue_bytes: 64 << 20,
            log_batch_bytes: 4 << 20,
            log_spare_segments: 4,
            append_entries: 1_024,
            checkpoint_chunk_bytes: limits::CHECKPOINT_CHUNK_BYTES as u64,
            compact_step_keys: limits::COMPACT_STEP_KEYS as u64,
            watch_buffer_bytes: limits::WATCH_BUFFER_BYTES_MAX as u64,
            watch_buffer_responses: limits::WATCH_BUFFER_RESPONSES_MAX as u64,
            watch_replay_revisions: limits::WATCH_REPLAY_REVISIONS_MAX as u64,
            watch_replay_bytes: limits::WATCH_REPLAY_BYTES_MAX as u64,
            watch_stream_bytes: limits::WATCH_STREAM_BYTES_MAX as u64,
            watch_stream_answers: limits::WATCH_STREAM_ANSWERS_MAX as u64,
            watch_recent_revisions: limits::WATCH_RECENT_REVISIONS_MAX as u64,
            watch_recent_bytes: limits::WATCH_RECENT_BYTES_MAX as u64,
            watch_catch_up_watchers: limits::WATCH_CATCH_UP_WATCHERS_MAX as u64,
            watch_catch_up_events: limits::WATCH_CATCH_UP_EVENTS_MAX as u64,
            watch_fragment_bytes: limits::WATCH_FRAGMENT_BYTES_DEFAULT as u64,
            lease_batch: limits::LEASE_BATCH_MAX as u64,
            inline_command_keys: limits::INLINE_COMMAND_KEYS_MAX as u64,
            watch_prompt_events: limits::WATCH_INLINE_EVENTS_MAX as u64,
            value_threshold: 512,
            value_file_bytes: 32 << 20,
            scrub_interval_ms: 24 * 60 * 60 * 1_000,
            value_files_from_index: 0,
            memory_bytes: None,
            quota_bytes: None,
            state_memory_bytes: None,
            state_peak_bytes: None,
            watch_progress_ms: None,
            checkpoint_log_bytes: None,
            retention_ms: None,
            audit_queue_bytes: None,
        }
    }
}

impl Limits {
    /// Generates each limit between a very small value and one that a run of a thousand entries
    /// still reaches.
    pub(super) fn generate(stream: &mut Stream) -> Self {
        let snapshot_entries = stream.magnitude(10, 500);
        Self {
            snapshot_entries,
            snapshot_keep_entries: stream.between(0, snapshot_entries),
            segment_bytes: stream.magnitude(4 << 10, 1 << 20),
            log_cache_bytes: stream.magnitude(1, 1 << 20) - 1,
            log_queue_bytes: stream.magnitude(1, 1 << 20),
            log_batch_bytes: stream.magnitude(1, 1 << 20),
            log_spare_segments: stream.between(0, 4),
            append_entries: stream.magnitude(1, 1_024),
            compact_step_keys: stream.magnitude(1, 500),
            watch_buffer_bytes: stream.magnitude(64, 1 << 20),
            watch_buffer_responses: stream.magnitude(1, 128),
            watch_replay_revisions: stream.magnitude(1, 1000),
            lease_batch: stream.magnitude(1, 500),
            watch_replay_bytes: stream.magnitude(64, 2 << 20),
            watch_stream_bytes: stream.magnitude(64, 16 << 20),
            watch_stream_answers: stream.magnitude(1, 1024),
            watch_recent_revisions: stream.magnitude(1, 256),
            watch_recent_bytes: stream.magnitude(64, 256 << 10),
            watch_catch_up_watchers: stream.magnitude(1, 128),
            watch_catch_up_events: stream.magnitude(1, 10_000),
            watch_fragment_bytes: stream.magnitude(64, 2 << 20),
            checkpoint_chunk_bytes: stream.magnitude(64, 64 << 10),
            inline_command_keys: stream.magnitude(1, 100) - 1,
            watch_prompt_events: stream.magnitude(1, 100) - 1,
            memory_bytes: Some(stream.magnitude(1 << 20, 64 << 20)),
            quota_bytes: None,
            state_memory_bytes: None,
            checkpoint_log_bytes: None,
            retention_ms: None,
            value_threshold: stream.pick(&[0, 0, 16, 64, 512]),
            value_file_bytes: stream.magnitude(1 << 10, 1 << 20),
            scrub_interval_ms: stream.magnitude(500, 60_000),
            value_files_from_index: 0,
            audit_queue_bytes: stream.pick(&[None, Some(500), Some(1 << 20), Some(1 << 20)]),
            state_peak_bytes: stream.pick(&[None, Some(0)]),
            watch_progress_ms: Some(stream.magnitude(100, 5_000)),
        }
    }
}
