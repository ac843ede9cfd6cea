//! Measures how long pending entries have made no progress on their way to the state. Heartbeats do not show
//! that, since they need no disk.
//!
//! Followers send with their answers how many bytes have arrived, so a large entry on a slow link makes progress.
//! These bytes confirm no read and no keep-alive. Likewise, a member that computes the effect of an entry is busy,
//! and not stalled, however long that takes: all members have to do the same work, so no other would serve better.

use std::time::Duration;

use quorate_ids::{Index, MemberId};

use super::{LeaderRequest, Leadership, context::Context, timers::Timer};

/// How often the progress is measured.
pub(super) const TICK: Duration = Duration::from_millis(250);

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
    /// A leader has committed them, but they do not reach the log of this member.
    pub receive: Duration,
    /// This member knows that they are committed, but does not apply them.
    pub apply: Duration,
}

#[derive(Default)]
pub(super) struct StallWatch {
    commit: Stage,
    receive: Stage,
    apply: Stage,
    pub(super) cannot_store: bool,
    /// The bytes that have arrived while this member could store them.
    pub(super) received_bytes: u64,
    /// The commit index at which a snapshot could not be stored.
    failed_at: Option<Index>,
    previous: Previous,
    /// The highest index that any leader has committed or applied, as far as this member knows. It stays committed in
    /// all later terms, although a new leader may send no commit index until an entry of its own is committed.
    known_committed: Index,
    /// [`Stalls::commit`] as the leader has sent it last.
    leader_commit_stall: Duration,
}

/// What was known at the previous tick.
#[derive(Default)]
struct Previous {
    leadership: Leadership,
    committed: Index,
    inflow_bytes: u64,
    failed_snapshots: u64,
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
        self.idle = if is_idle {
            self.idle + TICK
        } else {
            Duration::ZERO
        };
        self.mark = mark;
    }
}

impl StallWatch {
    pub(super) fn get(&self) -> Stalls {
        Stalls {
            commit: self.commit.idle.max(self.leader_commit_stall),
            receive: self.receive.idle,
            apply: self.apply.idle,
        }
    }

    /// [`Stalls::commit`] as this member measures it while it leads.
    pub(super) fn own_commit_stall(&self) -> Duration {
        self.commit.idle
    }

    /// Records a request of the leader, whether or not Raft gets to it.
    pub(super) fn heard(&mut self, request: &LeaderRequest) {
        self.known_committed = (self.known_committed).max(request.committed.max(request.applied));
        self.leader_commit_stall = request.note.commit_stall;
    }

    pub(super) fn measure(&mut self, cx: &mut Context) {
        cx.wake_in(Timer::Progress, TICK);
        let (facts, previous) = (&cx.facts, &self.previous);
        self.cannot_store = facts.disk.waiting >= LOG_WAIT_MAX || facts.disk.is_full;
        // A snapshot that does not fit on the disk arrives again and again, which is no progress.
        if facts.disk.failed_snapshots > previous.failed_snapshots {
            self.failed_at = Some(previous.committed);
        }
        if !self.cannot_store && self.failed_at != Some(previous.committed) {
            self.received_bytes += facts.inflow_bytes - previous.inflow_bytes;
        }
        // A member that cannot save its vote hears a leader of which its Raft does not know.
        if cx.leadership() != previous.leadership || !cx.has_just_heard_leader() {
            self.leader_commit_stall = Duration::ZERO;
        }
        self.previous = Previous {
            leadership: cx.leadership(),
            committed: facts.committed,
            inflow_bytes: facts.inflow_bytes,
            failed_snapshots: facts.disk.failed_snapshots,
        };

        let (applied, committed) = (facts.applied, facts.committed.max(facts.applied));
        let has_uncommitted = facts.last.is_some_and(|it| it.entry_index() > committed);
        let steps = || (committed, steps_towards_commit(cx, committed));
        self.commit
            .tick((facts.leads && has_uncommitted).then(steps));
        let is_behind = self.known_committed > committed;
        (self.receive).tick(is_behind.then_some((committed, self.received_bytes)));
        let mark = (committed > applied).then_some((applied, 0));
        if !facts.is_computing || mark != self.apply.mark {
            self.apply.tick(mark);
        }
    }
}

/// Returns a number that changes whenever a voter that lacks the next entry stores or receives anything.
fn steps_towards_commit(cx: &Context, committed: Index) -> u64 {
    let steps = |id: &MemberId| {
        let (peer, stored) = (cx.peer(*id), cx.peer(*id).replication.stored);
        let received_bytes = peer.report().map_or(0, |it| it.received_bytes);
        (stored <= committed).then_some(stored.get().wrapping_add(received_bytes))
    };
    let steps = cx.facts.voters.iter().filter_map(steps);
    steps.fold(0, u64::wrapping_add)
}
