//! The leader's side of changes of the members.

use std::{sync::Arc, time::Duration};

use quorate_core::{
    Command, Error,
    members::{MemberChange, MemberError, Members, Role, Rules},
};
use quorate_ids::{Index, MemberId, Term};
use quorate_replication::{
    leadership::LeadershipStatus,
    raft::{Consensus, NotChanged},
    replica::Replica,
};
use quorate_runtime::{Signal, clock, task};

use crate::{
    NodeError, RETRY_INTERVAL, Setup, leases::LeaseUpkeep, proposals::LeaderLog, reads::Reads,
};

/// A learner can be promoted if it has this part of the leader's log, in percent, as in etcd.
const READY_PERCENT: u64 = 90;

/// A connection counts as stable after five seconds, as in etcd. Scripts wait exactly that long before a change, and
/// a new connection can take 200 ms to be noticed.
const STABLE_AFTER: Duration = Duration::from_millis(4_800);

/// How often the leader checks whether joining members have caught up.
const JOINING_TICK: Duration = Duration::from_millis(100);

/// Checks changes of the members, and appends them to the log.
pub(crate) struct Reconfiguration {
    replica: Arc<Replica>,
    consensus: Consensus,
    log: Arc<LeaderLog>,
    lease_upkeep: Arc<LeaseUpkeep>,
    stopping: Signal,
}

/// The members after a change.
pub struct Changed {
    /// All members.
    pub members: Members,
    /// Log index of the change.
    pub index: Index,
}

