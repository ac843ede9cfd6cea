//! Faults of data directories and of the memory that are never skipped, and that nobody undoes.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use madsim::time::sleep;
use tokio::sync::RwLock;

use super::{Setup, disks::Disks};
use crate::{
    cluster::Cluster,
    history::{DiskFault, ProcessEvent},
    plan::{Harm, Part, Target},
    recorder::Recorder,
};

#[derive(Clone)]
pub(super) struct Damages {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    member_changes: Arc<RwLock<()>>,
    disks: Disks,
}

impl Damages {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            member_changes: setup.member_changes.clone(),
            disks: Disks::new(setup),
        }
    }

    pub(super) async fn damage(
        &self,
        target: Target,
        (part, how): (Part, Harm),
        power: bool,
        down: Duration,
    ) {
        // The state with which a lineage begins is read before its members start.
        drop(self.member_changes.read().await);
        let number = self.cluster.resolve(target);
        let damage = || {
            if let Some(fault) = self.cluster.member(number).disk().damage(part, how) {
                self.disks.disk_breaks(number, fault);
                if part == Part::Values {
                    self.disks.disk_is_well(number);
                }
            }
        };
        self.while_down(number, power, down, damage).await;
    }

    pub(super) async fn set_back(&self, target: Target, age: Duration, down: Duration) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        // An empty directory is a fault of another kind.
        if member.member_id().is_none() {
            return;
        }
        let copy = member.disk().copy();
        self.recorder
            .note(format!("the directory of n{number} is copied"));
        sleep(age).await;
        let replace = || {
            member.disk().crash();
            member.disk().restore_files(copy);
            self.disks.disk_breaks(number, DiskFault::IsSetBack);
        };
        self.while_down(number, true, down, replace).await;
    }

    pub(super) async fn lie_about_syncs(&self, time: Duration, down: Duration) {
        let lies = self.cluster.members().map(async |(number, member)| {
            let synced = member.disk().copy();
            self.disks.disk_breaks(number, DiskFault::Lies);
            sleep(time).await;
            let forget = || {
                member.disk().restore_files(synced);
                self.disks.disk_is_well(number);
            };
            self.while_down(number, true, down, forget).await;
        });
        join_all(lies).await;
    }

    pub(super) fn flip_hash(&self, target: Target) {
        let member = self.cluster.member(self.cluster.resolve(target));
        member.set_flips_hash(true);
    }

    /// Ends the process of a member, and changes its files. If it is down already, whatever has caused that
    /// starts it again.
    async fn while_down(&self, number: u64, power: bool, down: Duration, change: impl FnOnce()) {
        let member = self.cluster.member(number);
        member.tell_progress();
        let (was_up, event) = match power {
            true => (member.crash(), ProcessEvent::LosesPower),
            false => (member.kill(), ProcessEvent::IsKilled),
        };
        if !was_up {
            return change();
        }
        self.recorder.process(number, event);
        change();
        sleep(down).await;
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
    }
}
