//! The rules that decide who leads, as one state machine without a clock and without I/O.
//!
//! [`Machine::handle`] takes an [`Event`], which is a fact, and returns the [`Action`]s that follow from it. The
//! machine wants an [`Event::Tick`] at [`Machine::next_deadline`]. `raft/driver.rs` connects the machine to Raft, the
//! network and the clock. The scripts in `testdata/leadership` show each rule with examples, so read them first.
//!
//! | module | rule |
//! |---|---|
//! | [`contact`] | when a leader counts as lost |
//! | [`election`] | when a member campaigns |
//! | [`failover`] | when it campaigns early, because the process of its leader is gone |
//! | [`reach`] | when a leader gives way, because its followers cannot answer it or call it |
//! | [`disks`], [`stalls`] | when a disk is slow, and when entries make no progress |
//! | [`priorities`], [`succession`] | when a member with a higher priority may take over |
//! | [`hand_over`], [`ranking`] | whether the leader hands over, and to whom |
//! | [`retries`] | how soon the leader sends entries or a snapshot again |
//!
//! The rules share a [`Context`], with one record for each [peer] and one table of [timers].

mod contact;
mod context;
mod disks;
mod election;
mod events;
mod failover;
mod hand_over;
mod notices;
mod peer;
mod priorities;
mod ranking;
mod reach;
mod retries;
mod stalls;
mod status;
mod succession;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;
mod timers;

use std::{mem, time::Duration};

use quorate_ids::MemberId;
use quorate_runtime::clock::Instant;

use self::{
    contact::LeaderHistory,
    context::Context,
    disks::Disks,
    election::Elections,
    failover::Failover,
    hand_over::HandOvers,
    priorities::Priorities,
    reach::{LeaderPort, Quorum},
    retries::RetryResets,
    stalls::StallWatch,
    timers::Timer,
};
pub(crate) use self::{context::Options, events::*, failover::PreVoteRequest, ranking::Links};
pub use self::{
    disks::DiskTrouble,
    events::{Fitness, HandOver},
    ranking::Reason,
    stalls::{Stalls, stall_limit},
    status::{FollowerStatus, Leadership, LeadershipStatus},
};

/// All that a member knows and decides about leadership.
pub(crate) struct Machine {
    cx: Context,
    history: LeaderHistory,
    elections: Elections,
    failover: Failover,
    quorum: Quorum,
    leader_port: LeaderPort,
    disks: Disks,
    stalls: StallWatch,
    retry_resets: RetryResets,
    priorities: Priorities,
    hand_overs: HandOvers,
}

impl Machine {
    pub(crate) fn new(options: Options, now: Instant) -> Self {
        let cx = Context::new(options, now);
        Self {
            history: LeaderHistory::new(now),
            elections: Elections::new(&cx),
            failover: Failover::default(),
            quorum: Quorum::default(),
            leader_port: LeaderPort::default(),
            disks: Disks::default(),
            stalls: StallWatch::default(),
            retry_resets: RetryResets::default(),
            priorities: Priorities::default(),
            hand_overs: HandOvers::default(),
            cx,
        }
    }

    /// Takes in an event. Only [`Event::Tick`] and [`Event::Probed`] return actions. Other events at most set a timer,
    /// so the task that sees one, such as the answer to a write, can pass it in without waking the driver.
    pub(crate) fn handle(&mut self, now: Instant, event: Event) -> Vec<Action> {
        let cx = &mut self.cx;
        cx.now = now;
        match event {
            Event::Observed(facts) => cx.observe(*facts, self.history.started_at),
            Event::Tick => self.tick(),
            Event::Probed(result) => self.probed(result),
            Event::StreamOpened(term) => cx.contact.stream_opened(term),
            Event::StreamClosed(term) => self.failover.stream_closed(cx, term),
            Event::Heard(request) => self.heard(&request),
            Event::ShorterCandidate => self.elections.has_seen_shorter_log = true,
            Event::BetterCandidate => self.elections.yield_to_better(cx),
            Event::LeaderWasSlow(sync) => self.disks.leader_was_slow(sync),
            Event::Answered(id, report) => {
                self.priorities.reported(cx, id, report.candidacy);
                cx.answered(id, report);
            }
            Event::AppendTimedOut(id) => cx.peer_mut(id).retries.append_timeouts += 1,
            Event::SnapshotSent(id) => cx.peer_mut(id).retries.snapshot_sent(now),
            Event::Examined(fitness) => {
                self.hand_overs.fitness = fitness;
                cx.wake_in(Timer::HandOver, Duration::ZERO);
            }
            Event::TransferStarted(term) => self.hand_overs.transferred_term = Some(term),
            Event::HandOverEnded { has_failed } => self.hand_overs.ended(cx, has_failed),
            Event::OperatorMovesLeader => self.priorities.succession.rest_for(cx, Duration::MAX),
            Event::Stopping => self.priorities.is_stopping = true,
        }
        mem::take(&mut self.cx.actions)
    }

