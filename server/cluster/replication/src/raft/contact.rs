//! The contact with the leader: its last message, and its open streams.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_ids::Term;
use quorate_runtime::clock::{self, Instant};
use tokio::sync::Notify;

/// The last contact with a leader. Clones share it.
#[derive(Clone)]
pub(super) struct LeaderContact(Arc<Inner>);

struct Inner {
    last: Mutex<Option<Contact>>,
    /// After this time without contact, a leader counts as lost.
    silence_max: Duration,
    /// Number of open streams of append requests, by term. Never 0.
    streams: Mutex<BTreeMap<Term, usize>>,
    /// Wakes the task in [`LeaderContact::changed`].
    changed: Notify,
    /// Wakes the task in [`LeaderContact::disconnected`].
    disconnected: Notify,
}

#[derive(Clone, Copy)]
struct Contact {
    term: Term,
    at: Instant,
    /// Whether the leader was given up since then.
    is_gone: bool,
}

/// A stream of append requests. It counts as open until this is dropped.
pub(super) struct OpenStream {
    contact: LeaderContact,
    term: Term,
}

impl Drop for OpenStream {
    fn drop(&mut self) {
        let mut streams = self.contact.streams();
        if let Some(open) = streams.get_mut(&self.term).filter(|open| **open > 1) {
            *open -= 1;
        } else {
            streams.remove(&self.term);
            self.contact.0.disconnected.notify_one();
        }
    }
}

impl LeaderContact {
    pub(super) fn new(silence_max: Duration) -> Self {
        Self(Arc::new(Inner {
            last: Mutex::default(),
            silence_max,
            streams: Mutex::default(),
            changed: Notify::new(),
            disconnected: Notify::new(),
        }))
    }

    fn last(&self) -> MutexGuard<'_, Option<Contact>> {
        self.0.last.lock().expect("no holder of this lock panics")
    }

    fn streams(&self) -> MutexGuard<'_, BTreeMap<Term, usize>> {
        let streams = self.0.streams.lock();
        streams.expect("no holder of this lock panics")
    }

    /// Records that the leader of `term` has opened a stream.
    pub(super) fn open(&self, term: Term) -> OpenStream {
        *self.streams().entry(term).or_default() += 1;
        let contact = self.clone();
        OpenStream { contact, term }
    }

    /// Waits until the last stream of a leader has ended. Only one task may wait.
    pub(super) async fn disconnected(&self) {
        self.0.disconnected.notified().await;
    }

    /// Whether the leader of `term` has no open stream.
    pub(super) fn is_disconnected(&self, term: Term) -> bool {
        !self.streams().contains_key(&term)
    }

    /// Lets the leader of `term` count as lost until its next message, unless it has an open stream.
    pub(super) fn give_up(&self, term: Term) {
        if self.is_disconnected(term)
            && let Some(last) = self.last().as_mut().filter(|last| last.term == term)
        {
            last.is_gone = true;
            self.0.changed.notify_one();
        }
    }

    /// Whether the leader of `term` was given up, and has sent nothing since then.
    pub(super) fn is_gone(&self, term: Term) -> bool {
        let last = *self.last();
        last.is_some_and(|last| last.term == term && last.is_gone)
    }

    /// Records a message from the leader of `term`. Messages from replaced leaders are ignored.
    pub(super) fn heard(&self, term: Term) {
        let mut last = self.last();
        if last.is_some_and(|last| last.term > term) {
            return;
        }
        let at = clock::now();
        let is_gone = false;
        let before = last.replace(Contact { term, at, is_gone });
        drop(last);
        let before = before.filter(|before| !before.is_gone);
        let silence_max = self.0.silence_max;
        if !before.is_some_and(|before| before.term == term && at - before.at < silence_max) {
            self.0.changed.notify_one();
        }
    }

    /// Waits until the leader is given up, or for the first message from another leader or from one
    /// that counted as lost. Only one task may wait.
    pub(super) async fn changed(&self) {
        self.0.changed.notified().await;
    }

    /// After this time without contact, a leader counts as lost.
    pub(super) fn silence_max(&self) -> Duration {
        self.0.silence_max
    }

    /// Whether the last message from any leader is younger than [`Self::silence_max`].
    pub(super) fn is_recent(&self) -> bool {
        let last = *self.last();
        last.is_some_and(|last| last.at.elapsed() < self.0.silence_max)
    }

    /// Returns when the last message from the leader of `term` has arrived.
    pub(super) fn heard_at(&self, term: Term) -> Option<Instant> {
        let last = (*self.last()).filter(|last| last.term == term);
        last.map(|last| last.at)
    }

    /// Returns the time since the last message from the leader of `term`; `None` if there was none,
    /// or if the leader was given up.
    pub(super) fn silence(&self, term: Term) -> Option<Duration> {
        let last = (*self.last()).filter(|last| last.term == term && !last.is_gone)?;
        Some(last.at.elapsed())
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn ignores_messages_from_replaced_leaders() {
        let contact = LeaderContact::new(Duration::from_secs(1));
        assert_eq!(contact.silence(Term(2)), None);
        contact.heard(Term(2));
        assert!(contact.silence(Term(2)).is_some());
        assert_eq!(contact.silence(Term(3)), None, "no message yet");
        contact.heard(Term(3));
        contact.heard(Term(2));
        assert_eq!(contact.silence(Term(2)), None, "replaced");
        assert!(contact.silence(Term(3)).is_some());
    }

    #[test]
    fn only_a_leader_without_streams_is_given_up_until_its_next_message() {
        let contact = LeaderContact::new(Duration::from_secs(3600));
        let mut streams = vec![contact.open(Term(2)), contact.open(Term(2))];
        let _of_a_replaced_leader = contact.open(Term(1));
        contact.heard(Term(2));
        for is_last in [false, true] {
            streams.pop();
            contact.give_up(Term(2));
            assert_eq!(contact.disconnected().now_or_never().is_some(), is_last);
            assert_eq!(contact.is_gone(Term(2)), is_last);
            assert_eq!(contact.silence(Term(2)).is_none(), is_last);
        }
        assert!(!contact.is_gone(Term(3)));
        contact.heard(Term(2));
        assert!(!contact.is_gone(Term(2)) && contact.silence(Term(2)).is_some());
    }

    #[test]
    fn announces_the_first_message_after_a_silence() {
        let is_announced = |contact: &LeaderContact| contact.changed().now_or_never().is_some();
        let contact = LeaderContact::new(Duration::from_secs(3600));
        contact.heard(Term(2));
        assert!(is_announced(&contact));
        contact.heard(Term(2));
        assert!(!is_announced(&contact), "it was in touch");
        contact.heard(Term(3));
        assert!(is_announced(&contact), "another leader");
        contact.heard(Term(2));
        assert!(!is_announced(&contact), "replaced");
        let lost_at_once = LeaderContact::new(Duration::ZERO);
        for _ in 0..2 {
            lost_at_once.heard(Term(2));
            assert!(is_announced(&lost_at_once));
        }
    }
}
