//! Requests that wait for the outcome of their proposals. The member that received a request
//! answers it when it applies the entry with the id of the request. So the client's next read on
//! this member sees its own write.
//!
//! # When a proposal can be retried
//!
//! Only the leader of a certain term may append a proposal, and each attempt has its own id. So an
//! attempt of term T is either in an entry of term T or in no log at all. Terms never decrease
//! along the log, and applied entries are committed and cannot be removed. When this member has
//! applied an entry of a newer term, it has therefore applied all entries of term T that will ever
//! be committed. An attempt that was not among them never takes effect, and the command can be
//! proposed again.
//!
//! This requires that this member has applied each of these entries. A snapshot replaces entries
//! that were not applied here. Attempts of the snapshot's term and of earlier terms may be among
//! them, so their outcome remains unknown.
//!
//! No weaker condition is sufficient. An entry that its leader has truncated may still be in the
//! log of the next leader, and a leader that does not respond may have replicated what it received.

use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};

use quorate_auth::audit::Client;
use quorate_core::{Error, Response};
use quorate_ids::Term;
use quorate_runtime::clock::Instant;
use tokio::sync::oneshot;

/// Outcome of an applied proposal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// Revision of the store after the command.
    pub revision: i64,
    /// The response, or the reason for which the command was refused.
    pub result: Result<Response, Error>,
    /// When this member began to apply the command.
    pub begun: Instant,
}

/// Why a request does not get the outcome of its proposal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lost {
    /// The proposal is in no log, and can be retried.
    NotProposed,
    /// A newer term has started without the proposal, which will never take effect. It can be
    /// retried.
    Superseded,
    /// The proposal may be part of a snapshot, so it is unknown whether it takes effect.
    Unknown,
    /// Too many proposals wait for the leader. This one is in no log.
    Overloaded,
    /// The deadline has passed. The proposal may still take effect.
    Overdue,
}

/// What is kept of a client's request until its proposal ends, even if the client is gone.
#[derive(Clone, Default)]
pub struct Requester {
    /// For the audit log.
    pub client: Option<Arc<Client>>,
    /// The request's share of the log. Dropping it must not call into [`Proposals`].
    pub turn: Option<Arc<dyn Send + Sync>>,
}

/// How a proposal ends.
pub type WaitResult = Result<Outcome, Lost>;

struct Waiter {
    sender: oneshot::Sender<WaitResult>,
    deadline: Instant,
    /// The term whose leader may append the proposal.
    term: Term,
    /// Whether a snapshot has replaced entries that may include the proposal.
    may_be_skipped: bool,
    requester: Requester,
}

impl Waiter {
    /// Why the request ends when a newer term starts without the proposal.
    fn superseded(&self) -> Lost {
        match self.may_be_skipped {
            true => Lost::Unknown,
            false => Lost::Superseded,
        }
    }
}

/// Waiting requests by id.
pub struct Proposals {
    inner: Mutex<Inner>,
    first_id: u64,
    /// Number of ids that were given out.
    ids: AtomicU64,
}

struct Inner {
    waiting: BTreeMap<u64, Waiter>,
    /// Term of the last applied entry.
    applied_term: Term,
}

impl Proposals {
    /// `applied_term` is the term of the last entry in the state. `first_id` is the first request id, which must
    /// differ between runs of a member.
    pub fn new(applied_term: Term, first_id: u64) -> Self {
        Self {
            inner: Mutex::new(Inner {
                waiting: BTreeMap::new(),
                applied_term,
            }),
            first_id,
            ids: AtomicU64::new(0),
        }
    }

    /// Returns a request id that no other proposal has.
    pub fn new_id(&self) -> u64 {
        self.first_id.wrapping_add(self.ids.fetch_add(1, Relaxed))
    }

    /// Whether a request id is from [`Self::new_id`].
    pub(super) fn is_own(&self, request_id: u64) -> bool {
        request_id.wrapping_sub(self.first_id) < self.ids.load(Relaxed)
    }

    /// The client of a request that waits.
    pub(super) fn client(&self, request_id: u64) -> Option<Arc<Client>> {
        self.inner()
            .waiting
            .get(&request_id)?
            .requester
            .client
            .clone()
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of this lock panics")
    }

    /// Registers a request before it is proposed to the leader of `term`. It ends with
    /// [`Lost::Overdue`] at the first call of [`Self::end_overdue`] after `deadline`.
    pub fn wait(
        &self,
        request_id: u64,
        term: Term,
        deadline: Instant,
        requester: Requester,
    ) -> oneshot::Receiver<WaitResult> {
        let (sender, receiver) = oneshot::channel();
        self.register(request_id, term, deadline, requester, sender);
        receiver
    }

    /// Like [`Self::wait`], for a request that has its channel already.
    pub fn register(
        &self,
        request_id: u64,
        term: Term,
        deadline: Instant,
        requester: Requester,
        sender: oneshot::Sender<WaitResult>,
    ) {
        let waiter = Waiter {
            sender,
            deadline,
            term,
            may_be_skipped: false,
            requester,
        };
        let mut inner = self.inner();
        if term < inner.applied_term {
            // This member has already applied an entry of a newer leader than the one the caller
            // found.
            let _ = waiter.sender.send(Err(Lost::Superseded));
        } else {
            let earlier = inner.waiting.insert(request_id, waiter);
            debug_assert!(earlier.is_none(), "each attempt has its own id");
        }
    }

