//! Handles a full disk, and a state that has reached its quota or would outgrow the memory. The member
//! raises its NOSPACE alarm for the cluster, refuses writes that need space until all members have
//! applied the alarm, and clears it when there is enough space again. A member with a full disk raises
//! no alarm while the [`others`] can do without it, and a serving learner never does.
//!
//! Alarms are part of the replicated state, not of this process. A member clears the alarm that it
//! has raised itself since it was started. It also clears an alarm for itself that exists at its
//! start, because its previous process may have raised it. So an alarm that was raised manually for
//! a member with enough space must be raised again after that member restarts. The leader clears the
//! alarm of a member that was removed. Other alarms are never changed.

mod others;
mod prefixes;
mod quota;

use std::{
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
    probe,
};
use quorate_replication::{peers::Peers, raft::Consensus, replica::Replica};
use quorate_runtime::{Changes, Signal, clock};
use quorate_storage::Space;

pub(super) use self::prefixes::PrefixQuotas;
use self::{
    others::{FullDisk, Others, ReportedLeader},
    quota::Quota,
};
pub use self::{
    prefixes::quotas_to_wire,
    quota::{lease_cost, put_cost},
};
use super::{NodeError, Setup, proposals::Proposer, reads::Reads};

/// How often the available space is checked.
const SPACE_TICK: Duration = Duration::from_millis(100);

/// How long there must be enough space before the alarm is cleared. The disk needs space for one
/// segment of the log; for the quota, see
/// [`Quota::has_room_again`].
const ROOM_MIN_TIME: Duration = Duration::from_secs(2);

/// State of this member's alarm.
#[derive(Default)]
struct OwnAlarm {
    /// Whether this member has checked for an alarm that existed at its start.
    is_settled: bool,
    /// Whether this member may clear the alarm.
    is_own: bool,
    /// Whether the state is too large for the memory.
    lacks_memory: bool,
    room_since: Option<clock::Instant>,
    /// Size of the state at the last check, bytes. `None` until all entries are applied that were
    /// in the log at the start.
    size_bytes: Option<u64>,
}

impl OwnAlarm {
    /// Whether the state has grown since the last check.
    fn notice_growth(&mut self, size_bytes: u64) -> bool {
        let before = self.size_bytes;
        self.size_bytes = self.is_settled.then_some(size_bytes);
        before.is_some_and(|before| size_bytes > before)
    }
}

