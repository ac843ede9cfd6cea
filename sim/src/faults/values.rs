//! Faults of value files. None of them may stop a member.

use std::{sync::Arc, time::Duration};

use madsim::time::sleep;

use super::{Setup, disks::Disks};
use crate::{
    cluster::Cluster,
    disk::BadReads,
    history::{DiskFault, ProcessEvent},
    plan::{FileHarm, Target},
    recorder::Recorder,
};

#[derive(Clone)]
pub(super) struct ValueFiles {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    disks: Disks,
}

impl ValueFiles {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            disks: Disks::new(setup),
        }
    }

    pub(super) async fn impair_reads(
        &self,
        fault: u64,
        target: Target,
        reads: BadReads,
        time: Duration,
    ) {
        let number = self.cluster.resolve(target);
        let disk = self.cluster.member(number).disk();
        self.disks
            .disk_breaks(number, DiskFault::ReadsFail(reads.failures_percent));
        disk.begin_bad_reads(fault, reads);
        sleep(time).await;
        disk.end_bad_reads(fault);
        self.disks.disk_is_well(number);
    }

    /// Each revision belongs to one member, and only its values rot there. So all members can have
    /// damage, while each value stays intact on another one.
    pub(super) async fn rot_values(&self, target: Target, percent: u64, down: Duration) {
        let number = self.cluster.resolve(target);
        let (member, members) = (self.cluster.member(number), self.cluster.len());
        let is_down = !down.is_zero() && self.cut_power_if_on(number);
        let count = member
            .disk()
            .rot_values(percent, |revision| revision % members == number - 1);
        if count > 0 {
            self.disks.disk_breaks(number, DiskFault::ValuesRot(count));
            self.disks.disk_is_well(number);
        }
        if is_down {
            self.restart_after(number, down).await;
        }
    }

    /// Does nothing if the member has no power.
    pub(super) async fn lose_value_file(&self, target: Target, down: Duration) {
        let number = self.cluster.resolve(target);
        if !self.cut_power_if_on(number) {
            return;
        }
        let disk = self.cluster.member(number).disk();
        if let Some(file) = disk.some_value_file() {
            disk.lose(&file).await;
            self.disks.disk_breaks(number, DiskFault::LosesFile(file));
            self.disks.disk_is_well(number);
        }
        self.restart_after(number, down).await;
    }

    /// Files that were moved away stay there if the member has no power at the end.
    pub(super) async fn harm_files(&self, target: Target, how: FileHarm, time: Duration) {
        let number = self.cluster.resolve(target);
        let disk = self.cluster.member(number).disk();
        let Some(file) = disk.some_value_file() else {
            return;
        };
        match how {
            FileHarm::Unreadable => {
                disk.break_sector(&file);
                self.disks
                    .disk_breaks(number, DiskFault::HasBadSector(file));
            }
            FileHarm::Removed => {
                disk.lose(&file).await;
                self.disks.disk_breaks(number, DiskFault::LosesFile(file));
            }
            FileHarm::Moved if self.cut_power_if_on(number) => {
                disk.move_values_away().await;
                self.disks
                    .disk_breaks(number, DiskFault::LosesFile("values-*".to_owned()));
                self.restart_after(number, Duration::ZERO).await;
            }
            FileHarm::Moved => return,
        }
        self.disks.disk_is_well(number);
        sleep(time).await;
        if self.cut_power_if_on(number) {
            disk.move_values_back().await;
            self.restart_after(number, Duration::ZERO).await;
        }
    }

    /// Returns whether the member had power.
    fn cut_power_if_on(&self, number: u64) -> bool {
        let had_power = self.cluster.member(number).crash();
        if had_power {
            self.recorder.process(number, ProcessEvent::LosesPower);
        }
        had_power
    }

    async fn restart_after(&self, number: u64, down: Duration) {
        sleep(down).await;
        self.recorder.process(number, ProcessEvent::StartsAgain);
        self.cluster.member(number).restart();
    }
}
