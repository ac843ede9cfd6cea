//! Lost data directories, and data directories replaced by an older copy. The member must refuse to
//! start with such a directory, however often it is started. In the end the operator restores the
//! newest directory.

use std::{sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};
use quorate_ids::MemberId;
use quorate_runtime::disk::memory::Files;
use quorate_storage::Progress;

use super::{Applies, Setup, disks::Disks};
use crate::{
    cluster::{Cluster, Member},
    history::{DiskFault, ProcessEvent},
    plan::Target,
    recorder::Recorder,
};

/// How often to check whether a member has started or exited.
const POLL: Duration = Duration::from_millis(5);

/// Pause before a member that has exited is started again, as by a supervisor.
const SUPERVISOR_PAUSE: Duration = Duration::from_millis(100);

/// Parts of the errors with which a member refuses to start without its directory, and with an
/// older copy.
const REPLACED: &str = "with another data directory";
const OUT_OF_DATE: &str = "is outdated or incomplete";

#[derive(Clone)]
pub(super) struct Directories {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    disks: Disks,
}

impl Directories {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            disks: Disks::new(setup),
        }
    }

    /// Removes the data directory of a member. Does nothing if the member has no power, if another
    /// fault affects its disk, or if no other member knows its directory from the log yet: then it
    /// cannot be distinguished from a new member.
    pub(super) async fn wipe(
        &self,
        target: Target,
        down: Duration,
        time: Duration,
        alone: Applies<'_>,
    ) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        if member.may_halt() || !self.is_known(number) || !member.crash() {
            return;
        }
        member.excuse();
        self.recorder.process(number, ProcessEvent::LosesPower);
        sleep(down).await;
        let files = member.disk().take_files();
        self.disks.disk_breaks(number, DiskFault::IsWiped);
        self.refuses(number, alone, REPLACED, time).await;
        self.disks.disk_is_well(number);
        self.restore_files(number, files);
    }

    /// Replaces the data directory of a member by an older copy. Does nothing if no other member
    /// remembers newer state than the copy has: then nobody can detect the old copy.
    pub(super) async fn restore_copy(
        &self,
        target: Target,
        [age, down, time]: [Duration; 3],
        alone: Applies<'_>,
    ) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        let Some(server) = member.server() else {
            return;
        };
        let (copy, copied) = (member.disk().copy(), server.consensus().log.progress());
        drop(server);
        self.recorder
            .note(format!("the directory of n{number} is copied"));
        sleep(age).await;
        if member.may_halt() || !self.is_remembered(number, copied) || !member.crash() {
            return;
        }
        member.excuse();
        self.recorder.process(number, ProcessEvent::LosesPower);
        sleep(down).await;
        let files = member.disk().take_files();
        if self.is_remembered(number, copied) {
            member.disk().restore_files(copy);
            self.disks.disk_breaks(number, DiskFault::HasOldCopy);
            self.refuses(number, alone, OUT_OF_DATE, time).await;
            self.disks.disk_is_well(number);
        }
        self.restore_files(number, files);
    }

    /// Starts the member again and again during `time`, and checks that it refuses each time.
    async fn refuses(&self, number: u64, alone: Applies<'_>, why: &str, time: Duration) {
        let member = self.cluster.member(number);
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
        let over = TimeHandle::current().elapsed() + time;
        while TimeHandle::current().elapsed() < over {
            sleep(POLL).await;
            assert!(
                member.server().is_none(),
                "n{number} has started without the state that it had acknowledged"
            );
            // The member has refused to start, could not reach another member, or its disk has
            // failed as well.
            if let Some(reason) = member.halt_reason() {
                assert!(
                    !alone() || reason.contains(why),
                    "n{number} has lost acknowledged state, but exits with another error: {reason}"
                );
                sleep(SUPERVISOR_PAUSE).await;
                member.restart_halted();
            }
        }
    }

    pub(super) fn restore_files(&self, number: u64, files: Files) {
        let member: &Member = self.cluster.member(number);
        member.end();
        member.disk().restore_files(files);
        self.disks.start_again(member, number, false);
    }

    /// Whether another member knows from the log which data directory the member has.
    fn is_known(&self, number: u64) -> bool {
        let Some(server) = self.cluster.member(number).server() else {
            return false;
        };
        let mut others = self.cluster.members().filter(|(other, _)| *other != number);
        others.any(|(_, other)| {
            let known = other
                .server()
                .and_then(|other| other.directory_id_of(server.member_id()));
            known.is_some()
        })
    }

    /// Whether the member has acknowledged more than `copied` to another running member.
    fn is_remembered(&self, number: u64, copied: Progress) -> bool {
        let Some(member_id) = self.cluster.member(number).member_id() else {
            return false;
        };
        let mut others = self.cluster.members().filter(|(other, _)| *other != number);
        others.any(|(_, other)| {
            let server = other.server();
            server.is_some_and(|other| {
                other.consensus().acknowledged.by(MemberId(member_id)) > copied
            })
        })
    }
}
