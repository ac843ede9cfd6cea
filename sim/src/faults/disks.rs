//! Disks that fail, stall, are full or rot. Faults of whole data directories are in `directories`.
//!
//! A member may exit because of a disk fault. It is excused, and starts again when the fault is
//! over.

use std::{sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};

use super::{Applies, Setup};
use crate::{
    cluster::{Cluster, Member},
    disk::Failure,
    history::{DiskFault, Incident, ProcessEvent},
    plan::{FileKind, Span, Target},
    recorder::Recorder,
};

/// How often to check whether a member has started.
const START_POLL: Duration = Duration::from_millis(10);

/// How long after a full disk has space again a member may still exit because of an earlier failed
/// write.
const LATE_END: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub(super) enum Operation {
    Sync,
    Write,
}

#[derive(Clone)]
pub(super) struct Disks {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    patience: Duration,
}

impl Disks {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            patience: setup.patience,
        }
    }

    pub(super) async fn fail(&self, target: Target, what: Operation, power: bool, time: Duration) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        member.excuse();
        let fault = match what {
            Operation::Sync => {
                member.disk().fail_next_sync();
                DiskFault::SyncFails
            }
            Operation::Write => {
                member.disk().fail_next_write();
                DiskFault::WriteFails
            }
        };
        self.disk_breaks(number, fault);
        sleep(time).await;
        let failure = member.disk().end_failure();
        assert!(
            failure != Failure::Log || member.is_down() || member.server().is_none(),
            "n{number} continues after a failed write to its log"
        );
        // The member may notice the failure only when it reads the file. Stop it now instead.
        if failure != Failure::None {
            member.end();
        }
        self.disk_is_well(number);
        self.start_again(member, number, power);
    }

    pub(super) async fn stall_fsync(&self, target: Target, time: Duration) {
        let number = self.cluster.resolve(target);
        self.disk_breaks(number, DiskFault::Stalls(time.as_millis() as u64));
        let disk = self.cluster.member(number).disk();
        disk.stall_until(TimeHandle::current().elapsed() + time);
        sleep(time).await;
        self.disk_is_well(number);
    }

    pub(super) async fn stall_files(&self, target: Target, files: FileKind, time: Duration) {
        let number = self.cluster.resolve(target);
        self.disk_breaks(number, DiskFault::FilesStall(files));
        let disk = self.cluster.member(number).disk();
        disk.stall_files_until(files, TimeHandle::current().elapsed() + time);
        sleep(time).await;
        self.disk_is_well(number);
    }

    pub(super) async fn fill_disk(
        &self,
        target: Target,
        room_bytes: u64,
        copies: bool,
        time: Duration,
    ) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        member.excuse();
        self.disk_breaks(number, DiskFault::IsFull(room_bytes));
        member.disk().set_room_bytes(Some(room_bytes), copies);
        sleep(time).await;
        member.disk().set_room_bytes(None, false);
        self.disk_is_well(number);
        sleep(LATE_END).await;
        self.await_start(member).await;
        self.start_again(member, number, false);
    }

    /// Damages a file of a member. Does nothing if the member has no power.
    pub(super) async fn rot(&self, target: Target, down: Duration, alone: Applies<'_>) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        if !member.crash() {
            return;
        }
        self.recorder.process(number, ProcessEvent::LosesPower);
        sleep(down).await;
        let rot = member.disk().rot();
        if let Some(rot) = &rot {
            self.disk_breaks(number, rot.fault());
        }
        member.excuse();
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
        self.await_start(member).await;
        let older_will_do = rot
            .as_ref()
            .and_then(|rot| rot.newest_of_two)
            .is_some_and(|index| self.recorder.has_got_to(number, index));
        if let (Some(rot), Some(reason)) = (rot, member.halt_reason()) {
            // The error must name the damaged file, so that the operator knows what to restore.
            assert!(
                !alone() || reason.contains("log-") || reason.contains("checkpoint"),
                "n{number} has a damaged file, but its error does not name it: {reason}"
            );
            assert!(
                !alone() || !older_will_do,
                "n{number} does not start from its older checkpoint: {reason}"
            );
            member.disk().restore(&rot);
            self.recorder
                .note(format!("the damaged file of n{number} is restored"));
        }
        self.start_again(member, number, false);
    }

    pub(super) async fn slow_fsync(
        &self,
        fault: u64,
        target: Target,
        fsync_us: Span,
        time: Duration,
    ) {
        let number = self.cluster.resolve(target);
        self.recorder.fault(Incident::SyncsSlow {
            member: number,
            min_us: fsync_us.min(),
            max_us: fsync_us.max(),
        });
        let disk = self.cluster.member(number).disk();
        disk.begin_slow(fault, fsync_us);
        sleep(time).await;
        disk.end_slow(fault);
        self.recorder
            .fault(Incident::SyncsMended { member: number });
    }

    pub(super) fn start_again(&self, member: &Member, number: u64, power: bool) {
        if member.pardon(power) {
            self.recorder.process(number, ProcessEvent::StartsAgain);
        }
    }

    /// Waits until a member runs or has stopped, but not for ever: its log may need a value that is lost.
    async fn await_start(&self, member: &Member) {
        let is_starting = || member.server().is_none() && !member.is_down();
        while is_starting() && TimeHandle::current().elapsed() < self.patience {
            sleep(START_POLL).await;
        }
    }

    pub(super) fn disk_breaks(&self, member: u64, fault: DiskFault) {
        self.recorder.fault(Incident::DiskBreaks { member, fault });
    }

    pub(super) fn disk_is_well(&self, member: u64) {
        self.recorder.fault(Incident::DiskMended { member });
    }
}
