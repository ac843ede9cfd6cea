//! Damage to logs and checkpoints that no operator repairs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use madsim::time::{TimeHandle, sleep};

use super::{Setup, disks::Disks};
use crate::{
    cluster::{Cluster, Member},
    disk::Rot,
    history::{DiskFault, ProcessEvent, reason::TOO_OLD},
    plan::{Release, Target},
    recorder::Recorder,
};

/// How often to check whether a member has started or exited.
const POLL: Duration = Duration::from_millis(10);

#[derive(Clone)]
pub(super) struct Repairs {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    patience: Duration,
    damaged: Arc<AtomicU64>,
    disks: Disks,
}

impl Repairs {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            patience: setup.patience,
            damaged: setup.damaged.clone(),
            disks: Disks::new(setup),
        }
    }

    /// Damages a file, and starts the member until it runs, as a supervisor would.
    pub(super) async fn damage_log(&self, target: Target, down: Duration) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        let is_minority = 2 * (self.damaged.load(Relaxed) + 1) < self.cluster.len();
        let is_sound = member.server().is_some() && member.disk().is_repairable();
        if !is_minority || !is_sound || !member.crash() {
            return;
        }
        self.recorder.process(number, ProcessEvent::LosesPower);
        // The power failure may have undone the last change of the identity file.
        if member.disk().is_repairable()
            && let Some(Rot { name, offset, .. }) = member.disk().rot()
        {
            let (file, offset) = (name, offset as u64);
            self.disks
                .disk_breaks(number, DiskFault::Rots { file, offset });
        }
        self.damaged.fetch_add(1, Relaxed);
        member.excuse();
        sleep(down).await;
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
        while member.server().is_none() {
            let reason = member.halt_reason();
            // An `install` fault may have downgraded the member, which then refuses to start until it is upgraded.
            let is_too_old = reason.as_ref().is_some_and(|it| it.contains(TOO_OLD));
            if is_too_old {
                member.install(Release::NEWEST);
            }
            // The plan may also let an fsync fail during the repair. The process then exits with `ENDED`.
            let is_expected =
                |it: &String| is_too_old || it.contains("needs a majority") || it == Member::ENDED;
            assert!(
                reason.as_ref().is_none_or(is_expected)
                    && TimeHandle::current().elapsed() < self.patience,
                "n{number} does not repair itself: {reason:?}"
            );
            if reason.is_some() {
                self.recorder.process(number, ProcessEvent::StartsAgain);
                member.restart_halted();
            }
            sleep(POLL).await;
        }
        self.disks.start_again(member, number, false);
        self.damaged.fetch_sub(1, Relaxed);
    }
}
