//! What holds after any commands. [`World`] also checks that no frequent event needs the driver, and that the driver
//! never spins.

use std::time::Duration;

use proptest::{collection::vec, prelude::*, sample::select};

use super::world::{OWN, World};
use crate::leadership::{Action, Facts};

const JITTERS: [fn(Duration) -> Duration; 3] = [|_| Duration::ZERO, |max| max / 2, |max| max];

/// Commands that leave the role of the member and the messages of its leader as they are.
#[rustfmt::skip]
const NOISE: &[&str] = &[
    "wait 30ms", "wait 700ms", "wait 6s", "set sync=500ms", "set sync=idle", "set fit=no", "set trouble=no-apply",
    "set trouble=no-commit", "set last=20", "set committed=15", "set port=refuses", "set port=hangs", "set probes=hang",
    "set 2.priority=5", "set 3.priority=0", "set *.cut-off=yes", "set 2.stored=3", "set 2.fit=no", "set 3.reaches=1",
    "set 3.sync=900ms", "set 3.answers=no", "shorter-candidate", "move-leader", "hand-over fails", "hand-over works",
    "append-times-out 2", "snapshot-sent 2", "stop",
];

#[rustfmt::skip]
const CHANGES: &[&str] = &[
    "set leader=1 term=3", "set leader=2 term=4", "set leader=3 term=5", "set leader=none", "set candidate=yes",
    "set sends=no", "set sends=yes", "set *.answers=no", "set *.answers=yes", "set *.pre-vote=yes", "set 3.last=5",
    "set saving-vote=yes", "set saving-vote=no", "set diverged=yes", "set voters=1", "set voters=5", "stream-opens",
    "stream-closes", "transfer-starts", "freeze 5s", "vote-saved-after 800ms",
];

/// Returns the world after the commands, with those of its actions that are not probes or notices.
fn run(jitter: usize, start: &str, commands: &[&str]) -> World {
    let mut world = World::new(JITTERS[jitter]);
    for command in [start, "wait 100ms"].iter().chain(commands) {
        world.execute(command);
    }
    (world.actions).retain(|it| !matches!(it.1, Action::Probe(_) | Action::Log(_)));
    world
}

fn is_allowed(action: &Action, facts: &Facts) -> bool {
    match action {
        Action::Heartbeat => facts.leads,
        Action::Resign(term) => facts.leads && *term == facts.term,
        Action::Transfer(it) => facts.leads && it.to != OWN && facts.voters.contains(&it.to),
        Action::Campaign => !facts.leads && !facts.has_diverged && facts.votes.pending == 0,
        Action::CampaignEarly(leader) => facts.followed == Some(*leader),
        Action::Probe(_) | Action::Log(_) => true,
    }
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 64,
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::default()
    })]

    #[test]
    fn each_action_fits_the_role(jitter in 0..3_usize, commands in vec(select([NOISE, CHANGES, &NOISE[..3]].concat()), 0..80)) {
        for (at, action, facts) in run(jitter, "start leader=2", &commands).actions {
            prop_assert!(is_allowed(&action, &facts), "{action:?} at {at:?} with {facts:?}");
        }
    }

    #[test]
    fn a_follower_that_hears_its_leader_never_campaigns(jitter in 0..3_usize, commands in vec(select(NOISE), 0..40)) {
        let world = run(jitter, "start leader=2", &commands);
        prop_assert!(world.actions.is_empty(), "{:?}", world.actions);
    }

    #[test]
    fn a_leader_with_a_majority_sends_every_heartbeat_and_never_resigns(commands in vec(select(NOISE), 0..40)) {
        let mut world = run(0, "start leader=1", &commands);
        world.actions.retain(|it| !matches!(it.1, Action::Transfer(_)));
        prop_assert!(world.actions.iter().all(|it| it.1 == Action::Heartbeat), "{:?}", world.actions);
        let times: Vec<_> = world.actions.iter().map(|it| it.0).chain([world.now]).collect();
        prop_assert!(times.len() > 1 && times.windows(2).all(|it| it[1] - it[0] <= Duration::from_millis(100)));
    }

    #[test]
    fn a_member_without_a_leader_campaigns_however_reluctant_it_is(jitter in 0..3_usize, commands in vec(select(NOISE), 0..40)) {
        let mut world = run(jitter, "start leader=2 priority=0", &commands);
        world.execute("set sends=no");
        world.execute("wait 3200ms");
        prop_assert!(world.actions.iter().any(|it| it.1 == Action::Campaign));
    }
}
