//! Keeps track of operations that fail for lack of disk space.
//!
//! Lack of space is the only disk error that storage recovers from. The log fills its segments with
//! zeros in advance and keeps some in reserve. So usually no batch fails for lack of space, but
//! only the creation of a segment or a checkpoint. Nothing that was acknowledged depends on these,
//! and they are retried until they succeed. On file systems where overwriting needs space, batches
//! can fail as well: see [`super::ballast`].

use std::{
    fmt,
    sync::{
        Arc,
        atomic::{AtomicU8, Ordering},
    },
    time::Duration,
};

use quorate_probe::probe;
use quorate_runtime::Changes;

/// Delay before an operation that failed for lack of space is retried.
pub const SPACE_RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Operations that can fail for lack of space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Creating a segment in advance.
    Segment = 1,
    /// Writing a batch that is longer than a segment, or any batch if overwriting needs space.
    Batch = 2,
    /// Writing a checkpoint of this member's own state.
    Checkpoint = 4,
    /// Creating the file that is removed when a batch cannot be written.
    Ballast = 8,
    /// Writing new values to a file.
    Values = 16,
    /// Keeping enough space free to clean the value files.
    Reserve = 32,
}

/// The set of operations that failed for lack of space and are being retried. Clones share the
/// state.
#[derive(Clone, Debug, Default)]
pub struct Space {
    lacking: Arc<AtomicU8>,
    noted: Arc<Changes>,
}

impl Space {
    /// Whether any operation lacks space.
    pub fn is_out(&self) -> bool {
        self.lacking.load(Ordering::Relaxed) != 0
    }

    /// Whether this operation lacks space.
    pub fn is_lacking(&self, need: Need) -> bool {
        self.lacking.load(Ordering::Relaxed) & need as u8 != 0
    }

    /// Records that an operation failed for lack of space. Logs `error` if this is new.
    pub fn lacks(&self, need: Need, error: &dyn fmt::Display) {
        if self.note(need) {
            probe!(DiskFull);
            tracing::error!(
                code = "out-of-space",
                "{error}; out of space: this member refuses writes until space is freed; the other \
                 members go on if they have room"
            );
        }
    }

    /// Records the same without logging it. Returns whether this is new.
    pub fn note(&self, need: Need) -> bool {
        let before = self.lacking.fetch_or(need as u8, Ordering::Relaxed);
        self.noted.announce();
        before & need as u8 == 0
    }

    /// Waits until this operation lacks space.
    pub(super) async fn until_lacking(&self, need: Need) {
        let is_lacking = || self.is_lacking(need).then_some(());
        self.noted.until(is_lacking).await;
    }

    /// Records that an operation has succeeded.
    pub fn has(&self, need: Need) {
        let before = self.lacking.fetch_and(!(need as u8), Ordering::Relaxed);
        if before & need as u8 != 0 {
            let what = match need {
                Need::Segment => "log segments",
                Need::Batch => "log batches",
                Need::Checkpoint => "checkpoints",
                Need::Ballast => "the ballast file",
                Need::Values => "value files",
                Need::Reserve => "cleaning",
            };
            tracing::info!("disk space is available again for {what}");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tracks_each_operation_separately() {
        let space = Space::default();
        assert!(!space.is_out());
        space.lacks(Need::Segment, &"full");
        space.lacks(Need::Checkpoint, &"full");
        space.lacks(Need::Checkpoint, &"still full");
        space.has(Need::Segment);
        assert!(space.clone().is_out());
        space.has(Need::Batch);
        space.has(Need::Checkpoint);
        assert!(!space.is_out());
    }
}