/// Refuses writes that need space while there is none, and maintains the alarm about it.
pub(super) struct SpaceGuard {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    proposer: Arc<Proposer>,
    reads: Arc<Reads>,
    /// `None` while there is space, and until the others were asked.
    full_disk: Mutex<Option<FullDisk>>,
    /// Announces each check of the disk.
    judged: Changes,
    /// Space on the disk.
    space: Space,
    quota: Quota,
    /// The same for the part of the state that is in memory.
    memory: Quota,
    /// See [`NodeOptions::serves_as_learner`](crate::NodeOptions::serves_as_learner).
    serves_as_learner: bool,
    /// Whether commands have to be checked because of an alarm or a full disk.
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
            peers: setup.peers.clone(),
            proposer,
            reads,
            full_disk: Mutex::default(),
            judged: Changes::default(),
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
        let mut own = OwnAlarm::default();
        let was_raised = self.is_raised();
        let (replica, peers) = (self.replica.clone(), self.peers.clone());
        let mut others = Others::new(replica, self.consensus.clone(), peers);
        while !self.stopping.is_raised() {
            clock::sleep(SPACE_TICK).await;
            self.look_at_others(&mut others).await;
            if !own.is_settled {
                self.look_for_own_alarm(&mut own).await;
                probe!(AlarmAppliedLate if own.is_settled && self.is_raised() && !was_raised);
            }
            // With a full log, this member cannot check for an alarm from before its restart, so it assumes one.
            let is_reported = others.leader().is_some_and(|it| it.has_alarm);
            own.is_own |= is_reported && !own.is_settled && self.is_full_alone();
            if let Some(action) = self.look_at_space(&mut own) {
                self.tell_unknown_leader(others.leader(), action);
                self.set_own_alarm(action, &mut own).await;
            }
            if self.consensus.leading_term().is_some() {
                self.clear_alarm_of_removed().await;
            }
        }
    }

    /// Whether the disk is full, and the others go on without this member.
    pub(super) fn is_full_alone(&self) -> bool {
        *self.full_disk() == Some(FullDisk::FailsAlone)
    }

    /// The limits of a serving learner do not stop the cluster. The voters raise their own alarms.
    fn is_serving_learner(&self) -> bool {
        self.serves_as_learner
            && self.replica.with_state(|state| {
                let own = state.members().get(self.alarm.member_id);
                own.is_some_and(|it| !it.is_voter())
            })
    }

    /// See [`Node::outgrows_memory`](super::Node::outgrows_memory).
    pub(super) fn outgrows_memory(&self) -> bool {
        self.memory.is_reached(self.replica.memory_bytes()) && self.is_serving_learner()
    }

    fn look_at_space_as_learner(&self, own: &mut OwnAlarm) -> Option<AlarmAction> {
        let lacked_memory = std::mem::replace(&mut own.lacks_memory, self.outgrows_memory());
        if own.lacks_memory && !lacked_memory {
            tracing::warn!(
                code = "learner-out-of-memory",
                memory_bytes = self.replica.memory_bytes(),
                "the keys and small values outgrow the memory of this learner, and the cluster goes \
                 on; restart it with more memory and a higher --memory-limit"
            );
        }
        (own.is_own && self.is_raised()).then_some(AlarmAction::Deactivate)
    }

    fn full_disk(&self) -> MutexGuard<'_, Option<FullDisk>> {
        self.full_disk
            .lock()
            .expect("no holder of this lock panics")
    }

    async fn look_at_others(&self, others: &mut Others) {
        let verdict = others.judge(self.space.is_out()).await;
        let before = std::mem::replace(&mut *self.full_disk(), verdict);
        self.judged.announce();
        if before != verdict && self.is_full_alone() {
            probe!(DiskFullAlone);
            tracing::warn!(
                code = "disk-full",
                "the disk is full, and the other members go on without this one; free space, extend the \
                 disk, or replace the member"
            );
        }
    }

    /// Changes the alarm of this member through a leader that it knows only from a report.
    fn tell_unknown_leader(&self, reported: Option<ReportedLeader>, action: AlarmAction) {
        let known = self.consensus.leadership().leader;
        if let Some(ReportedLeader { id, term, .. }) = reported.filter(|it| Some(it.id) != known) {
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
        let action = AlarmAction::Deactivate;
        let command = Command::Alarm { action, alarm };
        let cleared = self.proposer.propose(&Author::Member, &command).await;
        if cleared.is_ok() {
            let member = format!("{:x}", alarm.member_id);
            tracing::info!(member, "NOSPACE alarm cleared: the member was removed");
        }
    }

    /// Returns how the alarm has to change, if at all.
    fn look_at_space(&self, own: &mut OwnAlarm) -> Option<AlarmAction> {
        let is_out = self.space.is_out();
        let is_raised = self.is_raised();
        let any = (self.replica).with_state(|state| state.alarms().next().is_some());
        self.refusing.store(is_out || any, Ordering::Relaxed);
        if is_raised {
            self.alarm_is_raised();
        }
        if self.is_serving_learner() {
            return self.look_at_space_as_learner(own);
        }
        let (size_bytes, memory_bytes) = (self.replica.size_bytes(), self.replica.memory_bytes());
        // Writes accepted by members with a larger quota can exceed the quota of this one. A member
        // that starts above its quota raises the alarm only after the first write, like etcd.
        let has_grown = own.notice_growth(size_bytes);
        let is_full =
            |quota: &Quota, bytes| quota.has_refused() || has_grown && quota.is_reached(bytes);
        own.lacks_memory = is_full(&self.memory, memory_bytes);
        let stops_all = *self.full_disk() == Some(FullDisk::StopsAll);
        if stops_all || is_full(&self.quota, size_bytes) || own.lacks_memory {
            own.room_since = None;
            return (!is_raised).then_some(AlarmAction::Activate);
        }
        let has_room =
            self.quota.has_room_again(size_bytes) && self.memory.has_room_again(memory_bytes);
        if !has_room || is_out && !self.is_full_alone() {
            own.room_since = None;
            return None;
        }
        let since = *own.room_since.get_or_insert_with(clock::now);
        // A member whose log is full does not apply its own alarm.
        let may_be_raised = is_raised || self.is_full_alone();
        let may_clear = may_be_raised && own.is_own && since.elapsed() >= ROOM_MIN_TIME;
        may_clear.then_some(AlarmAction::Deactivate)
    }

    /// Checks for an alarm that this member's previous process has raised. Its entry may be in the
    /// log, but not yet known to be committed, so this needs a read barrier.
    async fn look_for_own_alarm(&self, own: &mut OwnAlarm) {
        if self.reads.barrier().await.is_ok() {
            own.is_settled = true;
            own.is_own |= self.is_raised();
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

    async fn set_own_alarm(&self, action: AlarmAction, own: &mut OwnAlarm) {
        let alarm = self.alarm;
        // If someone else raises the same alarm in the meantime, this has no effect.
        own.is_own |= action == AlarmAction::Activate;
        let command = Command::Alarm { action, alarm };
        match (
            self.proposer.propose(&Author::Member, &command).await,
            action,
        ) {
            (Ok(_), AlarmAction::Activate) => {
                self.alarm_is_raised();
                tracing::warn!(
                    code = "nospace-alarm",
                    "NOSPACE alarm raised: writes are refused until space is freed"
                );
                if own.lacks_memory {
                    tracing::warn!(
                        code = "out-of-memory",
                        memory_bytes = self.replica.memory_bytes(),
                        "the keys and small values would outgrow the memory; compact or delete keys, \
                         or restart the member with more memory and a higher --memory-limit"
                    );
                }
            }
            (Ok(_), AlarmAction::Deactivate) => {
                own.is_own = false;
                tracing::info!("NOSPACE alarm cleared: there is enough space again");
            }
            (Err(error), _) => {
                tracing::debug!(%error, "cannot change the NOSPACE alarm yet");
            }
        }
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
        let judged = self.judged.until(|| match self.space.is_out() {
            true => self.full_disk().map(Some),
            false => Some(None),
        });
        match Box::pin(clock::timeout(self.request_timeout, judged)).await {
            Ok(None) => Ok(()),
            Ok(Some(FullDisk::FailsAlone)) => Err(NodeError::DiskFull),
            Ok(Some(FullDisk::StopsAll)) | Err(_) => Err(Error::NoSpace.into()),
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
        let mut own = OwnAlarm::default();
        assert!(!own.notice_growth(10));
        assert!(!own.notice_growth(20));
        own.is_settled = true;
        assert!(!own.notice_growth(30));
        assert!(!own.notice_growth(30));
        assert!(own.notice_growth(31));
        assert!(!own.notice_growth(5));
        assert!(own.notice_growth(6));
    }
}
