//! Removes compacted history from memory.

use std::{sync::Arc, time::Duration};

use quorate_replication::replica::Replica;
use quorate_runtime::{Signal, clock, task};

use super::Setup;

/// How often this member checks for compacted history.
const COMPACT_TICK: Duration = Duration::from_millis(200);

/// Compacted history is removed in bursts of this length. The pauses between them let other tasks
/// use the state and the CPU.
const COMPACT_BURST: Duration = Duration::from_micros(500);
const COMPACT_REST: Duration = Duration::from_millis(1);

/// Interval between checks whether a compaction is complete.
const COMPACT_POLL: Duration = Duration::from_millis(10);

/// Removes compacted history in the background.
pub(super) struct Compaction {
    replica: Arc<Replica>,
    /// Maximum number of keys that one step examines.
    step_keys: usize,
    stopping: Signal,
}

impl Compaction {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            step_keys: setup.options.compact_step_keys,
            stopping: setup.stopping.clone(),
        }
    }

    /// Runs physical compaction in steps, between which entries are appended and applied.
    pub(super) async fn run(self: Arc<Self>) {
        loop {
            clock::sleep(COMPACT_TICK).await;
            self.hash().await;
            let mut begun = clock::now();
            while self.replica.compact_step(self.step_keys) {
                if begun.elapsed() < COMPACT_BURST {
                    tokio::task::yield_now().await;
                } else {
                    clock::sleep(COMPACT_REST).await;
                    begun = clock::now();
                }
            }
        }
    }

    /// Computes the hashes of the last compactions before old versions are removed. The hashes need
    /// these versions. Removing them earlier would free no memory, but copy shared data.
    async fn hash(&self) {
        if !(self.replica).with_state(|state| state.has_unhashed_compactions()) {
            return;
        }
        let view = self.replica.view();
        let hash = || async move {
            task::lower_priority();
            view.hash_compactions();
        };
        match task::spawn_thread("compaction-hash", hash) {
            Ok(hashing) => drop(hashing.join().await),
            Err(error) => tracing::warn!(%error, "compactions are hashed only on request"),
        }
    }

    /// Waits until the history that was compacted before this call is removed.
    pub(super) async fn finished(&self) {
        while self.replica.with_state(|state| state.is_compacting()) && !self.stopping.is_raised() {
            clock::sleep(COMPACT_POLL).await;
        }
    }
}
