//! Members with `--auto-join`, which have the same flags at every start.

use std::{fs, time::Duration};

use tokio::net::TcpStream;

use crate::harness::{
    Cluster, FAST, Member, Observed as _, Process, QUORATE, eventually, peers, run,
};

/// Connections have to be stable for 5 s before members can be changed.
const LIMIT: Duration = Duration::from_secs(30);

fn flags() -> Vec<&'static str> {
    [FAST, &["--auto-join"]].concat()
}

/// Waits until the member is live, and gives this reason for not being ready.
async fn waits(member: &Member, reason: &str) {
    member.wait_for_log(reason).await;
    // An earlier process may have logged it.
    let listens = async || TcpStream::connect(("127.0.0.1", member.client_port())).await;
    eventually("the member listens", LIMIT, listens).await;
    let says = async || {
        let answer = member.client().http_get("/readyz").await;
        answer.such_that(|(status, page)| status.contains("503") && page.contains(reason))
    };
    eventually(reason, LIMIT, says).await;
    let (status, _) = member.client().http_get("/livez").await;
    assert!(status.contains("200"), "{status}");
}

async fn has_key(member: &Member) {
    let found = async || {
        member
            .client()
            .local("a")
            .await?
            .such_that(|kvs| !kvs.is_empty())
    };
    eventually("the member has the key", LIMIT, found).await;
}

fn lose_directory(member: &mut Member) {
    member.kill();
    fs::remove_dir_all(member.data_dir()).expect("removed");
}

#[test]
fn founding_needs_all_members_and_a_longer_list_adds_some() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 5, &flags());
        let (founders, later) = cluster.members.split_at_mut(3);
        let list: Vec<_> = (founders.iter())
            .map(|it| format!("{}={}", it.name(), it.peer_url()))
            .collect();
        for member in founders.iter_mut() {
            member.add_flags(&[&format!("--initial-cluster={}", list.join(","))]);
        }
        founders[..2].iter_mut().for_each(Member::start);
        for member in &founders[..2] {
            waits(member, "m3 does not answer").await;
        }
        later.iter_mut().for_each(Member::start);
        founders[2].start();
        founders[2].serves().await;
        founders[2].client().put("a", "1").await.expect("written");
        for member in &cluster.members {
            has_key(member).await;
        }
        let members = cluster.members[4].client().member_list().await;
        assert_eq!(members.expect("a majority").len(), 5);
    });
}

#[test]
fn a_lost_directory_is_replaced_only_by_a_majority() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &flags()).await;
        cluster.members[0]
            .client()
            .put("a", "1")
            .await
            .expect("written");
        cluster.wait_until_caught_up().await;
        let lost_id = cluster.members[0].id().await;
        cluster.members[1].kill();
        lose_directory(&mut cluster.members[0]);
        cluster.members[0].start();
        waits(&cluster.members[0], "has no leader").await;

        cluster.members[1].start();
        has_key(&cluster.members[0]).await;
        let id = cluster.members[0].id().await;
        let members = cluster.members[2].client().member_list().await;
        let ids: Vec<_> = members
            .expect("a majority")
            .iter()
            .map(|it| it.id)
            .collect();
        assert!(ids.len() == 3 && ids.contains(&id) && !ids.contains(&lost_id));
        cluster.members[0]
            .wait_for_log("has replaced the one")
            .await;
        cluster.members[0].crash().await;
        assert_eq!(cluster.members[0].id().await, id);
    });
}

#[test]
fn empty_members_found_no_cluster_beside_a_silent_one_or_if_it_is_forbidden() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, &flags()).await;
        cluster.members[0].kill();
        for member in &mut cluster.members[1..] {
            lose_directory(member);
            member.start();
        }
        for member in &cluster.members[1..] {
            waits(member, "m1 does not answer").await;
        }
        cluster.members[1..].iter_mut().for_each(lose_directory);
        fs::remove_dir_all(cluster.members[0].data_dir()).expect("removed");
        for member in &mut cluster.members {
            member.add_flags(&["--initial-cluster-state=existing"]);
            member.start();
        }
        for member in &cluster.members {
            waits(member, "all members are empty").await;
        }
    });
}

#[test]
fn a_wrong_directory_beside_etcd_is_named() {
    let Some(peers) = peers() else { return };
    run(async |directory| {
        let mut cluster = Cluster::start_program(&peers.etcd, &directory, 3, FAST).await;
        let member = &mut cluster.members[2];
        lose_directory(member);
        member.set_program(QUORATE.as_ref());
        member.add_flags(&["--auto-join"]);
        member.start();
        waits(member, "it runs etcd; check --data-dir").await;
    });
}

fn restart_in(member: &mut Member, generation: &str) {
    member.kill();
    member.add_flags(&[&format!("--generation={generation}")]);
    member.start();
}

/// `ci/rollbacks` has longer sequences, with the flags of the chart.
#[test]
fn a_generation_begins_with_all_members_and_ends_the_earlier_one() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 2, &flags()).await;
        let [first, second] = &mut cluster.members[..] else {
            unreachable!()
        };
        let before = second.client().put("a", "1").await.expect("written");
        restart_in(second, "2 survivor=m2");
        waits(second, "1 keys; m1 must run with the same generation").await;
        let mut without_flag = first.command();
        restart_in(first, "2 survivor=m2");
        has_key(first).await;
        assert!(first.client().put("b", "1").await.expect("written") > before + 1);
        second.kill();
        restart_in(first, "1");
        waits(first, "older data is kept, but not served").await;
        assert!(first.files().is_dir());
        first.kill();
        let refused = Process::spawn(&mut without_flag, &first.data_dir().with_extension("log"));
        assert!(!refused.end(LIMIT).await.success() && first.log().contains("has old data"));
    });
}
