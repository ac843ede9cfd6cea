//! Lets the node decide when checkpoints are written and removed, and when the log is purged.

use std::sync::Arc;

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_ids::Index;
use quorate_runtime::BoxFuture;
use quorate_storage::{Checkpoint, Checkpoints};

use super::{
    applier::Raft,
    convert,
    network::Network,
    purge::{LogBudget, LogFacts},
    snapshot::receive::Receiver,
    status::RaftStatus,
};

/// The checkpoints of a running Raft.
#[derive(Clone)]
pub struct Checkpointing {
    pub(super) raft: Raft,
    pub(super) status: RaftStatus,
    pub(super) network: Arc<Network>,
    pub(super) snapshots: Receiver,
    /// See [`ConsensusOptions::catchup_entries`](super::ConsensusOptions::catchup_entries).
    pub(super) catchup_entries: u64,
}

impl Checkpointing {
    fn files(&self) -> &Checkpoints {
        &self.network.log_store.checkpoints
    }

    /// Starts writing a checkpoint in the background.
    pub fn start(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _ = self.raft.trigger().snapshot().await;
        })
    }

    /// Whether one of the kept checkpoints is being sent to another member, or was until recently. Nothing is held
    /// back for an older one, or on a full disk.
    pub fn is_sending(&self) -> bool {
        self.network.transfers.going_on() >= Some(self.oldest_index())
            && !self.files().space().is_out()
    }

    /// Returns the oldest checkpoint that is kept.
    pub fn oldest(&self) -> Option<Checkpoint> {
        self.files().oldest()
    }

    /// Returns the log index of that checkpoint; [`Index::MAX`] if there is none.
    pub fn oldest_index(&self) -> Index {
        self.oldest()
            .map_or(Index::MAX, |it| it.position.entry_index())
    }

    /// Removes the older checkpoint if the newer one has all applied entries, so that there cannot be
    /// a further one.
    pub fn retire_older(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let applied = self.status.data.borrow_watched().last_applied;
            let latest = self.files().latest().map(|it| it.position);
            if latest == applied.as_ref().map(convert::log_position) {
                self.files().retire_older().await;
            }
        })
    }

    /// Whether a checkpoint that another member needs was found damaged, or in an older format, since the
    /// last call.
    pub fn take_damaged(&self) -> bool {
        self.network.transfers.take_damaged()
    }

    /// Removes the partial file of an interrupted snapshot transfer once later entries are
    /// committed.
    pub fn remove_partial_snapshot(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let committed = self.status.committed_index();
            self.snapshots.forget_up_to(committed.get()).await;
        })
    }

    /// Removes the entries that the newest checkpoint contains, except for those that are kept for slow
    /// members within the `budget`. Call this regularly.
    pub fn purge_log(&self, budget: LogBudget) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let [checkpoint, purged] = {
                let metrics = self.status.data.borrow_watched();
                [metrics.snapshot, metrics.purged].map(|log_id| log_id.map(|it| it.index))
            };
            let by_count = checkpoint.and_then(|it| it.checked_sub(self.catchup_entries));
            let log = LogFacts {
                wanted: by_count.max(self.last_beyond(budget)),
                checkpoint,
                purged,
                leads: self.status.leading_term().is_some(),
                applied_bytes: self.network.replica.log_growth().total_bytes(),
            };
            if let Some(upto) = self.network.purges.next(log, budget.usual_bytes) {
                let _ = self.raft.trigger().purge_log(upto).await;
            }
        })
    }

    /// Returns the last entry that exceeds the budget. The entries after the older checkpoint never do, because
    /// a start needs them if the newer checkpoint is damaged.
    fn last_beyond(&self, budget: LogBudget) -> Option<u64> {
        let older = self
            .oldest()
            .filter(|it| Some(*it) != self.files().latest())?;
        let kept_bytes = budget.kept_bytes(self.catchup_entries);
        let beyond = self.network.log_store.last_before(kept_bytes)?;
        Some(beyond.min(older.position.index))
    }
}
