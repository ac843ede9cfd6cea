//! The contact with the leader: its last message, its open streams, and the leaders before it.
//!
//! Raft reports the last known leader regardless of when it was last active, but clients need to know whether there
//! is a leader now. [`Context::leader`] tells them.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use quorate_ids::{MemberId, Term};
use quorate_runtime::clock::Instant;

use super::{context::Context, timers::Timer};

/// The number of elections whose times are kept.
const ELECTIONS_KEPT: usize = 100;

#[derive(Default)]
pub(super) struct LeaderContact {
    last: Option<Message>,
    /// The number of open streams of append requests, by term. Never 0.
    streams: BTreeMap<Term, usize>,
}

#[derive(Clone, Copy)]
struct Message {
    term: Term,
    at: Instant,
    /// Whether the leader was given up since then.
    is_gone: bool,
}

impl LeaderContact {
    pub(super) fn stream_opened(&mut self, term: Term) {
        *self.streams.entry(term).or_default() += 1;
    }

    pub(super) fn stream_closed(&mut self, term: Term) {
        self.streams.entry(term).and_modify(|open| *open -= 1);
        self.streams.retain(|_, open| *open > 0);
    }

    pub(super) fn has_stream(&self, term: Term) -> bool {
        self.streams.contains_key(&term)
    }

    /// Records a message, unless it is from a replaced leader. Returns whether its leader is new, or counted as lost.
    pub(super) fn heard(&mut self, term: Term, at: Instant, timeout: Duration) -> bool {
        if self.last.is_some_and(|last| last.term > term) {
            return false;
        }
        let was_in_touch = self
            .last_sign_of_life(term)
            .is_some_and(|it| at - it < timeout);
        let is_gone = false;
        self.last = Some(Message { term, at, is_gone });
        !was_in_touch
    }

    /// Lets the leader of `term` count as lost until its next message, unless it has an open stream.
    pub(super) fn give_up(&mut self, term: Term) {
        if !self.has_stream(term)
            && let Some(last) = self.last.as_mut().filter(|last| last.term == term)
        {
            last.is_gone = true;
        }
    }

    /// Whether the leader of `term` was given up, and has sent nothing since then.
    pub(super) fn is_gone(&self, term: Term) -> bool {
        self.last
            .is_some_and(|last| last.term == term && last.is_gone)
    }

    /// When the last message of any leader has arrived.
    pub(super) fn last_message_at(&self) -> Option<Instant> {
        self.last.map(|last| last.at)
    }

    /// The same for the leader of `term`.
    pub(super) fn heard_at(&self, term: Term) -> Option<Instant> {
        self.last
            .filter(|last| last.term == term)
            .map(|last| last.at)
    }

    /// The same, unless that leader was given up.
    pub(super) fn last_sign_of_life(&self, term: Term) -> Option<Instant> {
        self.heard_at(term).filter(|_| !self.is_gone(term))
    }
}

/// The leaders that this member has had.
pub(super) struct LeaderHistory {
    pub(super) started_at: Instant,
    current: Option<MemberId>,
    /// When this member last had a leader, or its start.
    pub(super) had_leader_at: Instant,
    /// One election timeout after the last contact with a leader. If this member was the leader, the contact is the last
    /// answer of a majority.
    last_expiry: Option<Instant>,
    pub(super) changes: u64,
    pub(super) elections: VecDeque<Instant>,
}

impl LeaderHistory {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            started_at: now,
            current: None,
            had_leader_at: now,
            last_expiry: None,
            changes: 0,
            elections: VecDeque::new(),
        }
    }

    pub(super) fn update(&mut self, cx: &mut Context) {
        let leader = cx.leader();
        if leader.is_some() && leader != self.current {
            if self.changes > 0 {
                self.elections.truncate(ELECTIONS_KEPT - 1);
                self.elections.push_front(cx.now);
            }
            self.changes += 1;
        }
        if leader.is_some() {
            self.had_leader_at = cx.now;
        }
        self.current = leader;
        self.last_expiry = cx.leader_expiry().or(self.last_expiry);
        cx.timers.set(Timer::LeaderChange, cx.leader_expiry());
    }

    /// Whether this member has heard a leader, or has led a majority itself, within the last election timeout.
    pub(super) fn has_just_had_leader(&self, cx: &Context) -> bool {
        cx.has_just_heard_leader() || self.last_expiry > Some(cx.now)
    }
}
