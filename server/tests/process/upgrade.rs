//! Members of older versions are replaced one by one by this version. `ci/upgrade` builds them.

use std::{
    env, fs,
    path::{Path, PathBuf},
    time::Duration,
};

use quorate_proto::etcdserverpb::MemberAddRequest;
use tonic::{Code, Status};

use crate::{
    doctor,
    harness::{Cluster, FAST, Member, QUORATE, Writers, assert_kept, eventually, run},
    second_founding::assert_second_founding_is_refused,
    sharing::{fill, quota, set_quota},
    snapshots::{
        doubts::{Backups, alone},
        mistakes::assert_restored_founder_stays_alone,
    },
};

/// Environment variable with the path of the newest release.
pub(crate) const NEWEST: &str = "QUORATE_NEWEST";

/// Environment variable with the path of the release before generations.
pub(crate) const BEFORE_GENERATIONS: &str = "QUORATE_BEFORE_GENERATIONS";

/// Environment variable with the path of the release before quotas of prefixes.
pub(crate) const BEFORE_QUOTAS: &str = "QUORATE_BEFORE_QUOTAS";

/// Environment variable with the path of the release before origins.
const PREVIOUS: &str = "QUORATE_PREVIOUS";

/// Environment variable with the path of a version that cannot change its members.
const EARLIER: &str = "QUORATE_EARLIER";

/// Number of writes between two steps.
const WRITES: usize = 100;

/// Time limit until the cluster has noticed the upgrade. Its members must have been connected for 5 s.
const LIMIT: Duration = Duration::from_secs(30);

pub(crate) fn program(variable: &str) -> PathBuf {
    env::var_os(variable).expect("ci/upgrade sets it").into()
}

/// Upgrades three members while clients write. `while_mixed` is called before each step while some have
/// the old version.
async fn upgrade(cluster: &mut Cluster, old: &Path, while_mixed: impl AsyncFn(&Cluster)) {
    let writers = Writers::start(&cluster.clients(), 1, "w/");
    writers.write(WRITES).await;
    // The first member returns to the old version once.
    for (member, program) in [
        (0, QUORATE.as_ref()),
        (0, old),
        (0, QUORATE.as_ref()),
        (1, QUORATE.as_ref()),
        (2, QUORATE.as_ref()),
    ] {
        if program == old || member > 0 {
            while_mixed(cluster).await;
            assert!(cluster.members.iter().all(|it| !it.files().exists()));
        }
        let member = &mut cluster.members[member];
        assert!(member.stop().await.success());
        member.set_program(program);
        member.start();
        member.serves().await;
        writers.write(WRITES).await;
    }
    let all_have_one = async || {
        let origin_of =
            |member: &Member| origin(member).ok_or(format!("{} has none", member.name()));
        cluster.members.iter().map(origin_of).collect()
    };
    let origins: Vec<String> = eventually("all have an origin", LIMIT, all_have_one).await;
    assert!(origins.iter().all(|it| *it == origins[0]), "{origins:?}");
    for member in &mut cluster.members {
        member.wait_for_log("the files were moved to member/").await;
        writers.write(WRITES).await;
        member.crash().await;
    }
    let acknowledged = writers.stop().await;
    cluster.wait_until_caught_up().await;
    for member in &cluster.members {
        assert_kept(&acknowledged, member).await;
    }
}

