//! Damage to logs and checkpoints that no operator repairs.

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use madsim::time::{TimeHandle, sleep};

use super::{Applies, Setup, disks::Disks};
use crate::{
    cluster::Cluster,
    history::{ProcessEvent, reason::TOO_OLD},
    plan::Target,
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
    pub(super) async fn damage_log(&self, target: Target, down: Duration, alone: Applies<'_>) {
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
            && let Some(rot) = member.disk().rot()
        {
            self.disks.disk_breaks(number, rot.fault());
        }
        self.damaged.fetch_add(1, Relaxed);
        member.excuse();
        sleep(down).await;
        self.recorder.process(number, ProcessEvent::StartsAgain);
        member.restart();
        while member.server().is_none() && TimeHandle::current().elapsed() < self.patience {
            let reason = member.halt_reason();
            assert!(
                !alone() || reason.is_none(),
                "n{number} does not repair itself: {reason:?}"
            );
            // The operator upgrades a member that is too old.
            if reason.is_some_and(|it| !it.contains(TOO_OLD)) {
                self.recorder.process(number, ProcessEvent::StartsAgain);
                member.restart_halted();
            }
            sleep(POLL).await;
        }
        self.disks.start_again(member, number, false);
        self.damaged.fetch_sub(1, Relaxed);
    }
}
