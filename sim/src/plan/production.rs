//! The limits and the upkeep that production has, at a scale that a short run reaches.

use super::{Plan, Span};

/// What a version of a key needs in addition to its value, at most, in bytes.
const VERSION_BYTES: u64 = 320;

/// Maximum number of versions that one request of the workload writes.
const VERSIONS_PER_WRITE: u64 = 4;

impl Plan {
    /// Checkpoints follow the size of the log, and old revisions are compacted automatically. Most of
    /// these plans also have a quota or a limit of the memory, which the history reaches between two
    /// compactions. The present keys alone stay far below it.
    pub(super) fn add_production(&mut self) {
        let stream = &mut self.stream("production");
        let (knobs, workload) = (&mut self.knobs, &mut self.workload);
        knobs.checkpoint_log_bytes = Some(stream.magnitude(4 << 10, 128 << 10));
        knobs.retention_ms = Some(stream.between(2_000, 5_000));
        let limit = Some(stream.between(48 << 10, 128 << 10));
        match stream.between(0, 2) {
            0 => knobs.quota_bytes = limit,
            // Values that wait for their file count, too, and production has room for several files.
            1 => (knobs.state_memory_bytes, knobs.value_threshold) = (limit, 512),
            _ => {}
        }
        (workload.keys, workload.value_bytes) = (workload.keys.min(20), Span(200, 400));
        (workload.large, workload.greedy_gap_ms) = (None, None);
        workload.weights.put = workload.weights.put.max(8);
        workload.timeout_ms = 8_000;
    }

    /// Maximum size of one write as it counts against a limit, in bytes.
    pub fn write_bytes_max(&self) -> u64 {
        let workload = &self.workload;
        let large = workload.large.map_or(0, |large| large.value_bytes.max());
        VERSIONS_PER_WRITE * (workload.value_bytes.max().max(large) + VERSION_BYTES)
    }

    /// By how many bytes the state may exceed a limit. A write is checked before it is proposed, so all
    /// writes that are under way can pass, including those that clients have given up.
    pub fn excess_bytes_max(&self) -> u64 {
        let workload = &self.workload;
        let writers = workload.clients + workload.lease_holders + workload.contenders + 1;
        writers * self.schedule.run_ms.div_ceil(workload.timeout_ms) * self.write_bytes_max()
    }
}