/// The line with the origin in the identity file of a member.
pub(crate) fn origin(member: &Member) -> Option<String> {
    let read = |directory: PathBuf| fs::read_to_string(directory.join("identity"));
    let identity = read(member.data_dir()).or_else(|_| read(member.files()));
    let identity = identity.expect("readable");
    let line = identity.lines().find(|line| line.starts_with("origin "));
    line.map(str::to_owned)
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn leadership_moves_between_this_version_and_the_newest_release() {
    move_leadership(&program(NEWEST), true);
    move_leadership(&program(BEFORE_GENERATIONS), true);
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn leadership_moves_between_this_version_and_the_release_before_quotas() {
    move_leadership(&program(BEFORE_QUOTAS), false);
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn backups_of_each_release_are_restored_and_continued() {
    for release in [PREVIOUS, BEFORE_QUOTAS, BEFORE_GENERATIONS, NEWEST] {
        run(async move |directory| {
            let (backups, mut cluster) = (
                Backups(directory.join("backups")),
                alone(&directory, "member"),
            );
            let member = &mut cluster.members[0];
            backups.add_to(member);
            for program in [program(release), QUORATE.into()] {
                member.set_program(&program);
                member.start();
                backups.write(member, 1).await;
                let revision = backups.write(member, 2).await;
                member.stop().await;
                backups.ask(&["verify"]).await.expect("all are intact");
                backups.assert_restores(revision).await;
            }
        });
    }
}

fn move_leadership(old: &Path, knows_quotas: bool) {
    run(async |directory| {
        let mut cluster = Cluster::start_program(old, &directory, 3, FAST).await;
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        // With such a timeout, only hand-overs and early elections find a leader in time.
        for member in &mut cluster.members {
            assert!(member.stop().await.success());
            member.add_flags(&["--election-timeout=45000"]);
            member.start();
            member.serves().await;
        }
        for upgraded in 0..cluster.members.len() {
            if knows_quotas {
                set_quota(&cluster.members[0], "q/ 1KiB").await;
            } else {
                let said = quota(&cluster.members[0], "set q/ 1KiB").await;
                assert!(said.is_err(), "an old member would not know it");
            }
            cluster.members[upgraded].set_program(QUORATE.as_ref());
            kill_and_restart(&mut cluster, upgraded, &writers).await;
            for leader in 0..cluster.members.len() {
                writers.write(WRITES).await;
                hand_over(&cluster, leader).await;
                writers.write(WRITES).await;
                kill_and_restart(&mut cluster, leader, &writers).await;
            }
        }
        set_quota(&cluster.members[0], "q/ 1KiB").await;
        fill(cluster.members[1].client(), "q/a").await;
        let acknowledged = writers.stop().await;
        cluster.wait_until_caught_up().await;
        for member in &cluster.members {
            assert_kept(&acknowledged, member).await;
        }
    });
}

/// The member stays down until the others have a leader: they elect early only while its port refuses.
async fn kill_and_restart(cluster: &mut Cluster, member: usize, writers: &Writers) {
    cluster.members[member].kill();
    assert_ne!(cluster.leader().await, member);
    writers.write(WRITES).await;
    cluster.members[member].start();
    cluster.members[member].serves().await;
}

async fn hand_over(cluster: &Cluster, to: usize) {
    cluster.wait_until_caught_up().await;
    let (from, id) = (cluster.leader().await, cluster.members[to].id().await);
    let moved = cluster.members[from].client().move_leader(id).await;
    moved.expect("the leader hands over");
    assert_eq!(cluster.leader().await, to);
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn members_of_the_previous_release_are_upgraded_one_by_one() {
    let previous = program(PREVIOUS);
    run(async |directory| {
        let mut cluster = Cluster::grow(&previous, &directory, 3, FAST).await;
        upgrade(&mut cluster, &previous, async |cluster| {
            assert_eq!(cluster.members.iter().find_map(origin), None);
            doctor::finds(&cluster.members[2], "warning different-versions").await;
        })
        .await;
        doctor::loses(&cluster.members[2], "different-versions").await;
        assert_second_founding_is_refused(&mut cluster).await;
    });
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn a_member_that_the_previous_release_restored_refuses_the_old_members() {
    let previous = program(PREVIOUS);
    run(async |directory| assert_restored_founder_stays_alone(&previous, &directory).await);
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn new_commands_are_refused_until_all_members_are_upgraded() {
    let earlier = program(EARLIER);
    run(async |directory| {
        let mut cluster = Cluster::start_program(&earlier, &directory, 3, FAST).await;
        upgrade(&mut cluster, &earlier, async |cluster| {
            let refused = add_member(cluster).await.expect_err("an old member");
            let text = "not supported before all members are upgraded";
            assert_eq!(refused.code(), Code::FailedPrecondition, "{refused}");
            assert_eq!(refused.message(), text);
        })
        .await;
        eventually("a new kind of command is supported", LIMIT, async || {
            add_member(&cluster).await
        })
        .await;
    });
}

/// Adds a learner, which needs a command that the earlier version does not know.
async fn add_member(cluster: &Cluster) -> Result<(), Status> {
    let request = MemberAddRequest {
        peer_ur_ls: vec!["http://127.0.0.1:1".to_owned()],
        is_learner: true,
    };
    cluster.members[0].client().call(request).await.map(drop)
}
