//! An operator who installs other releases.

use std::{sync::Arc, time::Duration};

use madsim::time::sleep;

use super::{Setup, leaders::Leaders, processes::Processes};
use crate::{
    cluster::Cluster,
    history::{ProcessEvent, reason},
    plan::{Release, Target},
    recorder::Recorder,
};

/// How often the operator looks for members that are too old for their cluster.
const REFUSAL_POLL: Duration = Duration::from_millis(300);

#[derive(Clone)]
pub(super) struct Upgrades {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    leaders: Leaders,
    processes: Processes,
}

impl Upgrades {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            leaders: Leaders::new(setup),
            processes: Processes::new(setup),
        }
    }

    /// If the member is down already, the fault that caused this starts it with the release.
    pub(super) async fn install(
        &self,
        target: Target,
        release: Release,
        kills: bool,
        down: Duration,
    ) {
        let number = self.cluster.resolve(target);
        self.cluster.member(number).install(release);
        match kills {
            true => {
                self.leaders
                    .kill(Target::Member(number), down, &|| false)
                    .await
            }
            false => self.processes.restart(Target::Member(number), down).await,
        }
    }

    /// Follows the advice of members that halt because their release is too old, until the run ends.
    pub(super) async fn upgrade_refused_members(self) {
        loop {
            sleep(REFUSAL_POLL).await;
            for (number, member) in self.cluster.members() {
                if member
                    .halt_reason()
                    .is_some_and(|it| it.contains(reason::TOO_OLD))
                {
                    member.install(Release::NEWEST);
                    self.recorder.process(number, ProcessEvent::StartsAgain);
                    member.start_again();
                }
            }
        }
    }
}
