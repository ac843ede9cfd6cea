//! The cluster under test. Each member has its own simulated node, disk and clock.

mod backups;
mod holdings;
pub mod logging;
mod member;
mod observer;
mod options;
mod points;
mod proposals;
mod reference;
mod scrapes;
mod traffic;

use std::sync::Arc;

pub use self::{backups::BackupStore, points::Points};
pub use member::Member;
pub use options::{client_addr, ip as member_ip, peer_url};

use self::reference::{Outcomes, Reference};
use crate::{history::What, plan::Plan, recorder::Recorder};

/// All members of a run.
pub struct Cluster {
    members: Vec<Member>,
    points: Points,
    backups: Arc<BackupStore>,
}

impl Cluster {
    /// Starts all members of the plan's cluster.
    pub fn start(plan: &Plan, recorder: &Recorder) -> Self {
        let numbers = 1..=plan.cluster.nodes();
        recorder.push(What::Cluster {
            members: numbers.clone().collect(),
        });
        let (reference, outcomes) = (Reference::new(), Outcomes::default());
        let backups = Arc::new(BackupStore::new(plan, recorder));
        let members = numbers
            .map(|number| Member::start(plan, number, recorder, &reference, &outcomes, &backups))
            .collect();
        Self {
            members,
            points: Points::watch(recorder),
            backups,
        }
    }

    /// The probe points of the product.
    pub fn points(&self) -> &Points {
        &self.points
    }

    /// The store to which all members write their backups.
    pub fn backups(&self) -> &BackupStore {
        &self.backups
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

    /// Whether all other members have stopped.
    pub fn runs_only(&self, members: &[u64]) -> bool {
        let mut running = self
            .members()
            .filter(|(_, member)| member.server().is_some());
        running.all(|(number, _)| members.contains(&number))
    }

    /// Whether all queues of these members are empty.
    pub fn is_idle(&self, members: &[u64]) -> bool {
        let mut servers = members
            .iter()
            .filter_map(|number| self.member(*number).server());
        servers.all(|server| holdings::is_idle(&server))
    }

    /// Records the current and maximum queue lengths of these members.
    pub fn record_queue_lengths(&self, members: &[u64], recorder: &Recorder) {
        for &number in members {
            if let Some(server) = self.member(number).server() {
                holdings::record_queue_lengths(number, &server, recorder);
            }
        }
    }

    /// The leader of the highest term, according to the members themselves.
    pub fn leader(&self) -> Option<u64> {
        let terms = self
            .members()
            .filter_map(|(number, member)| Some((member.leading_term()?, number)));
        terms.max().map(|(_, number)| number)
    }
}