    /// Number of waiting requests.
    pub fn len(&self) -> usize {
        self.inner().waiting.len()
    }

    /// Ends the request with this id, whose entry of `term` was applied. Returns the outcome if no
    /// request waits for it here, which is usual for proposals of other members.
    pub fn applied(&self, request_id: u64, term: Term, outcome: Outcome) -> Option<Outcome> {
        let waiter = {
            let mut inner = self.inner();
            inner.enter(term);
            inner.waiting.remove(&request_id)
        };
        debug_assert!(
            waiter.as_ref().is_none_or(|waiter| waiter.term == term),
            "only the leader of its term appends a proposal"
        );
        match waiter {
            // The request may have been canceled in the meantime.
            Some(waiter) => {
                // The turn ends with the request, which may have to wait for its thread.
                drop(waiter.requester);
                waiter.sender.send(Ok(outcome)).err()?.ok()
            }
            None => Some(outcome),
        }
    }

    /// Called when an entry of `term` was applied that contains no proposal.
    pub fn passed(&self, term: Term) {
        self.inner().enter(term);
    }

    /// Called when a snapshot has replaced entries that were not applied here. Its last entry is of
    /// `term`.
    pub fn skipped(&self, term: Term) {
        let mut inner = self.inner();
        for waiter in inner.waiting.values_mut() {
            // Entries of newer terms come after the snapshot.
            waiter.may_be_skipped |= waiter.term <= term;
        }
        inner.enter(term);
    }

    /// Ends the request with this id without an outcome.
    pub fn lost(&self, request_id: u64, lost: Lost) {
        let waiter = self.inner().waiting.remove(&request_id);
        if let Some(waiter) = waiter {
            let _ = waiter.sender.send(Err(lost));
        }
    }

    /// Ends all requests whose deadline is not later than `now`. Called periodically, because a
    /// timer for each request would be costly and would rarely expire.
    pub fn end_overdue(&self, now: Instant) {
        self.inner()
            .end(|waiter| waiter.deadline <= now, |_| Lost::Overdue);
    }

    /// Ends all requests because the server stops.
    pub fn close(&self) {
        self.inner().waiting.clear();
    }
}

impl Inner {
    /// Called when an entry of `term` was applied, or a snapshot that ends with one. See the module
    /// documentation.
    fn enter(&mut self, term: Term) {
        debug_assert!(
            term >= self.applied_term,
            "terms never decrease along the log"
        );
        if term > self.applied_term {
            self.applied_term = term;
            self.end(|waiter| waiter.term < term, Waiter::superseded);
        }
    }

    /// Ends the requests selected by `is_over`, with the reason from `why`.
    fn end(&mut self, is_over: impl Fn(&Waiter) -> bool, why: impl Fn(&Waiter) -> Lost) {
        for (_, waiter) in self.waiting.extract_if(.., |_, waiter| is_over(waiter)) {
            let lost = why(&waiter);
            let _ = waiter.sender.send(Err(lost));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    const LATER: Duration = Duration::from_secs(1);

    fn outcome() -> Outcome {
        Outcome {
            revision: 5,
            result: Err(Error::KeyNotFound),
            begun: Instant::START,
        }
    }

    #[test]
    fn ends_only_overdue_requests() {
        let proposals = Proposals::new(Term(1), 1);
        let now = Instant::START;
        let mut late = proposals.wait(1, Term(1), now, Requester::default());
        let mut early = proposals.wait(2, Term(1), now + LATER, Requester::default());
        proposals.end_overdue(now);
        assert_eq!(late.try_recv(), Ok(Err(Lost::Overdue)));
        assert!(early.try_recv().is_err(), "it is still waiting");
        assert_eq!(proposals.len(), 1);
    }

    #[test]
    fn an_entry_of_a_newer_term_ends_requests_of_older_terms() {
        let proposals = Proposals::new(Term(1), 1);
        let deadline = Instant::START + LATER;
        let mut old = proposals.wait(1, Term(2), deadline, Requester::default());
        let mut new = proposals.wait(2, Term(3), deadline, Requester::default());
        proposals.passed(Term(2));
        assert!(old.try_recv().is_err(), "its entry may still follow");
        proposals.applied(2, Term(3), outcome());
        assert_eq!(old.try_recv(), Ok(Err(Lost::Superseded)));
        assert_eq!(new.try_recv(), Ok(Ok(outcome())));
        let mut stale = proposals.wait(3, Term(2), deadline, Requester::default());
        assert_eq!(stale.try_recv(), Ok(Err(Lost::Superseded)));
        assert_eq!(proposals.len(), 0);
    }

    #[test]
    fn a_proposal_that_may_be_in_a_snapshot_is_unknown() {
        let proposals = Proposals::new(Term(1), 1);
        let deadline = Instant::START + LATER;
        let [mut older, mut same, mut newer] =
            [(1, 2), (2, 3), (3, 4)].map(|(request_id, term)| {
                proposals.wait(request_id, Term(term), deadline, Requester::default())
            });
        proposals.skipped(Term(3));
        assert_eq!(older.try_recv(), Ok(Err(Lost::Unknown)));
        assert!(same.try_recv().is_err(), "it may come after the snapshot");
        proposals.passed(Term(5));
        assert_eq!(same.try_recv(), Ok(Err(Lost::Unknown)));
        assert_eq!(newer.try_recv(), Ok(Err(Lost::Superseded)));
    }
}
