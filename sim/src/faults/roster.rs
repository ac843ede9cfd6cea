//! What the operator knows about the members.

use std::{sync::Arc, time::Duration};

use madsim::{
    runtime::Handle,
    time::{TimeHandle, sleep},
};
use quorate_core::{
    Command,
    auth::Author,
    members::{Members, Role},
};
use quorate_node::Node;

use super::Setup;
use crate::{
    cluster::{Cluster, Start, member_number},
    plan::Target,
};

/// How often the operator looks at the state of the members.
pub(super) const POLL: Duration = Duration::from_millis(100);

/// Answers questions about the members, without disturbing them.
#[derive(Clone)]
pub struct Roster {
    cluster: Arc<Cluster>,
}

impl Roster {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
        }
    }

    /// Returns the member that leads in the highest term. Unlike [`Cluster::leader`], this does not
    /// depend on clocks, which differ between the members and this node.
    pub(super) fn leading(&self) -> Option<u64> {
        let terms = self
            .cluster
            .current_members()
            .filter_map(|(number, member)| {
                let term = member.server()?.consensus().status.leading_term()?;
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

    /// Returns the members after all changes so far, as soon as there is a leader.
    pub(super) async fn members_within(&self, time: Duration) -> Option<Members> {
        let deadline = TimeHandle::current().elapsed() + time;
        loop {
            let members = self.written_members().await;
            if members.is_some() || TimeHandle::current().elapsed() >= deadline {
                return members;
            }
            sleep(POLL).await;
        }
    }

    /// Whether a machine has a running server of the newest cluster.
    pub(super) fn runs(&self, number: u64) -> bool {
        self.cluster.is_current(number) && self.cluster.member(number).server().is_some()
    }

    /// Whether a machine will never run a member of the newest cluster without the operator.
    pub(super) fn is_dead(&self, number: u64) -> bool {
        !self.cluster.is_current(number) || self.cluster.member(number).has_failed()
    }

    /// Whether the cluster can do without one more voter.
    pub(super) fn can_lose_a_voter(&self, members: &Members) -> bool {
        let voters = members.iter().filter(|member| member.role == Role::Voter);
        let voters: Vec<u64> = voters
            .filter_map(|it| member_number(&it.peer_urls))
            .collect();
        voters.len() >= 3 && voters.iter().all(|number| self.runs(*number))
    }

    /// Whether a founder has not been admitted yet. It needs answers of the founders in its flags.
    pub(super) fn has_waiting_founder(&self) -> bool {
        self.cluster.current_members().any(|(_, member)| {
            let flags = member.flags();
            let founds = flags.is_some_and(|flags| matches!(flags.start, Start::New(_)));
            founds && member.member_id().is_none() && !member.has_failed()
        })
    }

    /// Returns the running member that `target` means.
    pub(super) fn select(&self, members: &Members, target: Target) -> Option<u64> {
        let mut running = numbers(members);
        running.retain(|number| self.runs(*number));
        let leader = self.leading();
        match target {
            Target::Leader => leader,
            Target::Follower => running.into_iter().find(|number| Some(*number) != leader),
            Target::Member(number) => running.contains(&number).then_some(number),
        }
    }

    /// Whether a member that has lost its directory runs as a second cluster, although the newest one
    /// lists it.
    pub fn has_second_cluster(&self) -> bool {
        let current = self.cluster.lineage().number();
        numbers(&self.newest_members()).into_iter().any(|number| {
            let member = self.cluster.member(number);
            let founds_alone = member.flags().is_some_and(|flags| flags.founds_alone());
            // Earlier lineages are those of members that the operator has left running.
            member.lineage().number() > current && founds_alone && !member.is_down()
        })
    }
}

/// The machines of these members, in ascending order.
pub(super) fn numbers(members: &Members) -> Vec<u64> {
    let numbers = members.iter().filter_map(|it| member_number(&it.peer_urls));
    let mut numbers: Vec<u64> = numbers.collect();
    numbers.sort_unstable();
    numbers
}
