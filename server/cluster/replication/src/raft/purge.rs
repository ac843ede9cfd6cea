//! Decides when the log is purged. openraft postpones a purge while a stream to a follower needs the entries, so a slow follower
//! would fill the leader's disk. Such a stream is ended when the log has grown too much meanwhile.

use std::sync::{Arc, Mutex, MutexGuard};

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

impl LogBudget {
    /// How far the entries that are kept for slow members reach back, with this `--snapshot-catchup-entries`.
    pub(super) fn kept_bytes(self, catchup_entries: u64) -> u64 {
        match catchup_entries > CATCHUP_ENTRIES_DEFAULT {
            true => self.raised_bytes,
            false => self.usual_bytes,
        }
    }
}

/// The log at one moment. Each index is that of a last entry.
#[derive(Clone, Copy)]
pub(super) struct LogFacts {
    /// What may be removed now.
    pub(super) wanted: Option<u64>,
    pub(super) checkpoint: Option<u64>,
    pub(super) purged: Option<u64>,
    pub(super) leads: bool,
    /// The size of all entries that were applied so far.
    pub(super) applied_bytes: u64,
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

    /// Returns the purge to ask Raft for. A follower may hold it back while `held_bytes_max` are applied.
    pub(super) fn next(&self, log: LogFacts, held_bytes_max: u64) -> Option<u64> {
        let state = &mut *self.state();
        state.wanted = state.wanted.max(log.wanted);
        let is_due = |upto: u64| Some(upto) > log.purged;
        match state.pending.filter(|(upto, _)| log.leads && is_due(*upto)) {
            Some((upto, since_bytes)) if log.applied_bytes - since_bytes >= held_bytes_max => {
                state.given_up = Some(upto);
            }
            Some(_) => {}
            None => {
                let upto = state.wanted.min(log.checkpoint).filter(|it| is_due(*it));
                (state.pending, state.given_up) = (upto.map(|it| (it, log.applied_bytes)), None);
            }
        }
        state.pending.map(|(upto, _)| upto)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELD_BYTES_MAX: u64 = 100;

    fn leader(wanted: u64, purged: u64, applied_bytes: u64) -> LogFacts {
        LogFacts {
            wanted: Some(wanted),
            checkpoint: Some(50),
            purged: Some(purged),
            leads: true,
            applied_bytes,
        }
    }

    #[test]
    fn a_follower_holds_a_purge_back_only_for_a_while() {
        let purges = Purges::default();
        let step = |log| (purges.next(log, HELD_BYTES_MAX), purges.is_given_up(10));
        assert_eq!(step(leader(10, 0, 0)), (Some(10), false));
        assert_eq!(step(leader(20, 0, 99)), (Some(10), false), "not more yet");
        assert_eq!(step(leader(30, 0, 100)), (Some(10), true));
        assert!(!purges.is_given_up(11), "later entries hold nothing back");
        assert_eq!(step(leader(20, 10, 100)), (Some(30), false));
        assert_eq!(step(leader(30, 30, 500)), (None, false));
    }

    #[test]
    fn a_follower_purges_at_once_but_not_beyond_its_checkpoint() {
        let purges = Purges::default();
        let follower = |wanted| LogFacts {
            leads: false,
            ..leader(wanted, 0, 0)
        };
        let upto = [10, 20, 70].map(|wanted| purges.next(follower(wanted), HELD_BYTES_MAX));
        assert_eq!(upto, [10, 20, 50].map(Some));
    }
}
