//! An operator who installs other releases.

use std::time::Duration;

use madsim::time::sleep;

use super::Injector;
use crate::{
    history::{ProcessEvent, reason},
    plan::{Release, Target},
};

/// How often the operator looks for members that are too old for their cluster.
const REFUSAL_POLL: Duration = Duration::from_millis(300);

impl Injector {
    /// If the member is down already, the fault that caused this starts it with the release.
    pub(super) async fn install(
        &self,
        target: Target,
        release: Release,
        kills: bool,
        down: Duration,
    ) {
        let number = self.resolve(target);
        self.cluster.member(number).install(release);
        match kills {
            true => self.kill(Target::Member(number), down, false).await,
            false => self.restart(Target::Member(number), down).await,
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
