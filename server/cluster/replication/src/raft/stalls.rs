//! Measures how long pending entries have made no progress on their way to the state. Heartbeats do not show
//! that, since they need no disk.
//!
//! Followers send with their answers how many bytes have arrived, so a large entry on a slow link makes progress.
//! These bytes confirm no read and no keep-alive.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_ids::{Index, MemberId};
use quorate_net::Meter;
use quorate_runtime::clock;

use super::consensus::Consensus;

/// Ticks are counted instead of time, because a process that was paused has not listened.
const TICK: Duration = Duration::from_millis(250);

/// A member is stalled after this many election timeouts without progress, and at least this time.
const STALL_ELECTIONS: u32 = 5;
const STALL_MIN: Duration = Duration::from_secs(5);

/// Bytes that arrive are no progress while a write of the log has taken this long.
const LOG_WAIT_MAX: Duration = Duration::from_secs(1);

/// The time without progress after which a member is stalled.
pub fn stall_limit(election_timeout: Duration) -> Duration {
    STALL_MIN.max(STALL_ELECTIONS * election_timeout)
}

/// How long entries have waited at each stage without progress.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Stalls {
    /// The leader has them, but no majority stores them. Followers learn this from the leader.
    pub commit: Duration,
    /// The leader has committed them, but they do not reach the log of this member.
    pub receive: Duration,
    /// This member knows that they are committed, but does not apply them.
    pub apply: Duration,
}

/// What this member and the others have found. Clones share it.
#[derive(Clone, Default)]
pub(super) struct StallWatch(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    commit: Stage,
    receive: Stage,
    apply: Stage,
    cannot_store: bool,
    received_bytes: u64,
    /// The same for each follower.
    reported_bytes: BTreeMap<MemberId, u64>,
    /// What the leader has sent last.
    leader_committed: Index,
    leader_applied: Index,
    leader_stall: Duration,
}

#[derive(Default)]
struct Stage {
    /// Changes with any progress. `None` while nothing is pending.
    mark: Option<(Index, u64)>,
    idle: Duration,
}

impl Stage {
    fn tick(&mut self, mark: Option<(Index, u64)>) {
        let is_idle = mark.is_some() && mark == self.mark;
        (self.mark, self.idle) = (
            mark,
            if is_idle {
                self.idle + TICK
            } else {
                Duration::ZERO
            },
        );
    }
}

impl StallWatch {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("no holder of this lock panics")
    }

    pub(super) fn commit_stall_ms(&self) -> u64 {
        u64::try_from(self.state().commit.idle.as_millis()).unwrap_or(u64::MAX)
    }

    pub(super) fn cannot_store(&self) -> bool {
        self.state().cannot_store
    }

    pub(super) fn received_bytes(&self) -> u64 {
        self.state().received_bytes
    }

    /// Records the answer of a follower. Returns how many bytes have arrived there since its last one.
    pub(super) fn report(&self, id: MemberId, bytes: u64) -> u64 {
        let before = self.state().reported_bytes.insert(id, bytes);
        bytes.saturating_sub(before.unwrap_or(bytes))
    }

    /// Records a request of the leader, whether or not Raft gets to it.
    pub(super) fn heard(&self, committed: Index, applied: Index, commit_stall_ms: u64) {
        let mut state = self.state();
        state.leader_committed = committed.max(state.leader_committed);
        state.leader_applied = applied.max(state.leader_applied);
        state.leader_stall = Duration::from_millis(commit_stall_ms);
    }
}

impl Consensus {
    /// Returns how long entries have made no progress.
    pub fn stalls(&self) -> Stalls {
        let state = self.service.stalls.state();
        Stalls {
            commit: state.commit.idle.max(state.leader_stall),
            receive: state.receive.idle,
            apply: state.apply.idle,
        }
    }

    /// Whether the leader sends no commit index, but has applied entries that this member has not. In openraft, a new
    /// leader may send none until an entry of its own term is committed, so [`Stalls::receive`] misses these entries.
    pub fn is_behind_new_leader(&self) -> bool {
        let applied = self.service.replica.applied_index.get();
        let state = self.service.stalls.state();
        state.leader_committed == Index(0) && state.leader_applied > applied
    }

    /// Runs until Raft stops. `inflow` is the meter of the peer port.
    pub(super) async fn watch_stalls(self, inflow: Meter) {
        let (mut led, mut was_needed) = (self.leadership(), false);
        let mut failed_at = None;
        while !self.leaders.is_stopped() {
            let (bytes, committed) = (inflow.bytes(), self.committed_index());
            clock::sleep(TICK).await;
            let (now, leads) = (self.leadership(), self.leading_term().is_some());
            let can_store = self.log_store.pace().waiting() < LOG_WAIT_MAX
                && !self.checkpoints.space().is_out();
            // A snapshot that does not fit on the disk arrives again and again, which is no progress.
            if self.service.snapshots.take_failure() {
                failed_at = Some(committed);
            }
            let is_useful = can_store && failed_at != Some(committed);
            let mut state = self.service.stalls.state();
            state.cannot_store = !can_store;
            state.received_bytes += if is_useful { inflow.bytes() - bytes } else { 0 };
            // A member that cannot save its vote hears a leader of which its Raft does not know.
            if now != led || !self.has_just_heard_leader() {
                (state.leader_committed, state.leader_applied) = Default::default();
                state.leader_stall = Duration::ZERO;
            }
            self.tick_stages(&mut state, leads);
            // A pause ends when a majority begins to need its follower.
            let is_needed = state.commit.idle >= self.election_timeout();
            let may_pause = leads && (was_needed || !is_needed);
            self.retries
                .reset_unless(|id| may_pause && (is_needed || self.replicated(id) < committed));
            (led, was_needed) = (now, is_needed);
        }
    }

    fn tick_stages(&self, state: &mut State, leads: bool) {
        let applied = self.service.replica.applied_index.get();
        let committed = self.committed_index().max(applied);
        let last = self.progress().last.map_or(Index(0), |it| it.entry_index());
        let towards_commit = || {
            let voters = self
                .leaders
                .voters()
                .into_iter()
                .map(|id| (id, self.replicated(id)));
            let lacking = voters.filter(|(_, stored)| *stored <= committed);
            let steps = lacking.flat_map(|(id, stored)| {
                [
                    stored.get(),
                    state.reported_bytes.get(&id).copied().unwrap_or(0),
                ]
            });
            (committed, steps.fold(0, u64::wrapping_add))
        };
        state
            .commit
            .tick((leads && last > committed).then(towards_commit));
        state.receive.tick(
            (state.leader_committed > committed).then_some((committed, state.received_bytes)),
        );
        state
            .apply
            .tick((committed > applied).then_some((applied, 0)));
    }
}
