//! The procedures of the operator, with the usual mistakes.
//!
//! * `members`: joins, losses and removals within one lineage.
//! * `beginnings`: restores, `--force-new-cluster` and lost directories, which begin new ones.
//! * `takeover`: so does the switch from a cluster of `etcd`.
//! * `remedies`: what the operator does about members that do not start.

mod beginnings;
mod etcd;
mod members;
mod remedies;
mod takeover;

use std::time::Duration;

use madsim::time::{TimeHandle, sleep};
use quorate_core::members::{Members, Role};

use super::Injector;
use crate::{
    cluster::{Start, member_number},
    history::ProcessEvent,
    plan::{Step, Target},
};

/// How often the operator looks at the state of the members.
const POLL: Duration = Duration::from_millis(100);

/// How long the operator waits for a leader before a procedure is skipped.
const LEADER_TIME: Duration = Duration::from_secs(5);

impl Injector {
    pub(super) async fn operate(&self, step: Step) {
        let _alone = self.member_changes.write().await;
        let Some(members) = self.members_within(LEADER_TIME).await else {
            return;
        };
        match step {
            Step::Join {
                member,
                replaces,
                closed_ms,
            } => self.join(&members, member, replaces, closed_ms),
            Step::AddAbsentLearner { member } => self.add_absent_learner(&members, member).await,
            Step::Lose { target } => self.lose(&members, target),
            Step::Remove { target } => self.remove(&members, target).await,
            Step::Wipe { target, for_ms } => self.lose_directory(&members, target, for_ms).await,
            Step::Restore {
                from_backup,
                bumps,
                founders,
                leaves_others,
            } => {
                let restored = self.restore_cluster(from_backup, bumps, &founders, leaves_others);
                restored.await;
            }
            Step::Force {
                target,
                others_return,
            } => self.force(&members, target, others_return).await,
            Step::TakeOver(takeover) => self.take_over_etcd(&takeover).await,
        }
    }

    /// Returns the members that must recover after the last procedure: all that the operator has
    /// started for the newest cluster, and that this cluster lists. Learners are switched off.
    pub(super) async fn settle_lineage(&self, time: Duration) -> Vec<u64> {
        let members = self.members_within(time).await;
        let learners = members
            .iter()
            .flat_map(Members::iter)
            .filter(|it| !it.is_voter());
        for number in learners.filter_map(|it| member_number(&it.peer_urls)) {
            self.switch_off(number);
        }
        let listed = members.map(|it| numbers(&it));
        let mut core = Vec::new();
        for (number, member) in self.cluster.current_members() {
            let is_listed = listed.as_ref().is_none_or(|it| it.contains(&number));
            if is_listed && !member.has_failed() {
                core.push(number);
            } else if member.member_id().is_none() {
                self.switch_off(number);
            }
        }
        core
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

    /// Returns the members after all changes so far, as soon as there is a leader.
    async fn members_within(&self, time: Duration) -> Option<Members> {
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
    fn runs(&self, number: u64) -> bool {
        self.cluster.is_current(number) && self.cluster.member(number).server().is_some()
    }

    /// Whether a machine will never run a member of the newest cluster without the operator.
    fn is_dead(&self, number: u64) -> bool {
        !self.cluster.is_current(number) || self.cluster.member(number).has_failed()
    }

    /// Whether the cluster can do without one more voter.
    fn can_lose_a_voter(&self, members: &Members) -> bool {
        let voters = members.iter().filter(|member| member.role == Role::Voter);
        let voters: Vec<u64> = voters
            .filter_map(|it| member_number(&it.peer_urls))
            .collect();
        voters.len() >= 3 && voters.iter().all(|number| self.runs(*number))
    }

    /// Whether a founder has not been admitted yet. It needs answers of the founders in its flags.
    fn has_waiting_founder(&self) -> bool {
        self.cluster.current_members().any(|(_, member)| {
            let flags = member.flags();
            let founds = flags.is_some_and(|flags| matches!(flags.start, Start::New(_)));
            founds && member.member_id().is_none() && !member.has_failed()
        })
    }

    /// Returns the running member that `target` means.
    fn select(&self, members: &Members, target: Target) -> Option<u64> {
        let mut running = numbers(members);
        running.retain(|number| self.runs(*number));
        let leader = self.leading();
        match target {
            Target::Leader => leader,
            Target::Follower => running.into_iter().find(|number| Some(*number) != leader),
            Target::Member(number) => running.contains(&number).then_some(number),
        }
    }

    /// Switches a machine off until the operator starts it again.
    fn switch_off(&self, number: u64) {
        self.cut_power(number);
        // The clients of a lineage stop with its last member.
        let lineage = self.cluster.member(number).lineage();
        let mut others = self.cluster.members().map(|(_, other)| other);
        if lineage.number() != self.cluster.lineage().number()
            && !others.any(|it| it.lineage().number() == lineage.number() && it.server().is_some())
        {
            lineage.recorder.close();
        }
    }

    fn switch_all_off(&self) {
        for (number, _) in self.cluster.members() {
            self.switch_off(number);
        }
    }

    fn cut_power(&self, number: u64) {
        let member = self.cluster.member(number);
        if member.was_invited() && !member.has_failed() {
            member.fail();
            self.recorder.process(number, ProcessEvent::Fails);
        }
    }

    /// Switches a machine off, and empties its data directory.
    fn empty_directory(&self, number: u64) {
        self.switch_off(number);
        let disk = self.cluster.member(number).disk();
        disk.crash();
        disk.take_files();
    }
}

/// The machines of these members, in ascending order.
fn numbers(members: &Members) -> Vec<u64> {
    let numbers = members.iter().filter_map(|it| member_number(&it.peer_urls));
    let mut numbers: Vec<u64> = numbers.collect();
    numbers.sort_unstable();
    numbers
}
