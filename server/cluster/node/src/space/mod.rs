//! Handles a full disk, and a state that has reached its quota or would outgrow the memory. The member
//! raises its NOSPACE alarm for the cluster, refuses writes that need space until all members have
//! applied the alarm, and clears it when there is enough space again. A member with a full disk raises
//! no alarm while the [`others`] can do without it, and a serving learner never does. While the others serve, such a
//! member sends its gRPC clients away, because Go's client avoids only the members that it cannot connect to.
//!
//! [`room`] decides about the alarm. A member never clears one that a client has raised. The leader clears the
//! alarm of a member that was removed, or that the cluster does without.

mod others;
mod prefixes;
mod quota;
mod room;

use std::{
    mem,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use quorate_core::{
    Command, Error,
    alarm::{Alarm, AlarmAction, AlarmKind},
    auth::Author,
};
use quorate_ids::MemberId;
use quorate_probe::probe;
use quorate_replication::{raft::Consensus, replica::Replica};
use quorate_runtime::{Changes, Signal, Switch, clock};
use quorate_storage::Space;

use self::{
    others::{Others, ReportedLeader},
    quota::Quota,
    room::{Level, RaisedBy, Room, Shortage, Usage},
};
pub(super) use self::{prefixes::PrefixQuotas, room::DiskSpace};
pub use self::{
    prefixes::quotas_to_wire,
    quota::{lease_cost, put_cost},
};
use super::{NodeError, Setup, proposals::Proposer, reads::Reads, survey::Survey};

/// How often the available space is checked.
const SPACE_TICK: Duration = Duration::from_millis(100);

/// The leader clears the alarm of a member that was absent at this many checks in a row.
const ABSENT_TICKS: u32 = 50;

/// The bytes of the state at the last check. `None` until the entries from before the start are applied.
struct LastSize(Option<u64>);

impl LastSize {
    fn notice_growth(&mut self, bytes: u64) -> bool {
        self.0
            .as_mut()
            .is_some_and(|last| mem::replace(last, bytes) < bytes)
    }
}

/// Refuses writes that need space while there is none, and maintains the alarm about it.
pub(super) struct SpaceGuard {
    replica: Arc<Replica>,
    consensus: Consensus,
    survey: Survey,
    proposer: Arc<Proposer>,
    reads: Arc<Reads>,
    /// What a full disk means at present.
    full_disk: Mutex<DiskSpace>,
    /// Announces each check of the disk.
    judged: Changes,
    /// See [`Node::sends_clients_away`](super::Node::sends_clients_away).
    pub(super) sends_clients_away: Switch,
    /// Space on the disk.
    space: Space,
    quota: Quota,
    /// The same for the part of the state that is in memory.
    memory: Quota,
    /// See [`NodeOptions::serves_as_learner`](crate::NodeOptions::serves_as_learner).
    serves_as_learner: bool,
    /// Whether commands have to be checked because of an alarm.
    refusing: AtomicBool,
    /// The alarm that this member raises.
    alarm: Alarm,
    /// Announces that the alarm is raised.
    raised: Changes,
    request_timeout: Duration,
    stopping: Signal,
}

impl SpaceGuard {
    pub(super) fn new(
        setup: &Setup,
        space: Space,
        proposer: Arc<Proposer>,
        reads: Arc<Reads>,
    ) -> Arc<Self> {
        Arc::new(Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            survey: Survey::new(setup),
            proposer,
            reads,
            full_disk: Mutex::new(DiskSpace::Unjudged),
            judged: Changes::default(),
            sends_clients_away: Switch::default(),
            space,
            quota: Quota::new(setup.options.quota_bytes),
            memory: Quota::new(Some(setup.options.state_memory_bytes_max)),
            serves_as_learner: setup.options.serves_as_learner,
            refusing: AtomicBool::new(false),
            alarm: Alarm {
                kind: AlarmKind::NoSpace,
                member_id: setup.options.member_id.get(),
            },
            raised: Changes::default(),
            request_timeout: setup.options.limits.request_timeout,
            stopping: setup.stopping.clone(),
        })
    }

    /// Checks the available space until the server stops.
    pub(super) async fn run(self: Arc<Self>) {
        let (mut room, mut others) = (Room::Tight, Others::new(self.survey.clone()));
        let (mut last_size, mut lacked_memory) = (LastSize(None), false);
        let (was_raised, mut absent) = (self.is_raised(), None);
        while !self.stopping.is_raised() {
            clock::sleep(SPACE_TICK).await;
            self.look_at_others(&mut others).await;
            if last_size.0.is_none() && !self.space.is_out() && self.reads.barrier().await.is_ok() {
                probe!(AlarmAppliedLate if self.is_raised() && !was_raised);
                last_size = LastSize(Some(self.replica.size_bytes()));
            }
            let has_grown = last_size.notice_growth(self.replica.size_bytes());
            self.look_at_alarms();
            room = room.next(self.usage(has_grown), clock::now());
            if let Some(action) = self.due_action(room, others.leader()).await {
                self.tell_unknown_leader(others.leader(), action);
                room = self.set_own_alarm(action, room).await;
            }
            self.warn_as_learner(&mut lacked_memory);
            if self.consensus.status.leading_term().is_some() {
                self.clear_alarm_of_removed().await;
            }
            absent = self.clear_alarm_of_absent(room, absent).await;
        }
    }

    pub(super) fn disk(&self) -> DiskSpace {
        match self.space.is_out() {
            true => *self.full_disk(),
            false => DiskSpace::Free,
        }
    }

    /// The members that have raised their alarm themselves.
    pub(super) fn automatic_alarms(&self) -> Vec<u64> {
        self.replica.with_state(|state| {
            let manual = self.replica.manual_alarms.get();
            let raised = state.alarms().filter(|it| it.kind == AlarmKind::NoSpace);
            raised
                .map(|it| it.member_id)
                .filter(|id| !manual.contains(id))
                .collect()
        })
    }

    /// The limits of a serving learner do not stop the cluster. The voters raise their own alarms.
    fn is_serving_learner(&self) -> bool {
        self.serves_as_learner
            && self.replica.with_state(|state| {
                let own = state.members().get(self.alarm.member_id);
                own.is_some_and(|it| !it.is_voter())
            })
    }

    /// Whether the state has reached the memory limit of this serving learner.
    pub(super) fn outgrows_memory(&self) -> bool {
        self.memory.is_reached(self.replica.memory_bytes()) && self.is_serving_learner()
    }

    fn warn_as_learner(&self, lacks_memory: &mut bool) {
        if !mem::replace(lacks_memory, self.outgrows_memory()) && *lacks_memory {
            tracing::warn!(
                code = "learner-out-of-memory",
                memory_bytes = self.replica.memory_bytes(),
                "the keys and small values outgrow the memory of this learner, and the cluster goes \
                 on; restart it with more memory and a higher --memory-limit"
            );
        }
    }

    fn full_disk(&self) -> MutexGuard<'_, DiskSpace> {
        self.full_disk
            .lock()
            .expect("no holder of this lock panics")
    }

    async fn look_at_others(&self, others: &mut Others) {
        let verdict = others.judge(self.space.is_out()).await;
        let before = mem::replace(&mut *self.full_disk(), verdict);
        self.judged.announce();
        (self.sends_clients_away).set(verdict == DiskSpace::FailsAlone && others.serve());
        if before != verdict && verdict == DiskSpace::FailsAlone {
            probe!(DiskFullAlone);
            tracing::warn!(
                code = "disk-full",
                "the disk is full, and the other members go on without this one, which sends its \
                 clients to them; free space, extend the disk, or replace the member"
            );
        }
    }

    /// Changes the alarm of this member through a leader that it knows only from a report.
    fn tell_unknown_leader(&self, reported: Option<&ReportedLeader>, action: AlarmAction) {
        let known = self.consensus.leaders.current().leader;
        if let Some(&ReportedLeader { id, term, .. }) = reported.filter(|it| Some(it.id) != known) {
            let alarm = self.alarm;
            (self.proposer).send_unanswered(id, term, &Command::Alarm { action, alarm });
        }
    }

    /// A member is often replaced because its disk is too small. It then cannot clear its alarm itself.
    async fn clear_alarm_of_removed(&self) {
        let left = self.replica.with_state(|state| {
            let mut alarms = state.alarms().filter(|it| it.kind == AlarmKind::NoSpace);
            alarms.find(|it| state.members().is_removed(it.member_id))
        });
        let Some(alarm) = left else {
            return;
        };
        probe!(AlarmOfRemovedMember);
        self.clear_alarm_of_other(alarm, "was removed").await;
    }

    /// Nor can a member that is down or cut off, and its alarm would stop a sound majority. Any other member that
    /// lacks space raises its own. Takes and returns such a member, with the number of checks that have missed it.
    async fn clear_alarm_of_absent(
        &self,
        room: Room,
        before: Option<(u64, u32)>,
    ) -> Option<(u64, u32)> {
        self.consensus
            .status
            .leading_term()
            .filter(|_| matches!(room, Room::Enough { .. }))?;
        let is_absent = |id: &u64| {
            *id != self.alarm.member_id
                && !self.consensus.leaders.status().is_reached_by(MemberId(*id))
        };
        let member_id = self.automatic_alarms().into_iter().find(is_absent)?;
        let ticks = before
            .filter(|it| it.0 == member_id)
            .map_or(1, |it| it.1 + 1);
        if ticks < ABSENT_TICKS {
            return Some((member_id, ticks));
        }
        let alarm = Alarm {
            member_id,
            ..self.alarm
        };
        self.clear_alarm_of_other(alarm, "is down or cut off").await;
        None
    }

    async fn clear_alarm_of_other(&self, alarm: Alarm, why: &str) {
        let action = AlarmAction::Deactivate;
        let command = Command::Alarm { action, alarm };
        let cleared = self.proposer.propose(&Author::Member, &command).await;
        if cleared.is_ok() {
            let member = format!("{:x}", alarm.member_id);
            tracing::info!(member, "NOSPACE alarm cleared: the member {why}");
        }
    }

    fn look_at_alarms(&self) {
        let any = (self.replica).with_state(|state| state.alarms().next().is_some());
        self.refusing.store(any, Ordering::Relaxed);
        if self.is_raised() {
            self.alarm_is_raised();
        }
    }

    fn usage(&self, has_grown: bool) -> Usage {
        let level = |limit: &Quota, bytes: u64| match self.is_serving_learner() {
            true => Level::Low,
            false => limit.level(bytes, has_grown),
        };
        Usage {
            disk: self.disk(),
            quota: level(&self.quota, self.replica.size_bytes()),
            memory: level(&self.memory, self.replica.memory_bytes()),
        }
    }

    /// Returns how the alarm has to change. It is cleared only on current evidence: after a read barrier, or, since
    /// a member with a full log applies nothing, by the report of the `leader`.
    async fn due_action(&self, room: Room, leader: Option<&ReportedLeader>) -> Option<AlarmAction> {
        let decide = |room: Room| {
            let automatic =
                leader.map_or_else(|| self.automatic_alarms(), |it| it.automatic_alarms.clone());
            let raised_by = match (automatic.contains(&self.alarm.member_id), self.is_raised()) {
                (true, _) => RaisedBy::Member,
                (false, true) => RaisedBy::Client,
                (false, false) => RaisedBy::Nobody,
            };
            room.action(raised_by, clock::now())
        };
        match decide(room)? {
            AlarmAction::Deactivate if leader.is_none() => {
                self.reads.barrier().await.ok()?;
                decide(room.next(self.usage(false), clock::now()))
                    .filter(|it| *it == AlarmAction::Deactivate)
            }
            action => Some(action),
        }
    }

    /// Whether the alarm for this member is raised.
    fn is_raised(&self) -> bool {
        self.replica
            .with_state(|state| state.alarms().any(|alarm| alarm == self.alarm))
    }

    /// Called when the alarm is raised.
    fn alarm_is_raised(&self) {
        self.quota.alarm_is_raised();
        self.memory.alarm_is_raised();
        self.raised.announce();
    }

    /// Also returns when the state shows the change. A member whose disk was full often gets its own command as part of
    /// a snapshot. It then learns no outcome, and would not look at its disk until the proposal has timed out.
    async fn propose_own_alarm(&self, action: AlarmAction) -> Result<(), NodeError> {
        let (alarm, applied) = (self.alarm, self.replica.applied_index.get());
        let command = Command::Alarm { action, alarm };
        let is_shown = || {
            let is_as_wanted = self.is_raised() == (action == AlarmAction::Activate);
            is_as_wanted && self.replica.applied_index.get() > applied
        };
        let mut proposed = pin!(self.proposer.propose(&Author::Member, &command));
        loop {
            match clock::timeout(SPACE_TICK, &mut proposed).await {
                Ok(outcome) => return outcome.map(drop),
                Err(_) if is_shown() => return Ok(()),
                Err(_) => {}
            }
        }
    }

    /// Returns the next state.
    async fn set_own_alarm(&self, action: AlarmAction, room: Room) -> Room {
        match (self.propose_own_alarm(action).await, room) {
            (Ok(()), Room::Short(cause)) => {
                self.alarm_is_raised();
                tracing::warn!(
                    code = "nospace-alarm",
                    %cause,
                    "NOSPACE alarm raised: writes are refused until space is freed"
                );
                if cause == Shortage::Memory {
                    tracing::warn!(
                        code = "out-of-memory",
                        memory_bytes = self.replica.memory_bytes(),
                        "the keys and small values would outgrow the memory; compact or delete keys, \
                         or restart the member with more memory and a higher --memory-limit"
                    );
                }
            }
            (Ok(()), _) => {
                tracing::info!("NOSPACE alarm cleared: there is enough space again");
                // The last report of the leader still has the alarm.
                return Room::Tight;
            }
            (Err(error), _) => {
                tracing::debug!(%error, "cannot change the NOSPACE alarm yet");
            }
        }
        room
    }

    /// Refuses a command that exceeds the quota, that would be refused when it is applied because
    /// of an alarm, or that needs space while the disk is full.
    pub(super) async fn check(&self, command: &Command) -> Result<(), NodeError> {
        self.check_quota(quota::cost(command)).await?;
        // Check the disk immediately, not only at regular intervals. Otherwise a fast client could
        // use up the reserved space, which is needed for the alarm itself.
        if !self.refusing.load(Ordering::Relaxed) && !self.space.is_out() {
            return Ok(());
        }
        self.replica
            .with_state(|state| state.check_alarms(command))?;
        if !self.space.is_out() || !command.takes_space() {
            return Ok(());
        }
        let judged = self
            .judged
            .until(|| Some(self.disk()).filter(|it| *it != DiskSpace::Unjudged));
        match Box::pin(clock::timeout(self.request_timeout, judged)).await {
            Ok(DiskSpace::Free) => Ok(()),
            Ok(DiskSpace::FailsAlone) => Err(NodeError::DiskFull),
            _ => Err(Error::NoSpace.into()),
        }
    }

    /// See [`Node::check_quota`](super::Node::check_quota).
    pub(super) async fn check_quota(&self, cost: u64) -> Result<(), NodeError> {
        let full = if !self.quota.has_room(self.replica.size_bytes(), cost) {
            probe!(QuotaReached);
            &self.quota
        } else if !self.memory.has_room(self.replica.memory_bytes(), cost) {
            probe!(MemoryLimitReached);
            &self.memory
        } else {
            return Ok(());
        };
        if self.is_serving_learner() {
            return Ok(());
        }
        if !self.is_raised() {
            full.refuse();
            let raised = self.raised.until(|| self.is_raised().then_some(()));
            let raised = self.stopping.unless_raised(raised);
            // Without a majority, the alarm cannot be raised, but there is still no space.
            let _ = Box::pin(clock::timeout(self.request_timeout, raised)).await;
        }
        Err(Error::NoSpace.into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ignores_growth_until_the_log_is_replayed() {
        let mut own = LastSize(None);
        assert!(!own.notice_growth(10));
        assert!(!own.notice_growth(20));
        own = LastSize(Some(30));
        assert!(!own.notice_growth(30));
        assert!(own.notice_growth(31));
        assert!(!own.notice_growth(5));
        assert!(own.notice_growth(6));
    }
}
