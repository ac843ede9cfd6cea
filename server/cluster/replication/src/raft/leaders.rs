//! The handles of the [leadership machine](crate::leadership).

use std::sync::{Arc, Mutex, MutexGuard};

use quorate_ids::{MemberId, Term};
use quorate_probe::probe;
use quorate_runtime::{BoxFuture, Changes, clock};
use tokio::sync::Notify;

use super::{applier::Raft, status::RaftStatus};
use crate::leadership::{Event, Fitness, HandOver, Leadership, LeadershipStatus, Machine};

/// The machine, and what its driver has published. The network has it before Raft exists.
pub(super) struct SharedMachine {
    machine: Mutex<Machine>,
    /// Wakes the driver.
    pub(super) wake: Notify,
    status: Mutex<Arc<LeadershipStatus>>,
    /// The hand-over that the node has not begun yet.
    hand_over: Mutex<Option<HandOver>>,
    /// Announces each status and each hand-over.
    published: Changes,
    /// Announces only a new term or leader, because many requests wait for this.
    leader_changed: Changes,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

impl SharedMachine {
    pub(super) fn new(machine: Machine) -> Arc<Self> {
        Arc::new(Self {
            machine: Mutex::new(machine),
            wake: Notify::new(),
            status: Mutex::default(),
            hand_over: Mutex::default(),
            published: Changes::default(),
            leader_changed: Changes::default(),
        })
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Machine> {
        lock(&self.machine)
    }

    /// Passes in an event. The driver wakes only if that has set an earlier timer.
    pub(super) fn record(&self, event: Event) {
        let mut machine = self.lock();
        let deadline = machine.next_deadline();
        let actions = machine.handle(clock::now(), event);
        debug_assert_eq!(actions, [], "only the events of the driver have actions");
        if machine.next_deadline() < deadline {
            self.wake.notify_one();
        }
    }

    /// Records that the leader of `term` has opened a stream, which is open until the result is dropped.
    pub(super) fn open_stream(self: &Arc<Self>, term: Term) -> OpenStream {
        self.record(Event::StreamOpened(term));
        OpenStream(self.clone(), term)
    }

    pub(super) fn status(&self) -> Arc<LeadershipStatus> {
        lock(&self.status).clone()
    }

    pub(super) fn publish(&self, status: LeadershipStatus) {
        let leadership = status.leadership;
        let before = std::mem::replace(&mut *lock(&self.status), Arc::new(status));
        if before.leadership != leadership || before.leadership_at(clock::now()) != leadership {
            self.leader_changed.announce();
        }
        self.published.announce();
    }

    pub(super) fn offer(&self, hand_over: HandOver) {
        *lock(&self.hand_over) = Some(hand_over);
        self.published.announce();
    }
}

pub(super) struct OpenStream(Arc<SharedMachine>, Term);

impl Drop for OpenStream {
    fn drop(&mut self) {
        self.0.record(Event::StreamClosed(self.1));
    }
}

/// Tells the rest of the server who leads, and lets it move the leadership.
#[derive(Clone)]
pub struct Leaders {
    pub(super) shared: Arc<SharedMachine>,
    pub(super) raft: Raft,
    pub(super) raft_status: RaftStatus,
}

impl Leaders {
    /// Returns the current term and its leader.
    pub fn current(&self) -> Leadership {
        lock(&self.shared.status).leadership_at(clock::now())
    }

    /// Returns the status that the driver has published last.
    pub fn status(&self) -> Arc<LeadershipStatus> {
        self.shared.status()
    }

    /// Asks for a new status, for a decision that must not miss what has just happened.
    pub async fn fresh_status(&self) -> Arc<LeadershipStatus> {
        let published = self.shared.published.next();
        if !self.raft_status.is_stopped() {
            self.shared.wake.notify_one();
            published.await;
        }
        self.status()
    }

    /// Waits until the leadership is as wanted, and returns it.
    pub async fn until(&self, is_wanted: impl Fn(Leadership) -> bool) -> Leadership {
        let wanted = || Some(self.current()).filter(|now| is_wanted(*now));
        self.shared.leader_changed.until(wanted).await
    }

    /// Waits until there is a leader.
    pub async fn wait_for_leader(&self) {
        self.until(|now| now.leader.is_some()).await;
    }

    /// Waits until this member has this leader.
    pub async fn wait_until_led_by(&self, leader: MemberId) {
        self.until(|now| now.leader == Some(leader)).await;
    }

    /// Waits for an answer from `leader`. Returns `None` as soon as `leader` is no longer the
    /// current leader, so that the next one can be asked without waiting for a timeout.
    pub async fn while_led_by<T>(
        &self,
        leader: MemberId,
        answer: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::select! {
            biased;
            answer = answer => Some(answer),
            _ = self.until(|now| now.leader != Some(leader)) => None,
        }
    }

    /// Starts an election without waiting for the election timeout.
    pub fn elect(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let _ = self.raft.trigger().elect(false).await;
        })
    }

    /// Does so if this member is the only voter, since no other leader can exist. Call this after startup.
    pub async fn elect_if_sole_voter(&self) {
        let status = &self.raft_status;
        if status.voters() == [status.member_id] && status.leading_term().is_none() {
            self.elect().await;
        }
    }

    /// Starts a transfer of leadership to `to`, without waiting for its end.
    pub fn transfer(&self, to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            if let Some(term) = self.raft_status.leading_term() {
                probe!(LeaderHandsOver if to != self.raft_status.member_id);
                self.shared.record(Event::TransferStarted(term));
            }
            let _ = self.raft.trigger().transfer_leader(to).await;
        })
    }

    /// Reports the condition of this member. Call this regularly, because a leader then considers a hand-over.
    pub fn examined(&self, fitness: Fitness) {
        self.shared.record(Event::Examined(fitness));
    }

    /// Waits until this leader wants to hand over. The caller carries that out, and calls [`Self::hand_over_ended`].
    pub async fn next_hand_over(&self) -> HandOver {
        let offered = || lock(&self.shared.hand_over).take();
        self.shared.published.until(offered).await
    }

    /// Reports the end of that hand-over.
    pub fn hand_over_ended(&self, has_failed: bool) {
        self.shared.record(Event::HandOverEnded { has_failed });
    }

    /// Lets priorities rest, because the operator chooses the leader. The next leader learns of it.
    pub fn rest_priorities(&self) {
        self.shared.record(Event::OperatorMovesLeader);
    }

    /// Tells leaders not to hand over to this member, because it is about to stop.
    pub fn withdraw_candidacy(&self) {
        self.shared.record(Event::Stopping);
    }
}
