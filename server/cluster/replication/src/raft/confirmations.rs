//! Counts which answers of followers confirm a linearizable read.
//!
//! Each read on the leader begins a new *round*, and each append request carries the number of the newest round from
//! the moment at which it is sent. A follower that accepts the request was in the leader's term after all reads of
//! that round and of earlier ones had begun. So an answer confirms no read that began after its request was sent,
//! however late the answer arrives.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use quorate_ids::{MemberId, Term};
use quorate_runtime::Changes;

/// The number of a round. Later rounds have higher numbers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Round(u64);

/// The newest request that each follower has accepted.
#[derive(Default)]
pub(super) struct Confirmations {
    newest_round: AtomicU64,
    accepted: Mutex<BTreeMap<MemberId, (Term, Round)>>,
    changes: Changes,
}

impl Confirmations {
    /// Begins a round that no earlier request can confirm.
    pub(super) fn begin(&self) -> Round {
        Round(self.newest_round.fetch_add(1, SeqCst) + 1)
    }

    /// The round of a request that is about to be sent.
    pub(super) fn current(&self) -> Round {
        Round(self.newest_round.load(SeqCst))
    }

    /// Records that a follower has accepted the term of a request.
    pub(super) fn note(&self, follower: MemberId, term: Term, round: Round) {
        let mut accepted = self.accepted();
        if accepted.get(&follower) < Some(&(term, round)) {
            accepted.insert(follower, (term, round));
            drop(accepted);
            self.changes.announce();
        }
    }

    /// Whether a follower has accepted a request of this term that was sent after the round began.
    pub(super) fn has_confirmed(&self, follower: MemberId, term: Term, round: Round) -> bool {
        let accepted = self.accepted().get(&follower).copied();
        accepted.is_some_and(|newest| newest.0 == term && newest.1 >= round)
    }

    /// Waits until `is_enough` holds. It is called now, and after each newer answer.
    pub(super) async fn until(&self, is_enough: impl Fn() -> bool) {
        self.changes.until(|| is_enough().then_some(())).await;
    }

    fn accepted(&self) -> MutexGuard<'_, BTreeMap<MemberId, (Term, Round)>> {
        self.accepted.lock().expect("no holder of this lock panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FOLLOWER: MemberId = MemberId(2);

    #[test]
    fn a_late_answer_confirms_only_the_reads_that_began_before_its_request() {
        let confirmations = Confirmations::default();
        let earlier = confirmations.begin();
        let request = confirmations.current();
        let later = confirmations.begin();
        confirmations.note(FOLLOWER, Term(5), request);
        assert!(confirmations.has_confirmed(FOLLOWER, Term(5), earlier));
        assert!(!confirmations.has_confirmed(FOLLOWER, Term(5), later));
        assert!(!confirmations.has_confirmed(MemberId(3), Term(5), earlier));
    }

    #[test]
    fn an_answer_counts_only_in_the_term_of_its_request() {
        let confirmations = Confirmations::default();
        let read = confirmations.begin();
        confirmations.note(FOLLOWER, Term(5), confirmations.current());
        assert!(!confirmations.has_confirmed(FOLLOWER, Term(4), read));
        assert!(!confirmations.has_confirmed(FOLLOWER, Term(6), read));
    }
}
