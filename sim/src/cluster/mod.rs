//! The cluster under test. Each member has its own simulated node, disk and clock.

mod audit_log;
mod backups;
mod confirmations;
mod copies;
mod cpu_limit;
mod gauges;
mod holdings;
mod lineage;
pub mod logging;
mod member;
mod observer;
mod options;
mod points;
mod proposals;
mod reference;
mod remedy;
mod scrapes;
mod traffic;
mod values;

use std::sync::{Arc, Mutex, MutexGuard};

pub use self::{
    backups::{BUMP_REVISION, BackupStore},
    cpu_limit::limit_cpu,
    lineage::Lineage,
    points::Points,
    remedy::Remedy,
    values::with_all_values,
};
pub use member::Member;
pub use options::{
    Flags, SEGMENT_BYTES, Start, client_addr, consul_addr, dns_addr, ip as member_ip,
    number as member_number, peer_addr, peer_url,
};

use crate::{
    history::What,
    plan::{Plan, Target},
    recorder::Recorder,
};

/// All members of a run.
pub struct Cluster {
    plan: Plan,
    members: Vec<Member>,
    points: Points,
    /// The newest cluster, which the operator looks after.
    lineage: Mutex<Arc<Lineage>>,
}

impl Cluster {
    /// Starts all members of the plan's cluster.
    pub fn start(plan: &Plan, recorder: &Recorder) -> Self {
        let numbers = 1..=plan.cluster.nodes();
        // Generations are several clusters, which only their own oracle judges.
        if !plan.has_generations() {
            recorder.push(What::Cluster {
                members: numbers.clone().collect(),
            });
        }
        let lineage = Lineage::new(plan, recorder.clone(), 0);
        let members = numbers.map(|number| Member::start(plan, number, &lineage));
        Self {
            plan: plan.clone(),
            members: members.collect(),
            points: Points::watch(recorder),
            lineage: Mutex::new(lineage),
        }
    }

    /// The probe points of the product.
    pub fn points(&self) -> &Points {
        &self.points
    }

    /// The lineage of the newest cluster.
    pub fn lineage(&self) -> Arc<Lineage> {
        self.newest().clone()
    }

    /// Makes another lineage the newest cluster. Returns the previous one.
    pub fn replace_lineage(&self, lineage: Arc<Lineage>) -> Arc<Lineage> {
        std::mem::replace(&mut self.newest(), lineage)
    }

    fn newest(&self) -> MutexGuard<'_, Arc<Lineage>> {
        self.lineage.lock().expect("lock is not poisoned")
    }

    /// Whether a member was started for the newest cluster.
    pub fn is_current(&self, number: u64) -> bool {
        let member = self.member(number);
        member.was_invited() && Arc::ptr_eq(&member.lineage(), &self.newest())
    }

    /// These members with their numbers.
    pub fn current_members(&self) -> impl Iterator<Item = (u64, &Member)> {
        self.members()
            .filter(|(number, _)| self.is_current(*number))
    }

    /// Number of members.
    pub fn len(&self) -> u64 {
        self.members.len() as u64
    }

    /// Whether there are no members. Valid plans have at least one.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The member with this number.
    pub fn member(&self, number: u64) -> &Member {
        &self.members[number as usize - 1]
    }

    /// All members with their numbers.
    pub fn members(&self) -> impl Iterator<Item = (u64, &Member)> {
        (1..).zip(&self.members)
    }

    /// Whether all other members of the newest cluster have stopped.
    pub fn runs_only(&self, members: &[u64]) -> bool {
        let mut running = self
            .current_members()
            .filter(|(_, member)| member.server().is_some());
        running.all(|(number, _)| members.contains(&number))
    }

    /// Whether all members run, and the cluster has the version that all of them support. True in plans
    /// without releases.
    pub fn has_final_version(&self) -> bool {
        let supported = self.members.iter().map(|it| it.release().0).min();
        let has_it = |member: &Member| {
            let server = member.server();
            server.is_some_and(|it| it.with_state(|state| state.cluster_version()) == supported)
        };
        self.plan.cluster.release.is_none() || self.members.iter().all(has_it)
    }

    /// Whether the leader has the highest priority among these members. True in plans without priorities.
    pub fn has_preferred_leader(&self, members: &[u64]) -> bool {
        let sharing = &self.plan.sharing;
        let highest = members.iter().map(|it| sharing.priority(*it)).max();
        // With a slow disk, a member names itself long after it has won. Only that is recorded.
        let names_itself = |number: &u64| {
            let server = self.member(*number).server();
            server.is_some_and(|it| it.leader() == Some(it.member_id()))
        };
        let leader = self.leader().filter(names_itself);
        sharing.priorities.is_empty() || leader.map(|it| sharing.priority(it)) >= highest
    }

    /// Whether all queues of these members are empty.
    pub fn is_idle(&self, members: &[u64]) -> bool {
        let mut servers = members
            .iter()
            .filter_map(|number| self.member(*number).server());
        servers.all(|server| holdings::is_idle(&server, &self.plan))
    }

    /// Records the current and maximum queue lengths of these members.
    pub fn record_queue_lengths(&self, members: &[u64], recorder: &Recorder) {
        for &number in members {
            if let Some(server) = self.member(number).server() {
                holdings::record_queue_lengths(number, &server, &self.plan, recorder);
            }
        }
    }

    /// The leader of the newest cluster in the highest term, according to the members themselves.
    pub fn leader(&self) -> Option<u64> {
        let terms = self
            .current_members()
            .filter_map(|(number, member)| Some((member.leading_term()?, number)));
        terms.max().map(|(_, number)| number)
    }

    /// Returns the member that `target` means at the moment.
    pub fn resolve(&self, target: Target) -> u64 {
        target.resolve(self.len(), self.leader())
    }
}
