//! Members with `--auto-join` that start with an empty directory.

use std::{sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};
use quorate_core::members::Role;
use tokio::sync::RwLock;

use super::{Setup, directories::Directories, disks::Disks, processes::Processes, roster::Roster};
use crate::{
    cluster::Cluster,
    history::{DiskFault, ProcessEvent},
    plan::Target,
    recorder::Recorder,
};

/// How often to look at the members.
const POLL: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub(super) struct Volumes {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    member_changes: Arc<RwLock<()>>,
    disks: Disks,
    directories: Directories,
    processes: Processes,
    roster: Roster,
}

impl Volumes {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            member_changes: setup.member_changes.clone(),
            disks: Disks::new(setup),
            directories: Directories::new(setup),
            processes: Processes::new(setup),
            roster: Roster::new(setup),
        }
    }

    /// The member must replace itself, so the `recovery` oracle expects it back.
    pub(super) async fn lose_volume(&self, target: Target, down: Duration) {
        let _alone = self.member_changes.write().await;
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        if !self.all_vote().await || !member.crash() {
            return;
        }
        self.recorder.process(number, ProcessEvent::LosesPower);
        member.lose_volume();
        self.disks.disk_breaks(number, DiskFault::IsWiped);
        self.disks.disk_is_well(number);
        sleep(down).await;
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
    }

    /// None of the members with an empty directory may begin a cluster.
    pub(super) async fn hide_volumes(&self, spared: Target, time: Duration) {
        let _alone = self.member_changes.write().await;
        let spared = self.cluster.resolve(spared);
        if !self.all_vote().await {
            return;
        }
        let hide = async {
            let mut hidden = Vec::new();
            for (number, member) in self.cluster.members().filter(|it| it.0 != spared) {
                member.crash();
                member.excuse();
                self.recorder.process(number, ProcessEvent::LosesPower);
                hidden.push((number, member.disk().take_files()));
                self.disks.disk_breaks(number, DiskFault::IsWiped);
                self.recorder.process(number, ProcessEvent::StartsAgain);
                member.restart();
            }
            let over = TimeHandle::current().elapsed() + time;
            while TimeHandle::current().elapsed() < over {
                sleep(POLL).await;
                for (number, _) in &hidden {
                    assert!(
                        self.cluster.member(*number).server().is_none(),
                        "n{number} has started with an empty directory, although n{spared} has the data"
                    );
                }
            }
            for (number, files) in hidden {
                self.disks.disk_is_well(number);
                self.directories.restore_files(number, files);
            }
        };
        let spared = [spared];
        futures_util::join!(self.processes.crash(&spared, time), hide);
    }

    /// Whether all members run and are voters, with directories that the cluster knows.
    async fn all_vote(&self) -> bool {
        let Some(members) = self.roster.written_members().await else {
            return false;
        };
        self.cluster.members().all(|(_, member)| {
            let own = member.server().map(|server| server.member_id().get());
            let own = own.and_then(|id| members.get(id));
            own.is_some_and(|it| it.role == Role::Voter && it.instance != 0)
        })
    }
}
