//! Members with `--auto-join` that start with an empty directory.

use std::time::Duration;

use madsim::time::{TimeHandle, sleep};
use quorate_core::members::Role;

use super::Injector;
use crate::{
    history::{DiskFault, ProcessEvent},
    plan::Target,
};

/// How often to look at the members.
const POLL: Duration = Duration::from_millis(20);

impl Injector {
    /// The member must replace itself, so the `recovery` oracle expects it back.
    pub(super) async fn lose_volume(&self, target: Target, down: Duration) {
        let _alone = self.member_changes.write().await;
        let number = self.resolve(target);
        let member = self.cluster.member(number);
        if !self.all_vote().await || !member.crash() {
            return;
        }
        self.recorder.process(number, ProcessEvent::LosesPower);
        member.lose_volume();
        self.disk_breaks(number, DiskFault::IsWiped);
        self.disk_is_well(number);
        sleep(down).await;
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
    }

    /// None of the members with an empty directory may begin a cluster.
    pub(super) async fn hide_volumes(&self, spared: Target, time: Duration) {
        let _alone = self.member_changes.write().await;
        let spared = self.resolve(spared);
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
                self.disk_breaks(number, DiskFault::IsWiped);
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
                self.restore_files(number, files);
            }
        };
        let spared = [spared];
        futures_util::join!(self.crash(&spared, time), hide);
    }

    /// Whether all members run and are voters, with directories that the cluster knows.
    async fn all_vote(&self) -> bool {
        let Some(members) = self.written_members().await else {
            return false;
        };
        self.cluster.members().all(|(_, member)| {
            let own = member.server().map(|server| server.member_id().get());
            let own = own.and_then(|id| members.get(id));
            own.is_some_and(|it| it.role == Role::Voter && it.instance != 0)
        })
    }
}
