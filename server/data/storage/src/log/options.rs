//! Limits of the log. The simulator uses smaller ones.

/// Size of a segment. A batch that is longer gets a segment of its own, which is extended to fit
/// it.
pub const SEGMENT_BYTES: u64 = 16 << 20;

/// Memory for entries that replication and apply read. Older ones are read from the files.
const CACHE_BYTES_MAX: usize = 16 << 20;

/// Memory for accepted entries that are not on disk yet. Further appends wait.
const QUEUE_BYTES_MAX: usize = 64 << 20;

/// Maximum size of a single write, unless one append is longer.
const BATCH_BYTES_MAX: usize = 4 << 20;

/// Number of purged segments kept for recycling. Further ones are removed. With large values, one
/// purge frees about a dozen.
const SPARE_SEGMENTS_MAX: usize = 16;

/// Limits of the log.
#[derive(Clone, Debug)]
pub struct LogOptions {
    /// Size of a segment file, in bytes.
    pub segment_bytes: u64,
    /// Maximum memory for entries that are already on disk, in bytes.
    pub cache_bytes_max: usize,
    /// Maximum memory for entries that are not yet on disk, in bytes. Further appends wait.
    pub queue_bytes_max: usize,
    /// Maximum number of bytes in one write, unless a single append is longer.
    pub batch_bytes_max: usize,
    /// Maximum number of purged segments kept for recycling. A log that grows slowly keeps a quarter.
    pub spare_segments_max: usize,
    /// Random number that is included in the checksums of new segments. Because clients do not know
    /// it, they cannot store a value that looks like a part of the log. It may be different at each
    /// start.
    pub salt: u64,
}

impl LogOptions {
    /// The limits used in production.
    pub fn new(salt: u64) -> Self {
        Self {
            segment_bytes: SEGMENT_BYTES,
            cache_bytes_max: CACHE_BYTES_MAX,
            queue_bytes_max: QUEUE_BYTES_MAX,
            batch_bytes_max: BATCH_BYTES_MAX,
            spare_segments_max: SPARE_SEGMENTS_MAX,
            salt,
        }
    }
}
