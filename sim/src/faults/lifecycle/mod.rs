//! The procedures of the operator, with the usual mistakes.
//!
//! * `members`: joins, losses and removals within one lineage.
//! * `beginnings`: restores, `--force-new-cluster` and lost directories, which begin new ones.
//! * `takeover`: so does the switch from a cluster of `etcd`.
//! * `remedies`: what the operator does about members that do not start.

mod beginnings;
mod etcd;
mod machines;
mod members;
pub(super) mod remedies;
mod takeover;

use std::{sync::Arc, time::Duration};

use quorate_core::members::Members;
use tokio::sync::RwLock;

use self::{
    beginnings::{Beginnings, Bump},
    machines::Machines,
    members::Joins,
    takeover::Takeovers,
};
use super::{
    Setup,
    roster::{Roster, numbers},
};
use crate::{
    cluster::{Cluster, member_number},
    plan::Step,
};

/// How long the operator waits for a leader before a procedure is skipped.
const LEADER_TIME: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(super) struct Procedures {
    cluster: Arc<Cluster>,
    member_changes: Arc<RwLock<()>>,
    roster: Roster,
    joins: Joins,
    beginnings: Beginnings,
    takeovers: Takeovers,
    machines: Machines,
}

impl Procedures {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            member_changes: setup.member_changes.clone(),
            roster: Roster::new(setup),
            joins: Joins::new(setup),
            beginnings: Beginnings::new(setup),
            takeovers: Takeovers::new(setup),
            machines: Machines::new(setup),
        }
    }

    pub(super) async fn operate(&self, step: Step) {
        let _alone = self.member_changes.write().await;
        let Some(members) = self.roster.members_within(LEADER_TIME).await else {
            return;
        };
        match step {
            Step::Join {
                member,
                replaces,
                closed_ms,
            } => self.joins.join(&members, member, replaces, closed_ms),
            Step::AddAbsentLearner { member } => {
                self.joins.add_absent_learner(&members, member).await
            }
            Step::Lose { target } => self.joins.lose(&members, target),
            Step::Remove { target } => self.joins.remove(&members, target).await,
            Step::Wipe { target, for_ms } => {
                self.beginnings
                    .lose_directory(&members, target, for_ms)
                    .await
            }
            Step::Restore {
                from_backup,
                bumps,
                by_default,
                again,
                founders,
                leaves_others,
            } => {
                let bump = match (by_default, bumps) {
                    (true, _) => Bump::ByDefault,
                    (false, true) => Bump::Fixed,
                    (false, false) => Bump::None,
                };
                (self.beginnings)
                    .restore_cluster((from_backup, again), bump, &founders, leaves_others)
                    .await;
            }
            Step::Force {
                target,
                others_return,
                others_empty_ms,
            } => {
                (self.beginnings)
                    .force(&members, target, others_return, others_empty_ms)
                    .await
            }
            Step::TakeOver(takeover) => self.takeovers.take_over_etcd(&takeover).await,
        }
    }

    /// Returns the members that must recover after the last procedure: all that the operator has
    /// started for the newest cluster, and that this cluster lists. Learners are switched off.
    pub(super) async fn settle_lineage(&self, time: Duration) -> Vec<u64> {
        let members = self.roster.members_within(time).await;
        let learners = members
            .iter()
            .flat_map(Members::iter)
            .filter(|it| !it.is_voter());
        for number in learners.filter_map(|it| member_number(&it.peer_urls)) {
            self.machines.switch_off(number);
        }
        let listed = members.map(|it| numbers(&it));
        let mut core = Vec::new();
        for (number, member) in self.cluster.current_members() {
            let is_listed = listed.as_ref().is_none_or(|it| it.contains(&number));
            if is_listed && !member.has_failed() {
                core.push(number);
            } else if member.member_id().is_none() {
                self.machines.switch_off(number);
            }
        }
        core
    }
}
