//! The record for one member, and what it means that this member is alive.
//!
//! The predicates differ on purpose. One that leads to a resignation takes any recent answer. One that lets a member
//! take over, or lets the majority change, needs more.

use std::time::Duration;

use quorate_runtime::clock::Instant;

use super::{
    FollowerStatus, Replication, Report, context::Context, retries::Retries, succession::Candidate,
};

pub(super) struct Peer {
    /// The last answer to an append request, and when it has arrived.
    pub(super) answer: Option<(Instant, Report)>,
    pub(super) replication: Replication,
    /// Since when the member has answered this leader without a failed call.
    connected_since: Option<Instant>,
    pub(super) candidate: Candidate,
    pub(super) retries: Retries,
}

impl Peer {
    pub(super) const UNKNOWN: Self = Self {
        answer: None,
        replication: Replication {
            stored: quorate_ids::Index(0),
            acknowledged_at: None,
            failed_at: None,
        },
        connected_since: None,
        candidate: Candidate::UNKNOWN,
        retries: Retries::NONE,
    };

    /// A connection lasts while the member accepts requests that were sent after `silent_before` and after the last
    /// failed call. A new connection counts from `connected_at`, which is `None` unless this member leads.
    pub(super) fn observe(
        &mut self,
        replication: Replication,
        connected_at: Option<Instant>,
        silent_before: Instant,
    ) {
        let is_unbroken = replication.failed_at == self.replication.failed_at;
        let is_up = replication.acknowledged_at > replication.failed_at.max(Some(silent_before));
        let known = self.connected_since.filter(|_| is_unbroken);
        self.connected_since = connected_at.filter(|_| is_up).map(|at| known.unwrap_or(at));
        self.replication = replication;
    }

    pub(super) fn report(&self) -> Option<&Report> {
        self.answer.as_ref().map(|(_, report)| report)
    }

    /// Whether any answer has arrived within an election timeout, however old its request is.
    pub(super) fn answers(&self, cx: &Context) -> bool {
        cx.is_within(self.answer.map(|(at, _)| at), cx.timeout())
    }

    /// Whether the member answers, and can also call this leader.
    pub(super) fn reaches_leader(&self, cx: &Context) -> bool {
        self.answers(cx) && self.report().is_some_and(|report| !report.is_cut_off)
    }

    /// Whether the member has accepted a request of the last half election timeout, so that it could take over now.
    pub(super) fn is_in_touch(&self, cx: &Context) -> bool {
        cx.is_within(self.replication.acknowledged_at, cx.timeout() / 2)
    }

    /// The sync time of a member that is in touch. While the queue of its own log is full, the leader sends nothing,
    /// so that time is not held against the member.
    pub(super) fn current_sync(&self, cx: &Context) -> Option<Duration> {
        let silence_max = cx.timeout() / 2 + cx.facts.disk.slowest;
        let is_current = cx.is_within(self.replication.acknowledged_at, silence_max);
        self.report()
            .filter(|_| is_current)
            .map(|report| report.sync)
    }

    pub(super) fn status(&self, cx: &Context) -> FollowerStatus {
        FollowerStatus {
            acknowledged_at: self.replication.acknowledged_at,
            connected_since: self.connected_since,
            reaches_leader: self.reaches_leader(cx),
        }
    }
}
