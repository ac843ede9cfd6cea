//! Members of the previous release are replaced one by one by this version. `ci/upgrade` builds that release.

use std::{
    env, fs,
    path::{Path, PathBuf},
};

use crate::{
    harness::{Cluster, FAST, QUORATE, Writers, assert_kept, creating, execute, run},
    levels::assert_has_all_features,
    sharing::{fill, quota, set_quota},
    snapshots::{
        doubts::{Backups, alone},
        text,
    },
    takeover::Etcd,
};

/// Number of writes between two steps.
const WRITES: usize = 100;

/// The server of the previous release.
pub(crate) fn previous() -> PathBuf {
    let path = env::var_os("QUORATE_PREVIOUS");
    path.expect("ci/upgrade sets it").into()
}

async fn install(cluster: &mut Cluster, member: usize, program: &Path) {
    let member = &mut cluster.members[member];
    assert!(member.stop().await.success());
    member.set_program(program);
    member.start();
    member.serves().await;
}

async fn assert_all_have(writers: Writers, cluster: &Cluster) {
    let acknowledged = writers.stop().await;
    cluster.wait_until_caught_up().await;
    for member in cluster.running() {
        assert_kept(&acknowledged, member).await;
    }
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn backups_of_the_previous_release_are_restored_and_continued() {
    run(async |directory| {
        let backups = Backups(directory.join("backups"));
        let member = &mut alone(&directory, "member").members[0];
        backups.add_to(member);
        for program in [previous(), QUORATE.into()] {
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

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn a_restore_of_the_previous_release_into_a_directory_of_etcd_starts() {
    let Some(etcd) = Etcd::find() else { return };
    run(async |directory| {
        let member = &mut etcd.start(&directory, 1, &[]).await.members[0];
        member.client().put("a", "imported").await.expect("put");
        member.kill();
        let (previous, data_dir) = (previous(), member.data_dir());
        let import = creating(&[text(&previous), "restore", text(&data_dir)], member);
        execute(import).await.expect("imported");
        member.set_program(QUORATE.as_ref());
        member.start();
        member.serves().await;
        assert!(member.client().get("a").await.expect("read").is_some());
        assert_eq!(fs::read_dir(&data_dir).expect("readable").count(), 1);
    });
}

/// Release 0.4.0 leaves a cluster at level 1 as long as one of its initial members has never answered.
#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn a_cluster_at_level_1_is_upgraded_and_rolled_back_while_a_member_is_missing() {
    run(async |directory| {
        let (old, new) = (&previous(), Path::new(QUORATE));
        let mut cluster = Cluster::stopped(&directory, 5, FAST);
        let mut missing = cluster.members.pop().expect("there are five");
        for member in &mut cluster.members {
            member.set_program(old);
            member.start();
        }
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        writers.write(WRITES).await;
        let client = cluster.members[0].client().clone();
        client.put("large", vec![7; 100_000]).await.expect("put");
        let refused = quota(&cluster.members[0], "set q/ 1KiB").await;
        assert!(refused.is_err(), "the cluster is at level 1");

        // A follower writes the new formats before the level rises, and the previous release must read them.
        let follower = (cluster.leader().await + 1) % 4;
        install(&mut cluster, follower, new).await;
        crate::inspect::value_file(&cluster.members[follower]).await;
        install(&mut cluster, follower, old).await;
        install(&mut cluster, follower, new).await;
        hand_over(&cluster, follower).await;
        set_quota(&cluster.members[(follower + 1) % 4], "q/ 1KiB").await;
        for member in 0..4 {
            writers.write(WRITES).await;
            install(&mut cluster, member, new).await;
        }
        assert_has_all_features(&cluster.members[0], &directory).await;
        missing.set_program(old);
        missing.start();
        missing.serves().await;
        cluster.members.push(missing);
        for member in &cluster.members {
            let large = member.client().get("large").await.expect("read");
            assert_eq!(large.expect("it exists").value.len(), 100_000);
            assert!(!member.log().contains("peer-too-old"), "{}", member.log());
        }
        assert_all_have(writers, &cluster).await;
    });
}

#[test]
#[ignore = "needs an older server; ci/upgrade runs it"]
fn leadership_moves_between_this_version_and_the_previous_release() {
    run(async |directory| {
        let mut cluster = Cluster::start_program(&previous(), &directory, 3, FAST).await;
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        // The first member returns to the previous release once.
        install(&mut cluster, 0, QUORATE.as_ref()).await;
        writers.write(WRITES).await;
        for member in 0..cluster.members.len() {
            // With such a timeout, only hand-overs and early elections find a leader in time.
            cluster.members[member].add_flags(&["--election-timeout=45000"]);
            install(&mut cluster, member, &previous()).await;
        }
        for upgraded in 0..cluster.members.len() {
            set_quota(&cluster.members[0], "q/ 1KiB").await;
            cluster.members[upgraded].set_program(QUORATE.as_ref());
            kill_and_restart(&mut cluster, upgraded, &writers).await;
            for leader in 0..cluster.members.len() {
                writers.write(WRITES).await;
                hand_over(&cluster, leader).await;
                writers.write(WRITES).await;
                kill_and_restart(&mut cluster, leader, &writers).await;
            }
        }
        fill(cluster.members[1].client(), "q/a").await;
        assert_all_have(writers, &cluster).await;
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
