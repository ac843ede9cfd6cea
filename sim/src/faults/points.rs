//! Power failures at given points in the server's code.

use std::{sync::Arc, time::Duration};

use madsim::time::{sleep, timeout};

use super::Setup;
use crate::{cluster::Cluster, history::ProcessEvent, plan::CrashAt, recorder::Recorder};

#[derive(Clone)]
pub(super) struct CrashPoints {
    cluster: Arc<Cluster>,
    recorder: Recorder,
}

impl CrashPoints {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
        }
    }

    pub(super) async fn crash_at(&self, fault: u64, crash: &CrashAt) {
        let (number, point) = (self.cluster.resolve(crash.target), crash.point);
        let (cluster, recorder) = (self.cluster.clone(), self.recorder.clone());
        let trap = move || {
            // The current task continues until it waits next, but without power its disk does
            // nothing.
            let crashes = cluster.member(number).crash();
            if crashes {
                recorder.process(number, ProcessEvent::LosesPowerAt(point.name().to_owned()));
            }
            crashes
        };
        let points = self.cluster.points();
        let place = (self.cluster.member(number).node(), point);
        let sprung = points.arm(fault, place, crash.passages, trap);
        let sprung = timeout(Duration::from_millis(crash.within_ms), sprung).await;
        points.disarm(fault);
        if matches!(sprung, Ok(Ok(true))) {
            sleep(Duration::from_millis(crash.down_ms)).await;
            self.recorder.process(number, ProcessEvent::StartsAgain);
            self.cluster.member(number).restart();
        }
    }
}
