//! Decides when value files are written, cleaned and verified.

use std::{sync::Arc, time::Duration};

use quorate_probe::probe;
use quorate_replication::{raft::Consensus, replica::Replica};
use quorate_runtime::{
    Signal,
    clock::{self, Instant},
    task,
};
use quorate_storage::{Need, StorageError, Values};

use crate::Setup;

/// How often the conditions are checked while there is nothing to do.
const TICK: Duration = Duration::from_millis(200);

/// Pause after a file could not be written.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// After this time, values are written if they fill this part of a file (1/4), to free their memory.
const WRITE_INTERVAL: Duration = Duration::from_secs(5);
const EARLY_WRITE_DIVISOR: u64 = 4;

/// How often the directory is checked for files that were removed.
const LIST_INTERVAL: Duration = Duration::from_secs(5);

/// A sweep is followed by a pause of this many times its duration.
const SWEEP_REST_FACTOR: u32 = 10;

/// Maintains the value files.
pub(crate) struct ValueFiles {
    replica: Arc<Replica>,
    consensus: Consensus,
    stopping: Signal,
    written_at: Instant,
    next_sweep: Instant,
    listed_at: Instant,
    /// Number of repairs that were logged.
    repaired: u64,
}

impl ValueFiles {
    /// Starts the tasks, which run until the server stops.
    pub(crate) fn start(setup: &Setup) {
        let files = Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            stopping: setup.stopping.clone(),
            written_at: clock::now(),
            next_sweep: clock::now(),
            listed_at: clock::now(),
            repaired: 0,
        };
        task::spawn(files.run());
        let (values, stopping) = (setup.replica.values.clone(), setup.stopping.clone());
        let scrub = || async move { stopping.unless_raised(scrub(values)).await };
        if let Err(error) = task::spawn_thread("scrub", scrub) {
            tracing::warn!(
                code = "thread-not-started",
                %error,
                "values are verified only when they are read"
            );
        }
    }

    async fn run(mut self) {
        while !self.stopping.is_raised() {
            match self.step().await {
                Ok(true) => {}
                Ok(false) => {
                    let _ = clock::timeout(TICK, self.replica.values.until_full_file()).await;
                }
                Err(error) => {
                    // A lack of space was logged already.
                    if !error.is_out_of_space() {
                        tracing::error!(
                            code = "value-write-failed",
                            %error,
                            "cannot write a value file; trying again"
                        );
                    }
                    clock::sleep(RETRY_INTERVAL).await;
                }
            }
        }
    }

    /// Writes at most one file of new values and one of old ones. Returns whether it has written any.
    async fn step(&mut self) -> Result<bool, StorageError> {
        let values = self.replica.values.clone();
        // The last checkpoint may include the values.
        let last_bytes = self.replica.log_growth().checkpoint_bytes();
        let next_bytes = last_bytes.min(self.replica.memory_bytes());
        values.check_reserve(next_bytes).await?;
        self.sweep(&values).await?;
        // Each can fail for lack of space, and cleaning may free it.
        let (cleaned, written) = (values.clean().await, self.write(&values).await);
        let is_stuck = cleaned.as_ref().is_err_and(StorageError::is_out_of_space)
            || values.space().is_lacking(Need::Checkpoint);
        if is_stuck {
            values.spend_ballast(next_bytes).await?;
        }
        self.report_repairs(&values);
        if self.listed_at.elapsed() >= LIST_INTERVAL && values.usage().files > 0 {
            self.listed_at = clock::now();
            values.replace_removed().await?;
        }
        Ok(written? | cleaned?)
    }

    fn report_repairs(&mut self, values: &Values) {
        let repaired = values.metrics().repaired.get();
        if repaired > self.repaired {
            let (count, usage) = (repaired - self.repaired, values.usage());
            let left = usage.damaged + usage.unsaved_repairs;
            tracing::info!(count, left, "damaged values repaired");
            self.repaired = repaired;
        }
    }

    async fn write(&mut self, values: &Values) -> Result<bool, StorageError> {
        let (bytes, file_bytes) = (values.unwritten_bytes(), values.options().file_bytes);
        let is_due = values.has_full_file()
            || bytes > file_bytes / EARLY_WRITE_DIVISOR
                && self.written_at.elapsed() >= WRITE_INTERVAL
            || values.usage().unsaved_repairs > 0
            || values.lacks_space();
        if !is_due {
            return Ok(false);
        }
        values.write_next().await?;
        self.written_at = clock::now();
        Ok(true)
    }

    async fn sweep(&mut self, values: &Values) -> Result<(), StorageError> {
        let oldest_checkpoint = match self.must_free_early(values) {
            true => u64::MAX,
            false => self.consensus.checkpoints.oldest_index().get(),
        };
        let state_bytes = self.replica.with_state(|state| state.stored_value_bytes());
        let began = clock::now();
        if began >= self.next_sweep
            && values.needs_sweep(state_bytes, oldest_checkpoint)
            && let Some(view) = self.replica.try_view()
        {
            probe!(ValuesFreedEarly if oldest_checkpoint > self.consensus.checkpoints.oldest_index().get());
            values.sweep(view, oldest_checkpoint).await?;
            self.next_sweep = clock::now() + began.elapsed() * SWEEP_REST_FACTOR;
        }
        Ok(())
    }

    /// Whether values that were released are freed although the checkpoints refer to them. Freeing space must
    /// need no space. A restart then misses them only until it has applied their compaction again, provided
    /// that no entry in between reads them.
    fn must_free_early(&self, values: &Values) -> bool {
        values.space().is_lacking(Need::Checkpoint) && !self.replica.log_growth().needs_values()
    }
}

async fn scrub(values: Values) {
    loop {
        values.scrub().await;
        clock::sleep(values.options().scrub_interval).await;
    }
}