    /// When the machine wants the next [`Event::Tick`].
    pub(crate) fn next_deadline(&self) -> Instant {
        self.cx.timers.next_deadline()
    }

    /// Whether the machine also wants to see each answer that Raft gets. It does so only briefly, or without a majority.
    pub(crate) fn awaits_progress(&self) -> bool {
        let facts = &self.cx.facts;
        let lacks_quorum = facts.leader == Some(self.cx.id()) && self.cx.leader().is_none();
        lacks_quorum || self.hand_overs.awaits_catch_up()
    }

    fn tick(&mut self) {
        self.history.update(&mut self.cx);
        if self.cx.leader().is_some() {
            self.elections.has_seen_shorter_log = false;
        }
        self.hand_overs.check_catch_up(&mut self.cx);
        for timer in Timer::ALL {
            if self.cx.timers.expire(timer, self.cx.now) {
                self.fire(timer);
            }
        }
    }

    fn fire(&mut self, timer: Timer) {
        let (is_last_resort, is_reluctant) = (self.is_last_resort(), self.is_reluctant());
        let cx = &mut self.cx;
        match timer {
            // The driver publishes the status after each tick.
            Timer::LeaderChange => {}
            Timer::Heartbeat => {
                cx.wake_in(Timer::Heartbeat, cx.options.heartbeat_interval);
                if cx.facts.leads {
                    cx.act(Action::Heartbeat);
                    self.hand_overs.end_impossible_transfer(cx);
                }
            }
            Timer::Failover => self.failover.advance(cx, is_last_resort),
            Timer::Election => {
                let holds_back = self.hand_overs.has_just_given_way(cx)
                    || is_reluctant && !self.elections.is_needed(cx, self.history.had_leader_at);
                self.elections.campaign_if_due(cx, holds_back);
            }
            Timer::Quorum => self.quorum.check(cx),
            Timer::LeaderPort => self.leader_port.probe(cx),
            Timer::Disks => self.disks.compare(cx),
            Timer::Progress => {
                self.stalls.measure(cx);
                self.retry_resets.check(cx, self.stalls.own_commit_stall());
            }
            Timer::HandOver => {
                let is_fit = self.hand_overs.is_fit(cx);
                self.priorities.examine(cx, is_fit);
                let own_reasons = self.own_reasons();
                self.hand_overs.consider(&mut self.cx, &own_reasons);
            }
        }
    }

    fn probed(&mut self, result: ProbeResult) {
        let own_reasons = self.own_reasons();
        let cx = &mut self.cx;
        match result {
            ProbeResult::Ports { is_answered } => self.leader_port.probed(cx, is_answered),
            ProbeResult::Dial { leader, is_refused } => {
                self.failover.dialed(cx, leader, is_refused)
            }
            ProbeResult::PreVotes { term, answers } => self.failover.counted(cx, term, &answers),
            ProbeResult::Links(links) => self.hand_overs.surveyed(cx, &own_reasons, &links),
        }
    }

