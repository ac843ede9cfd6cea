//! Purges the log. openraft postpones a purge while a stream to a follower needs the entries, so a slow follower
//! would fill the leader's disk. Such a stream is ended when the log has grown too much meanwhile.

use std::sync::{Arc, Mutex, MutexGuard};

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_runtime::BoxFuture;

use super::consensus::Consensus;

/// The default of `--snapshot-catchup-entries`.
const CATCHUP_ENTRIES_DEFAULT: u64 = 5_000;

/// How much of the log is kept, in bytes.
#[derive(Clone, Copy, Debug, Default)]
pub struct LogBudget {
    /// The entries that are kept for slow members reach back this far at most. A follower may hold back a
    /// purge while this much is applied.
    pub usual_bytes: u64,
    /// They reach back this far if the operator has raised `--snapshot-catchup-entries`.
    pub raised_bytes: u64,
}

/// The purges of this member. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Purges(Arc<Mutex<State>>);

/// Each index is that of the last entry to remove.
#[derive(Default)]
struct State {
    wanted: Option<u64>,
    /// What openraft was asked for, and the bytes that had been applied by then. It is not asked for more
    /// meanwhile, or a follower that always lags a little would postpone all purges.
    pending: Option<(u64, u64)>,
    /// The pending purge, if it has waited for too long.
    given_up: Option<u64>,
}

impl Purges {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder of this lock panics")
    }

    /// Whether a purge of the entry with this index has waited for too long.
    pub(super) fn is_given_up(&self, index: u64) -> bool {
        Some(index) <= self.state().given_up
    }
}

impl Consensus {
    /// Removes the entries that the newest checkpoint contains, except for those that are kept for slow
    /// members within the `budget`. Call this regularly.
    pub fn purge_log(&self, budget: LogBudget) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(upto) = self.next_purge(budget) {
                let _ = self.raft.trigger().purge_log(upto).await;
            }
        })
    }

    fn next_purge(&self, budget: LogBudget) -> Option<u64> {
        let [checkpoint, purged] = {
            let metrics = self.leaders.data_metrics.borrow_watched();
            [metrics.snapshot, metrics.purged].map(|log_id| log_id.map(|it| it.index))
        };
        let (leads, bytes) = (
            self.leading_term().is_some(),
            self.service.replica.log_growth().total_bytes(),
        );
        let by_count = checkpoint.and_then(|it| it.checked_sub(self.catchup_entries));
        let wanted = by_count.max(self.last_beyond(budget));
        let state = &mut *self.purges.state();
        state.wanted = state.wanted.max(wanted);
        match state
            .pending
            .filter(|(upto, _)| leads && Some(*upto) > purged)
        {
            Some((upto, since_bytes)) if bytes - since_bytes >= budget.usual_bytes => {
                state.given_up = Some(upto)
            }
            Some(_) => {}
            None => {
                state.given_up = None;
                state.pending = state
                    .wanted
                    .min(checkpoint)
                    .filter(|it| Some(*it) > purged)
                    .map(|it| (it, bytes))
            }
        }
        state.pending.map(|(upto, _)| upto)
    }

    /// Returns the last entry that exceeds the budget. The entries after the older checkpoint never do, because
    /// a start needs them if the newer checkpoint is damaged.
    fn last_beyond(&self, budget: LogBudget) -> Option<u64> {
        let latest = self.checkpoints.latest();
        let older = self.checkpoints.oldest().filter(|it| Some(*it) != latest)?;
        let kept_bytes = match self.catchup_entries > CATCHUP_ENTRIES_DEFAULT {
            true => budget.raised_bytes,
            false => budget.usual_bytes,
        };
        let beyond = self.log_store.last_before(kept_bytes)?;
        Some(beyond.min(older.position.index))
    }
}
