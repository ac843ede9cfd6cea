//! Which members have shown that they were in the leader's term after a read began.
//!
//! Only the answer to a request that was sent after this moment shows it. openraft does not know
//! which request an answer belongs to: it takes the newest one that ends with the same entry, so
//! an old answer could confirm a later read. Our streams know it, because answers come in order.
//!
//! Each read begins a new [`Round`], and each request remembers the round in which it was sent.
//! No clock is involved.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::SeqCst},
    },
};

use quorate_ids::{MemberId, Term};
use quorate_runtime::Changes;

/// The time from the beginning of one read to that of the next.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Round(u64);

/// The newest request that each member has accepted. Clones share everything.
#[derive(Clone, Default)]
pub(super) struct Witnesses(Arc<Inner>);

#[derive(Default)]
struct Inner {
    round: AtomicU64,
    /// Term and round of this request, by member.
    accepted: Mutex<BTreeMap<MemberId, (Term, Round)>>,
    changes: Changes,
}

impl Witnesses {
    /// The round of a request that is about to be sent.
    pub(super) fn round(&self) -> Round {
        Round(self.0.round.load(SeqCst))
    }

    /// Begins a round. All requests so far belong to earlier ones.
    pub(super) fn begin_round(&self) -> Round {
        Round(self.0.round.fetch_add(1, SeqCst) + 1)
    }

    /// Records that a member was in `term` when it got a request of `round`.
    pub(super) fn note(&self, member_id: MemberId, term: Term, round: Round) {
        let mut accepted = self.accepted();
        let newest = accepted.entry(member_id).or_default();
        if *newest < (term, round) {
            *newest = (term, round);
            drop(accepted);
            self.0.changes.announce();
        }
    }

    /// Whether a member has been in `term` since `round` began.
    pub(super) fn has(&self, member_id: MemberId, term: Term, round: Round) -> bool {
        let newest = self.accepted().get(&member_id).copied();
        newest.is_some_and(|newest| newest.0 == term && newest.1 >= round)
    }

    /// Waits until there are enough witnesses.
    pub(super) async fn until(&self, are_enough: impl Fn() -> bool) {
        self.0.changes.until(|| are_enough().then_some(())).await;
    }

    fn accepted(&self) -> MutexGuard<'_, BTreeMap<MemberId, (Term, Round)>> {
        let accepted = self.0.accepted.lock();
        accepted.expect("no holder of this lock panics")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_later_request_of_the_same_term_counts() {
        let witnesses = Witnesses::default();
        let earlier = witnesses.round();
        let read = witnesses.begin_round();
        witnesses.note(MemberId(2), Term(5), earlier);
        assert!(!witnesses.has(MemberId(2), Term(5), read));
        witnesses.note(MemberId(2), Term(5), witnesses.round());
        witnesses.note(MemberId(2), Term(5), earlier);
        assert!(
            witnesses.has(MemberId(2), Term(5), read),
            "another stream may be slower"
        );
        assert!(
            !witnesses.has(MemberId(3), Term(5), read)
                && !witnesses.has(MemberId(2), Term(4), read)
        );
        assert!(!witnesses.has(MemberId(2), Term(5), witnesses.begin_round()));
    }
}
