//! Purges the log. openraft postpones a purge while a stream to a follower needs the entries, so a slow follower
//! would fill the leader's disk. Such a stream is ended when the log has grown too much meanwhile.

use std::sync::{Arc, Mutex, MutexGuard};

use openraft::async_runtime::watch::WatchReceiver as _;
use quorate_runtime::BoxFuture;

use super::consensus::Consensus;

/// The default of `--snapshot-catchup-entries`.
const TRIMMED_CATCHUP_ENTRIES_MAX: u64 = 5_000;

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
    /// members. A follower may hold that back while `patience_bytes` are applied. Call this regularly.
    pub fn purge_log(&self, patience_bytes: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(upto) = self.next_purge(patience_bytes) {
                let _ = self.raft.trigger().purge_log(upto).await;
            }
        })
    }

    fn next_purge(&self, patience_bytes: u64) -> Option<u64> {
        let [checkpoint, purged] = {
            let metrics = self.leaders.data_metrics.borrow_watched();
            [metrics.snapshot, metrics.purged].map(|log_id| log_id.map(|it| it.index))
        };
        let (leads, bytes) = (
            self.leading_term().is_some(),
            self.service.replica.log_growth().total_bytes(),
        );
        let state = &mut *self.purges.state();
        state.wanted = state
            .wanted
            .max(checkpoint.and_then(|it| it.checked_sub(self.catchup_entries)));
        match state
            .pending
            .filter(|(upto, _)| leads && Some(*upto) > purged)
        {
            Some((upto, since_bytes)) if bytes - since_bytes >= patience_bytes => {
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

    /// Lets the next purge remove the entries before the older checkpoint, even those that are usually kept for slow
    /// members. Does nothing if the operator has asked for more of these.
    pub fn trim_log(&self) {
        if self.catchup_entries <= TRIMMED_CATCHUP_ENTRIES_MAX
            && let Some(older) = self.checkpoints.oldest()
            && Some(older) != self.checkpoints.latest()
        {
            let mut state = self.purges.state();
            state.wanted = state.wanted.max(Some(older.position.index));
        }
    }
}
