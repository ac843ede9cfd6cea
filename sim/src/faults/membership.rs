//! Changes of the cluster's members by an operator.

use std::{sync::Arc, time::Duration};

use madsim::{
    runtime::Handle,
    time::{TimeHandle, sleep},
};
use quorate_core::members::{MemberChange, Role, Rules};
use tokio::sync::RwLock;

use super::{
    Setup,
    roster::{POLL, Roster},
};
use crate::{
    cluster::Cluster,
    history::ProcessEvent,
    plan::{MemberStep, Plan, Target},
    recorder::Recorder,
};

/// The checks that protect the quorum are disabled, so that changes also happen during faults.
const RULES: Rules = Rules {
    is_strict: false,
    learners_max: usize::MAX,
};

/// How long the operator waits until a new member takes part.
const JOIN_TIME: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Membership {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    patience: Duration,
    member_changes: Arc<RwLock<()>>,
    roster: Roster,
}

impl Membership {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            patience: setup.patience,
            member_changes: setup.member_changes.clone(),
            roster: Roster::new(setup),
        }
    }

    /// Does nothing while a member is replaced.
    pub(super) async fn change_member(&self, target: Target, step: MemberStep) {
        let Ok(_change) = self.member_changes.try_read() else {
            return;
        };
        let number = self.cluster.resolve(target);
        match step {
            MemberStep::Add => self.add_member(number, false).await,
            MemberStep::AddLearner => self.add_member(number, true).await,
            MemberStep::Promote => self.promote_member(number).await,
            MemberStep::Remove => self.remove_member(number).await,
        }
    }

    /// Lets a member fail for good, and replaces it by a new one.
    pub(super) async fn replace_member(&self, target: Target, by: u64) {
        let _change = self.member_changes.write().await;
        // After this, earlier changes are applied or lost.
        let Some(members) = self.roster.written_members().await else {
            return;
        };
        let number = self.cluster.resolve(target);
        let failed = self.cluster.member(number);
        let voters: Vec<u64> = members.voters().collect();
        let id = failed.member_id().filter(|id| voters.contains(id));
        // Two of three voters can elect a leader that has everything, but one of two cannot.
        let (Some(id), 3..) = (id, voters.len()) else {
            return;
        };
        if self.cluster.member(by).was_invited() || failed.is_down() {
            return;
        }
        self.recorder.process(number, ProcessEvent::Fails);
        failed.fail();
        let peer_urls = vec![crate::cluster::peer_url(by)];
        let change = MemberChange::Replace {
            removed: id,
            id: by,
            peer_urls: peer_urls.clone(),
        };
        while self.roster.newest_members().get(by).is_none() {
            if TimeHandle::current().elapsed() > self.patience {
                return;
            }
            self.change_members(change.clone()).await;
            sleep(POLL).await;
        }
        self.recorder
            .note(format!("n{number} was replaced by n{by}"));
        self.join_member(by, &peer_urls).await;
    }

    /// Adds a member that does not exist yet, and starts it.
    async fn add_member(&self, number: u64, is_learner: bool) {
        let member = self.cluster.member(number);
        if member.was_invited() {
            return;
        }
        let peer_urls = vec![crate::cluster::peer_url(number)];
        let change = MemberChange::Add {
            id: number,
            peer_urls: peer_urls.clone(),
            is_learner,
        };
        self.recorder.note(format!("n{number} is added"));
        self.change_members(change).await;
        self.join_member(number, &peer_urls).await;
    }

    /// Starts a member when it is listed. If the outcome of the request is unknown, it may be added
    /// later.
    async fn join_member(&self, number: u64, peer_urls: &[String]) {
        let member = self.cluster.member(number);
        let deadline = TimeHandle::current().elapsed() + JOIN_TIME;
        while TimeHandle::current().elapsed() < deadline && member.server().is_none() {
            let members = self.roster.newest_members();
            let is_listed = members.iter().any(|other| other.peer_urls == peer_urls);
            if is_listed && member.may_join() {
                member.join(&members);
            }
            sleep(POLL).await;
        }
    }

    /// Makes a learner a voter.
    async fn promote_member(&self, number: u64) {
        if let Some(id) = self.cluster.member(number).member_id() {
            self.recorder.note(format!("n{number} is promoted"));
            self.change_members(MemberChange::Promote { id }).await;
        }
    }

    /// Removes a member, which must stop then.
    async fn remove_member(&self, number: u64) {
        if let Some(id) = self.cluster.member(number).member_id() {
            self.recorder.note(format!("n{number} is removed"));
            self.change_members(MemberChange::Remove { id }).await;
        }
    }

    /// Sends a change to the leader, or to another running member if there is none.
    async fn change_members(&self, change: MemberChange) {
        let all = self
            .roster
            .leading()
            .into_iter()
            .chain(1..=self.cluster.len());
        let mut running = all.filter_map(|number| {
            let member = self.cluster.member(number);
            Some((member.node(), member.server()?))
        });
        let Some((node, server)) = running.next() else {
            return;
        };
        let node = Handle::current().get_node(node);
        let node = node.expect("nodes of members are never removed");
        let changed = node.spawn(async move {
            let _ = server.change_members(&change, RULES).await;
        });
        // Fails if the member stops.
        let _ = changed.await;
    }

    /// Waits until no change of the members is in progress, promotes learners, and returns the
    /// members that must recover.
    pub(super) async fn settle_changes(&self, plan: &Plan, time: Duration) -> Vec<u64> {
        if plan.cluster.spares == 0 {
            return plan.core();
        }
        let deadline = TimeHandle::current().elapsed() + time;
        loop {
            let members = self.roster.written_members().await;
            let running = self.cluster.members().filter_map(|(number, member)| {
                let id = member.server()?.member_id();
                Some((number, members.as_ref()?.get(id.get())?.role, id))
            });
            let running: Vec<_> = running.collect();
            let waiting = running.iter().find(|(_, role, _)| *role != Role::Voter);
            let is_late = TimeHandle::current().elapsed() >= deadline;
            match waiting {
                Some((_, Role::Learner, id)) if !is_late => {
                    self.change_members(MemberChange::Promote { id: id.get() })
                        .await;
                }
                None if members.is_some() => {
                    return running.into_iter().map(|(number, ..)| number).collect();
                }
                _ if is_late => return plan.core(),
                _ => {}
            }
            sleep(POLL).await;
        }
    }
}