    fn heard(&mut self, request: &LeaderRequest) {
        if self
            .cx
            .contact
            .heard(request.term, self.cx.now, self.cx.timeout())
        {
            self.cx.wake_in(Timer::LeaderChange, Duration::ZERO);
        }
        self.cx.majority_sync = request.note.majority_sync;
        if !request.is_from_replaced_leader {
            self.stalls.heard(request);
        }
    }

    /// Whether this member should lead only if no other one with its log can.
    pub(crate) fn is_last_resort(&self) -> bool {
        self.disks.is_slow() || self.cx.options.priority == 0
    }

    /// Whether this member should leave elections to the others, as long as they can do without it.
    fn is_reluctant(&self) -> bool {
        self.is_last_resort() || self.stalls.get().apply >= stall_limit(self.cx.timeout())
    }

    /// The reasons for a hand-over that the machine finds by itself.
    fn own_reasons(&self) -> Vec<Reason> {
        let cx = &self.cx;
        let reasons = [
            (!self.priorities.succession.is_resting(cx)).then_some(Reason::Priority),
            self.disks.is_outpaced(cx).then_some(Reason::Disk),
            reach::needs_another_leader(cx).then_some(Reason::Unreachable),
        ];
        reasons.into_iter().flatten().collect()
    }

    /// What this member sends with its append requests.
    pub(crate) fn note(&self) -> LeaderNote {
        LeaderNote {
            majority_sync: self.cx.majority_sync,
            commit_stall: self.stalls.own_commit_stall(),
        }
    }

    /// What this member sends with its answers to append requests.
    pub(crate) fn report(&self, now: Instant) -> Report {
        Report {
            sync: self.disks.own_sync,
            received_bytes: self.stalls.received_bytes,
            cannot_store: self.stalls.cannot_store,
            is_cut_off: self.leader_port.is_cut_off,
            candidacy: self.priorities.candidacy(&self.cx, now),
        }
    }

    pub(crate) fn grants_pre_vote(&self, now: Instant, request: &PreVoteRequest) -> bool {
        request.is_granted(&self.cx, now)
    }

    /// Whether this member must ignore the pre-votes that it gets, because a better candidate is campaigning.
    pub(crate) fn yields(&self, now: Instant) -> bool {
        self.elections.yields_until(&self.cx) > Some(now)
    }

    /// What this member tells the others when it hands over; see [`Event::LeaderWasSlow`]. Zero if no leader was slow.
    pub(crate) fn slow_leader_sync(&self) -> Duration {
        self.disks.slow_leader_sync()
    }

    /// The bytes that have arrived at a follower, according to its last answer.
    pub(crate) fn received_bytes(&self, id: MemberId) -> Option<u64> {
        Some(self.cx.peer(id).report()?.received_bytes)
    }

    /// How long an append request to a follower may make no progress.
    pub(crate) fn append_timeout(&self, id: MemberId) -> Duration {
        self.cx.peer(id).retries.append_timeout(self.cx.timeout())
    }

    /// Whether the pause after the last snapshot for a follower is over.
    pub(crate) fn may_send_snapshot(&self, id: MemberId, now: Instant) -> bool {
        self.cx.peer(id).retries.may_send_snapshot(now)
    }

    /// The status for the rest of the server, as of the last event.
    pub(crate) fn status(&self) -> LeadershipStatus {
        let cx = &self.cx;
        let followers = cx.peers.iter();
        let followers = followers.map(|(id, peer)| (*id, peer.status(cx)));
        LeadershipStatus {
            leadership: cx.leadership(),
            leader_expiry: cx.leader_expiry().filter(|_| !cx.is_sole_voter()),
            leader_changes: self.history.changes,
            elections: self.history.elections.clone(),
            has_just_had_leader: self.history.has_just_had_leader(cx),
            is_cut_off: self.leader_port.is_cut_off,
            stalls: self.stalls.get(),
            disk_slowness: self.disks.slowness(cx),
            sync: self.disks.own_sync.max(cx.majority_sync),
            priority: cx.options.priority,
            followers: followers.collect(),
            successor: hand_over::choose(cx, &[Reason::Leaving], &Links::new()).map(|it| it.to),
        }
    }
}
