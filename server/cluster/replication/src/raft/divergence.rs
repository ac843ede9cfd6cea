//! Stops a member whose committed entries are not those of its leader.
//!
//! Raft rules this out while a majority keeps its data. But if enough directories are set back, their
//! members elect a leader that lacks committed entries. A member that still has them must not follow it: it
//! would truncate entries that it has applied, and its files may have the only copy of these writes.

use std::sync::{Arc, OnceLock};

use quorate_ids::{MemberId, Term};
use quorate_probe::probe;
use quorate_runtime::Signal;
use quorate_storage::LogPosition;
use tonic::Status;

use super::{
    convert,
    log_store::LogStore,
    types::{LogId, Vote},
};
use crate::replica::HashMark;

/// How a member has noticed that it has diverged from its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Divergence {
    /// The log or the snapshot of the leader contradicts a committed entry.
    #[error(
        "it has committed entry {} of term {}, but the leader, {leader_id:x}, has entry {} of term {}, so \
         the other members have lost acknowledged writes",
        committed.entry_index(),
        committed.term,
        offered.entry_index(),
        offered.term
    )]
    Entry {
        /// The last entry that this member knows to be committed.
        committed: LogPosition,
        /// The leader.
        leader_id: MemberId,
        /// An entry of the leader that cannot be in the same log.
        offered: LogPosition,
    },
    /// A majority has committed entries that contradict those of this member, whose data is damaged.
    #[error(
        "it has committed entry {} of term {}, but a majority has committed other entries, so the other \
         members have lost acknowledged writes",
        committed.entry_index(),
        committed.term
    )]
    Majority {
        /// The last entry that this member knows to be committed.
        committed: LogPosition,
    },
    /// Two members were elected in one term, so entries of this term may differ although their IDs are equal.
    #[error(
        "it has followed {followed_id:x} as the leader of term {term}, but now {leader_id:x} leads in \
         this term, so the other members have lost their votes, and possibly acknowledged writes"
    )]
    Leader {
        /// The term.
        term: Term,
        /// The leader that this member knows.
        followed_id: MemberId,
        /// The other one.
        leader_id: MemberId,
    },
    /// The leader has led in its term before, and has lost entries that it had sent then.
    #[error(
        "it has entry {} of term {}, but the leader of this term, {leader_id:x}, has entry {} of term {}, so \
         the other members have lost their votes, and possibly acknowledged writes",
        own.entry_index(),
        own.term,
        offered.entry_index(),
        offered.term
    )]
    Term {
        /// The last entry of this member.
        own: LogPosition,
        /// The leader.
        leader_id: MemberId,
        /// An entry of the leader that cannot be in the same log.
        offered: LogPosition,
    },
    /// A majority has applied other entries, or with other outcomes.
    #[error(
        "after entry {}, its running hash is {:08x}, but that of a majority is {majority:08x}, because of \
         faulty memory, a directory that was rolled back, or a bug",
        own.index,
        own.hash
    )]
    Hash {
        /// The running hash of this member.
        own: HashMark,
        /// That of the majority at the same index.
        majority: u32,
    },
}

/// The first divergence that this member has noticed. Clones share it.
#[derive(Clone, Default)]
pub struct Verdict {
    divergence: Arc<OnceLock<Divergence>>,
    reached: Signal,
}

impl Verdict {
    /// Ends the part of this member in its cluster.
    pub fn reach(&self, divergence: Divergence) {
        self.divergence.get_or_init(|| divergence);
        self.reached.raise();
    }

    /// Whether this member knows that it has diverged.
    pub fn is_reached(&self) -> bool {
        self.divergence.get().is_some()
    }

    /// Waits until it does.
    pub async fn reached(&self) -> Divergence {
        self.reached.raised().await;
        let divergence = self.divergence.get();
        *divergence.expect("it is set before the signal is raised")
    }

    /// Fails if this member has diverged. It then takes no part in Raft until its process ends.
    pub(super) fn check(&self) -> Result<(), Status> {
        match self.divergence.get() {
            Some(_) => Err(Status::unavailable("this member has diverged")),
            None => Ok(()),
        }
    }

    /// Like [`Self::check`], after comparing the committed entries with `ids` from the log of a leader.
    pub(super) fn check_leader(
        &self,
        log: &LogStore,
        leader: &Vote,
        ids: impl IntoIterator<Item = LogId> + Clone,
    ) -> Result<(), Status> {
        let (term, leader_id) = (leader.leader_id.term, leader.leader_id.voted_for);
        let own = log.saved_vote();
        if let Some(followed) = own.filter(|it| it.committed).map(|it| it.leader_id)
            && followed.term == term
            && followed.voted_for != leader_id
        {
            self.reach(Divergence::Leader {
                term: Term(term),
                followed_id: followed.voted_for,
                leader_id,
            });
        }
        // A leader that was replaced may rightly lack later entries. Raft refuses it.
        let is_current = own.is_none_or(|it| it.leader_id.term <= term);
        let offered = || ids.clone().into_iter().map(|id| convert::log_position(&id));
        let committed = log.committed().into_iter().flatten();
        for committed in committed.filter(|it| is_current && it.term <= term) {
            if let Some(offered) = offered().find(|offered| contradicts(*offered, committed)) {
                probe!(CommittedContradicted);
                self.reach(Divergence::Entry {
                    committed,
                    leader_id,
                    offered,
                });
            }
        }
        // A leader never removes its own entries.
        if let Some(own) = (log.progress().last).filter(|it| is_current && it.term == term)
            && let Some(offered) = offered().find(|offered| contradicts(*offered, own))
        {
            self.reach(Divergence::Term {
                own,
                leader_id,
                offered,
            });
        }
        self.check()
    }
}

/// Whether no log can have both entries. In a log, terms never decrease.
pub(super) fn contradicts(one: LogPosition, other: LogPosition) -> bool {
    one.index <= other.index && one.term > other.term
        || one.index >= other.index && one.term < other.term
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn terms_never_decrease_in_a_log() {
        let at = |term, index| LogPosition { term, index };
        for fits in [at(1, 6), at(2, 6), at(2, 7), at(2, 8), at(3, 8)] {
            assert!(!contradicts(fits, at(2, 7)), "{fits:?}");
        }
        for other in [at(3, 6), at(3, 7), at(1, 7), at(1, 8)] {
            assert!(contradicts(other, at(2, 7)), "{other:?}");
        }
    }
}