impl Reconfiguration {
    /// Also starts the background task.
    pub(crate) fn start(
        setup: &Setup,
        log: Arc<LeaderLog>,
        lease_upkeep: Arc<LeaseUpkeep>,
    ) -> Arc<Self> {
        let reconfiguration = Arc::new(Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            log,
            lease_upkeep,
            stopping: setup.stopping.clone(),
        });
        task::spawn(reconfiguration.clone().promote_joining());
        reconfiguration
    }

    /// Returns the members, including all changes that were acknowledged before the call.
    pub(crate) async fn members(&self, reads: &Reads) -> Result<Changed, NodeError> {
        reads.barrier().await?;
        let index = self.consensus.status.last_member_change().index();
        let members = self.replica.with_state(|state| state.members().clone());
        Ok(Changed { members, index })
    }

    /// Changes the members. Waits while another change is in progress.
    ///
    /// # Errors
    /// [`NodeError::NotLeader`] if this member does not lead. A leader that is to be removed
    /// transfers its leadership first, and returns this error, too.
    pub(crate) async fn change(
        &self,
        change: &MemberChange,
        rules: Rules,
    ) -> Result<Changed, NodeError> {
        use MemberChange::{Promote, Remove, Replace};
        // These change the majority at once, and cannot be undone without the new one.
        if rules.is_strict && matches!(change, Promote { .. } | Remove { .. } | Replace { .. }) {
            self.wait_for_answers().await;
        }
        loop {
            let term = self
                .consensus
                .status
                .leading_term()
                .ok_or(NodeError::NotLeader)?;
            match self.try_change(term, change, Some(rules)).await {
                Ok(Some(changed)) => return Ok(changed),
                Ok(None) => clock::sleep(RETRY_INTERVAL).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Waits until each member has answered a request that was sent after this call, or no longer counts
    /// as connected. A frozen member fails no call, so this can take an election timeout.
    async fn wait_for_answers(&self) {
        let began_at = Some(clock::now());
        loop {
            let status = self.consensus.leaders.fresh_status().await;
            let mut followers = status.followers.values();
            if followers.all(|it| it.acknowledged_at >= began_at || it.connected_since.is_none()) {
                return;
            }
            clock::sleep(RETRY_INTERVAL).await;
        }
    }

    /// The members that have been connected for this time, including this one.
    fn connected(&self, status: &LeadershipStatus, time: Duration) -> Vec<u64> {
        let followers = status.followers.iter();
        let connected =
            followers.filter(|(_, it)| it.connected_since.is_some_and(|at| at.elapsed() >= time));
        let connected = connected.map(|(id, _)| id.get());
        connected
            .chain([self.consensus.member_id().get()])
            .collect()
    }

    /// Returns `None` if another change is in progress.
    async fn try_change(
        &self,
        term: Term,
        change: &MemberChange,
        rules: Option<Rules>,
    ) -> Result<Option<Changed>, NodeError> {
        let last = self.consensus.status.last_member_change();
        self.replica.applied_index.reached(last.index()).await;
        let status = self.consensus.leaders.fresh_status().await;
        if self.stopping.is_raised() {
            return Err(NodeError::Stopped);
        }
        let command = Command::Members(change.clone());
        let (before, is_supported) = self
            .replica
            .with_state(|state| (state.members().clone(), state.supports(&command)));
        if !is_supported {
            return Err(NodeError::NotSupported);
        }
        if let Some(rules) = rules {
            self.check(&status, &before, change, rules)
                .map_err(Error::from)?;
        }
        let members = before.with(change).map_err(Error::from)?;
        if members.voters().next().is_none() {
            // The remaining ones have not caught up yet.
            return Err(Error::from(MemberError::Unhealthy).into());
        }
        if members.get(self.consensus.member_id().get()).is_none() {
            self.hand_over().await;
            return Err(NodeError::NotLeader);
        }
        debug_assert!(
            before
                .voters()
                .filter(|id| members.get(*id).is_none())
                .count()
                + members
                    .voters()
                    .filter(|id| !before.voters().any(|old| old == *id))
                    .count()
                <= 1,
            "a change adds or removes at most one voter, so that majorities overlap: {change:?}"
        );
        let proposal = self.log.proposal(term, &command);
        let changed = self
            .consensus
            .members
            .append(term, last, proposal, members.clone());
        match changed.await {
            Ok(index) => {
                debug_assert!(
                    index > last.index(),
                    "changes of the members follow each other"
                );
                tracing::info!(index = index.get(), ?change, "members changed");
                Ok(Some(Changed { members, index }))
            }
            Err(NotChanged::Busy) => Ok(None),
            Err(NotChanged::NotLeader) => Err(NodeError::NotLeader),
            Err(NotChanged::UnknownOutcome) => Err(NodeError::LeaderFailed),
        }
    }

    fn check(
        &self,
        status: &LeadershipStatus,
        members: &Members,
        change: &MemberChange,
        rules: Rules,
    ) -> Result<(), MemberError> {
        let [stable, reachable] =
            [STABLE_AFTER, Duration::ZERO].map(|it| self.connected(status, it));
        if let MemberChange::Promote { id } = change {
            let member = members.get(*id).ok_or(MemberError::NotFound)?;
            // A learner that has stopped is in sync as long as the cluster writes little.
            let is_gone = rules.is_strict && !reachable.contains(id);
            if !member.is_voter() && (is_gone || !self.is_in_sync(MemberId(*id))) {
                return Err(MemberError::LearnerNotReady);
            }
        }
        rules.check(members, change, &stable, &reachable)
    }

    /// Whether a learner has most of the leader's log.
    fn is_in_sync(&self, id: MemberId) -> bool {
        let replicated = self.consensus.status.replicated(id);
        let last = self.consensus.status.replicated(self.consensus.member_id());
        replicated > Index(0) && replicated.get() * 100 >= last.get() * READY_PERCENT
    }

    /// Transfers leadership, so that the cluster need not wait for an election timeout.
    async fn hand_over(&self) {
        let Some(successor) = self.consensus.leaders.fresh_status().await.successor else {
            return;
        };
        self.lease_upkeep.flush_renewals().await;
        self.consensus.leaders.transfer(successor).await;
        let done = self.consensus.leaders.wait_until_led_by(successor);
        let _ = clock::timeout(self.consensus.election_timeout(), done).await;
    }

    /// Gives joining members their vote as soon as they have caught up, while this member leads.
    async fn promote_joining(self: Arc<Self>) {
        let mut last_before = Index::MAX;
        while !self.stopping.is_raised() {
            clock::sleep(JOINING_TICK).await;
            let Some(term) = self.consensus.status.leading_term() else {
                continue;
            };
            // Later entries don't count, since there may be new ones all the time.
            let has_caught_up = |id| self.consensus.status.replicated(id) >= last_before;
            let joining = self.replica.with_state(|state| {
                let is_joining = |id| {
                    let member = state.members().get(id);
                    member.is_some_and(|member| member.role == Role::Joining)
                };
                let reachable = self.connected(&self.consensus.leaders.status(), Duration::ZERO);
                reachable
                    .into_iter()
                    .find(|id| is_joining(*id) && has_caught_up(MemberId(*id)))
            });
            last_before = self.consensus.status.replicated(self.consensus.member_id());
            if let Some(id) = joining {
                let change = MemberChange::GrantVote { id };
                if let Err(error) = self.try_change(term, &change, None).await {
                    tracing::debug!(%error, "cannot give a joining member its vote yet");
                }
            }
        }
    }
}
