//! Members with an empty data directory. New members are admitted to the cluster. A member that has
//! lost its directory is refused, because it could vote twice in the same term.

use std::{fs, time::Duration};

use crate::{
    harness::{Cluster, FAST, Member, Writers, assert_kept, run},
    snapshots::mistakes::two_of_three,
};

const LIMIT: Duration = Duration::from_secs(60);

/// Part of the log of an empty member that waits for the others.
const MAY_HOLD: &str = "may hold the data of this cluster";

#[test]
fn a_member_that_has_lost_its_directory_is_refused() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let lost = (cluster.leader().await + 1) % 3;
        let id = cluster.members[lost].id().await;
        cluster.members[lost].kill();
        let data_dir = cluster.members[lost].data_dir();
        let saved = directory.join("saved");
        fs::rename(&data_dir, &saved).expect("rename");

        for _ in 0..2 {
            let line = cluster.members[lost].fails_to_start().await;
            let begin = format!("knows this member, {id:x}, with another data directory");
            assert!(line.contains(&begin), "{line}");
            let remedy =
                format!("move this directory away and use `quorate member replace {id:x}`");
            assert!(line.contains(&remedy), "{line}");
        }
        let leader = cluster.leader().await;
        let writers = Writers::start(&cluster.clients()[leader..=leader], 2, "w/");
        writers.write(50).await;
        let acknowledged = writers.stop().await;

        fs::remove_dir_all(&data_dir).expect("remove");
        fs::rename(&saved, &data_dir).expect("rename");
        cluster.members[lost].start();
        cluster.wait_until_caught_up().await;
        assert_kept(&acknowledged, &cluster.members[lost]).await;
    });
}

#[test]
fn an_empty_cluster_waits_for_all_initial_members() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, FAST);
        cluster.members[..2].iter_mut().for_each(Member::start);
        let only_third = format!(r#"yet: \"m3\" {MAY_HOLD}"#);
        cluster.members[0].wait_for_log(&only_third).await;
        let said = cluster.members[0].log();
        assert!(
            said.contains("only if this cluster has never run"),
            "{said}"
        );
        // It can be stopped while it waits, and waits again after a restart.
        assert!(cluster.members[0].stop().await.success());
        cluster.members[0].start();
        cluster.members[2].start();
        for member in &cluster.members {
            member.serves().await;
        }
    });
}

#[test]
fn two_emptied_members_wait_for_the_one_with_the_data() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        cluster.wait_until_caught_up().await;
        cluster.members.iter_mut().for_each(Member::kill);
        for member in &mut cluster.members[1..] {
            fs::remove_dir_all(member.data_dir()).expect("remove");
            member.start();
        }
        for member in &cluster.members[1..] {
            member
                .wait_for_log(&format!(r#"yet: \"m1\" {MAY_HOLD}"#))
                .await;
        }
        let put = cluster.members[1].client().put("k", "v").await;
        put.expect_err("there is no cluster");

        cluster.members[0].start();
        for member in &mut cluster.members[1..] {
            assert_eq!(member.ends(LIMIT).await.code(), Some(1));
            assert!(member.log().contains("with another data directory"));
        }
    });
}

#[test]
fn new_member_waits_for_a_cluster_without_a_leader() {
    run(async |directory| {
        let mut cluster = two_of_three(&directory).await;
        cluster.members[1].kill();
        cluster.members[2].start();
        cluster.members[2]
            .wait_for_log("the cluster has no leader that can admit it")
            .await;
        let said = cluster.members[2].log();
        assert!(
            said.contains("unlike in etcd") && said.contains("lost-quorum.md"),
            "{said}"
        );
        cluster.members[1].start();
        cluster.wait_until_caught_up().await;
    });
}

#[test]
fn a_new_member_joins_after_the_survivor_of_its_cluster_was_forced() {
    run(async |directory| {
        let mut cluster = two_of_three(&directory).await;
        cluster.members[0].serves().await;
        cluster.members[0]
            .client()
            .put("k", "v")
            .await
            .expect("put");
        cluster.members.remove(1);
        let [survivor, late] = &mut cluster.members[..] else {
            unreachable!("two are left");
        };
        late.start();
        late.wait_for_log("no leader that can admit it").await;

        late.kill();
        survivor.kill();
        survivor.add_flags(&["--force-new-cluster"]);
        survivor.start();
        survivor.serves().await;
        fs::remove_dir_all(late.data_dir()).expect("removed");
        late.join(&survivor.peer_url()).await;
        assert!(late.client().get("k").await.expect("read").is_some());
    });
}

#[test]
fn founding_member_that_loses_its_directory_early_is_refused() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, FAST);
        cluster.members.iter_mut().for_each(Member::start);
        for member in &cluster.members[..2] {
            member.wait_for_log("ready to serve client requests").await;
        }
        cluster.members.iter_mut().for_each(Member::kill);
        fs::remove_dir_all(cluster.members[1].data_dir()).expect("remove");
        // The other member detects this, even if no leader was elected.
        cluster.members[0].start();
        let line = cluster.members[1].fails_to_start().await;
        assert!(line.contains("with another data directory"), "{line}");
    });
}

#[test]
fn refused_member_does_not_form_another_cluster() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        cluster.wait_until_caught_up().await;
        cluster.members[0].kill();
        fs::remove_dir_all(cluster.members[0].data_dir()).expect("remove");
        let line = cluster.members[0].fails_to_start().await;
        assert!(line.contains("with another data directory"), "{line}");

        // The members that refused it have lost their directories as well.
        cluster.members[1..].iter_mut().for_each(Member::kill);
        for member in &mut cluster.members[1..] {
            fs::remove_dir_all(member.data_dir()).expect("remove");
            member.start();
        }
        let line = cluster.members[0].fails_to_start().await;
        assert!(line.contains("refused at an earlier start"), "{line}");
        assert!(line.contains("with another data directory"), "{line}");
    });
}
