//! Removes compacted history from memory.

use std::{sync::Arc, time::Duration};

use quorate_replication::replica::{CompactStep, Replica};
use quorate_runtime::{Signal, clock, task};

use crate::Setup;

/// How often this member checks for compacted history.
const COMPACT_TICK: Duration = Duration::from_millis(200);

/// Compacted history is removed in bursts of this length. The pauses between them let other tasks
/// use the state and the CPU.
const COMPACT_BURST: Duration = Duration::from_micros(500);
const COMPACT_REST: Duration = Duration::from_millis(1);

/// Additional keys to examine for each new put or deletion. Removing an old version counts as up to
/// two keys, so this must be more than two for compaction to catch up.
const KEYS_PER_CHANGE: usize = 4;

/// Maximum number of steps in a turn, during which compaction does not yield to other tasks.
const TURN_STEPS_MAX: usize = 256;

/// Interval between checks whether a compaction is complete.
const COMPACT_POLL: Duration = Duration::from_millis(10);

/// Removes compacted history in the background.
pub(crate) struct Compaction {
    replica: Arc<Replica>,
    /// Maximum number of keys that one step examines.
    step_keys: usize,
    stopping: Signal,
}

impl Compaction {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            step_keys: setup.options.compact_step_keys,
            stopping: setup.stopping.clone(),
        }
    }

    /// Runs physical compaction in steps, between which entries are appended and applied.
    pub(crate) async fn run(self: Arc<Self>) {
        loop {
            clock::sleep(COMPACT_TICK).await;
            self.hash().await;
            let (mut begun, mut steps) = (clock::now(), 1);
            loop {
                let mut turn = (0..steps).map(|_| self.replica.compact_step(self.step_keys));
                let end = turn.find(|step| *step != CompactStep::More);
                if end == Some(CompactStep::Done) {
                    break;
                }
                let before = self.stored_changes();
                if end.is_none() && begun.elapsed() < COMPACT_BURST {
                    tokio::task::yield_now().await;
                } else {
                    clock::sleep(COMPACT_REST).await;
                    begun = clock::now();
                }
                let written = self.stored_changes().saturating_sub(before);
                steps = turn_steps(written, self.step_keys);
            }
        }
    }

    fn stored_changes(&self) -> usize {
        self.replica.with_state(|state| state.stored_changes())
    }

    /// Computes the hashes of the last compactions before old versions are removed. The hashes need
    /// these versions. Removing them earlier would free no memory, but copy shared data.
    async fn hash(&self) {
        if !(self.replica).with_state(|state| state.has_unhashed_compactions()) {
            return;
        }
        let view = self.replica.view().await;
        let hash = || async move {
            task::lower_priority();
            view.hash_compactions();
        };
        match task::spawn_thread("compaction-hash", hash) {
            Ok(hashing) => drop(hashing.join().await),
            Err(error) => tracing::warn!(
                code = "thread-not-started",
                %error,
                "compactions are hashed only on request"
            ),
        }
    }

    /// Waits until the history that was compacted before this call is removed.
    pub(crate) async fn finished(&self) {
        while self.replica.with_state(|state| state.is_compacting()) && !self.stopping.is_raised() {
            clock::sleep(COMPACT_POLL).await;
        }
    }
}

/// Returns the number of steps after `written` changes. With a fixed number, fast writers would add
/// history faster than it is removed.
fn turn_steps(written: usize, step_keys: usize) -> usize {
    (1 + written * KEYS_PER_CHANGE / step_keys.max(1)).min(TURN_STEPS_MAX)
}

#[cfg(test)]
mod tests {
    use quorate_core::limits::COMPACT_STEP_KEYS;

    use super::*;

    #[test]
    fn turns_grow_with_the_writes_up_to_a_limit() {
        let steps = |written| turn_steps(written, COMPACT_STEP_KEYS);
        assert_eq!([steps(0), steps(1)], [1, 1]);
        for written in [20, 100, 2_000] {
            assert!(steps(written) * COMPACT_STEP_KEYS > 2 * written);
        }
        assert_eq!(steps(1_000_000), TURN_STEPS_MAX);
    }
}
