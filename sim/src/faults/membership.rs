//! Changes of the cluster's members by an operator.

use std::{sync::Arc, time::Duration};

use madsim::{
    runtime::Handle,
    time::{TimeHandle, sleep},
};
use quorate_core::{
    Command,
    auth::Author,
    members::{MemberChange, Members, Role, Rules},
};
use quorate_node::Node;

use super::Injector;
use crate::{
    history::ProcessEvent,
    plan::{MemberStep, Plan, Target},
};

/// The checks that protect the quorum are disabled, so that changes also happen during faults.
const RULES: Rules = Rules {
    is_strict: false,
    learners_max: usize::MAX,
};

/// How long the operator waits until a new member takes part.
const JOIN_TIME: Duration = Duration::from_secs(5);

/// How often the operator looks at the state of the members.
const POLL: Duration = Duration::from_millis(100);

impl Injector {
    /// Does nothing while a member is replaced.
    pub(super) async fn change_member(&self, target: Target, step: MemberStep) {
        let Ok(_change) = self.member_changes.try_read() else {
            return;
        };
        let number = self.resolve(target);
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
        let Some(members) = self.written_members().await else {
            return;
        };
        let number = self.resolve(target);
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
        while self.newest_members().get(by).is_none() {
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
            let members = self.newest_members();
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
        let all = self.leading().into_iter().chain(1..=self.cluster.len());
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

    /// Returns the member that leads in the highest term. Unlike [`Cluster::leader`], this does not
    /// depend on clocks, which differ between the members and this node.
    ///
    /// [`Cluster::leader`]: crate::cluster::Cluster::leader
    pub(super) fn leading(&self) -> Option<u64> {
        let terms = self
            .cluster
            .current_members()
            .filter_map(|(number, member)| {
                let term = member.server()?.consensus().leading_term()?;
                Some((term, number))
            });
        terms.max().map(|(_, number)| number)
    }

    /// Returns the running member of the newest cluster that has applied most.
    pub(super) fn newest_server(&self) -> Option<Arc<Node>> {
        let servers = self.cluster.current_members();
        let servers = servers.filter_map(|(_, member)| member.server());
        servers.max_by_key(|server| server.with_state(|state| state.applied_index()))
    }

    /// Returns the members according to that one.
    pub(super) fn newest_members(&self) -> Members {
        let newest = self.newest_server();
        newest.map(|server| server.members()).unwrap_or_default()
    }

    /// Waits until no change of the members is in progress, promotes learners, and returns the
    /// members that must recover. All faults must be over.
    pub async fn settle_members(&self, plan: &Plan) -> Vec<u64> {
        let time = Duration::from_millis(plan.schedule.quiet_ms);
        if plan.needs_remedies() {
            self.apply_remedies().await;
        }
        if plan.has_procedures() || plan.needs_remedies() {
            return self.settle_lineage(time).await;
        }
        if plan.cluster.spares == 0 {
            return plan.core();
        }
        let deadline = TimeHandle::current().elapsed() + time;
        loop {
            let members = self.written_members().await;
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

    /// Writes an entry, and returns the members after it. Changes that were proposed earlier are
    /// then applied or lost.
    pub(super) async fn written_members(&self) -> Option<Members> {
        let leader = self.cluster.member(self.leading()?);
        let server: Arc<Node> = leader.server()?;
        let node = Handle::current().get_node(leader.node())?;
        let written = node.spawn(async move {
            // No member leads in this term, so the command has no effect.
            let nothing = Command::LeaseRenewalsFlushed { term: 0 };
            let written = server.propose(&Author::Member, &nothing).await;
            written.ok().map(|_| server.members())
        });
        written.await.ok()?
    }
}
