//! Faults of whole members: of their processes and their clocks.

use std::{sync::Arc, time::Duration};

use madsim::time::sleep;

use super::Setup;
use crate::{
    cluster::Cluster,
    history::{Incident, ProcessEvent},
    plan::Target,
    recorder::Recorder,
};

#[derive(Clone)]
pub(super) struct Processes {
    cluster: Arc<Cluster>,
    recorder: Recorder,
}

impl Processes {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
        }
    }

    pub(super) async fn power_failure(&self, down: Duration) {
        let all: Vec<u64> = self.cluster.members().map(|(number, _)| number).collect();
        self.crash(&all, down).await;
    }

    /// Skips members that have no power: the fault that caused this starts them again.
    pub(super) async fn crash(&self, members: &[u64], down: Duration) {
        let mut victims = Vec::new();
        for &number in members {
            if self.cluster.member(number).crash() {
                self.recorder.process(number, ProcessEvent::LosesPower);
                victims.push(number);
            }
        }
        sleep(down).await;
        for number in victims {
            self.recorder.process(number, ProcessEvent::StartsAgain);
            self.cluster.member(number).restart();
        }
    }

    /// Stops the member gracefully while clients use it, and starts it again. If it loses its power
    /// meanwhile, the fault that caused this starts it again.
    pub(super) async fn restart(&self, target: Target, down: Duration) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        let Some(process) = member.begin_stop() else {
            return;
        };
        self.recorder.process(number, ProcessEvent::IsToldToStop);
        if member.stopped(process).await {
            self.recorder.process(number, ProcessEvent::HasStopped);
            sleep(down).await;
            self.recorder.process(number, ProcessEvent::StartsAgain);
            member.restart();
        }
    }

    /// Stops the process without closing its connections. Data sent to it is queued.
    pub(super) async fn pause(&self, target: Target, time: Duration) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        self.recorder.process(number, ProcessEvent::IsPaused);
        member.pause();
        sleep(time).await;
        member.resume();
        self.recorder.process(number, ProcessEvent::Resumes);
    }

    /// Like [`Self::pause`], but also stops the member's clocks.
    pub(super) async fn suspend(&self, target: Target, time: Duration) {
        let number = self.cluster.resolve(target);
        let member = self.cluster.member(number);
        self.recorder.process(number, ProcessEvent::IsSuspended);
        member.pause();
        member.stop_clock();
        sleep(time).await;
        member.start_clock();
        member.resume();
        self.recorder.process(number, ProcessEvent::Resumes);
    }

    pub(super) fn change_clock_rate(&self, target: Target, ppm: i64) {
        let member = self.cluster.member(self.cluster.resolve(target));
        member.set_clock_rate(ppm);
    }

    pub(super) fn jump_wall_clock(&self, target: Target, wall_ms: i64) {
        let number = self.cluster.resolve(target);
        self.recorder.fault(Incident::WallClockJumps {
            member: number,
            by_ms: wall_ms,
        });
        self.cluster.lineage().backups.mislead();
        self.cluster.member(number).jump_wall_clock(wall_ms);
    }

    pub(super) fn skip_clock(&self, target: Target, by_ms: u64) {
        let number = self.cluster.resolve(target);
        self.recorder.fault(Incident::ClockSkips {
            member: number,
            by_ms,
        });
        self.cluster.member(number).skip_clock(by_ms);
    }
}
