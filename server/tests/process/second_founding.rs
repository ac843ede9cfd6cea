//! The only founder of a cluster that has grown loses its data directory, and starts with the same
//! flags.

use std::{fs, net::SocketAddr, time::Duration};

use quorate_proto::etcdserverpb::StatusRequest;

use crate::harness::{Cluster, FAST, Member, Port, QUORATE, eventually, is_in_namespace, run};

const LIMIT: Duration = Duration::from_secs(30);

const REMEDY: &str = "quorate member replace";

/// Kills the member that founded the cluster, and removes its directory. Returns the Raft term of the
/// other two members afterwards.
async fn lose_founder(cluster: &mut Cluster) -> u64 {
    // A member that has caught up gets its vote a moment later. Only voters can lead.
    let id = cluster.members[2].id().await;
    let moved = async || {
        let leader = cluster.leader().await;
        cluster.members[leader].client().move_leader(id).await
    };
    eventually("the third member leads", LIMIT, moved).await;
    let client = cluster.members[2].client().clone();
    client.put("real", "1").await.expect("written");
    cluster.members[0].kill();
    fs::remove_dir_all(cluster.members[0].data_dir()).expect("removed");
    let written = async || client.put("real", "2").await;
    eventually("two members are a majority", LIMIT, written).await;
    term_of(&cluster.members[2]).await
}

async fn term_of(member: &Member) -> u64 {
    let status = member.client().call(StatusRequest {}).await;
    status.expect("a status").raft_term
}

async fn assert_gives_way(founder: &mut Member) {
    assert_eq!(
        founder.ends(LIMIT).await.code(),
        Some(1),
        "{}",
        founder.log()
    );
    assert!(founder.log().contains(REMEDY), "{}", founder.log());
}

/// Checks that the second cluster of the first member stops, and has no effect on the real one.
pub(crate) async fn assert_second_founding_is_refused(cluster: &mut Cluster) {
    let term = lose_founder(cluster).await;
    cluster.members[0].start();
    assert_gives_way(&mut cluster.members[0]).await;
    let member = &cluster.members[1];
    member.client().put("real", "3").await.expect("written");
    assert_eq!(term_of(member).await, term);
}

#[test]
fn the_founder_stops_and_can_be_replaced() {
    run(async |directory| {
        let mut cluster = Cluster::grow(QUORATE.as_ref(), &directory, 3, FAST).await;
        assert_second_founding_is_refused(&mut cluster).await;
        let url = cluster.members[1].peer_url();
        let founder = &mut cluster.members[0];
        fs::remove_dir_all(founder.data_dir()).expect("removed");
        founder.add_flags(&["--replace=m1"]);
        founder.join(&url).await;
        assert_eq!(founder.client().local("real").await.expect("keys").len(), 1);
    });
}

#[test]
fn writes_to_the_second_cluster_stay_apart_and_can_be_read_again() {
    run(async |directory| {
        let mut cluster = Cluster::grow(QUORATE.as_ref(), &directory, 3, FAST).await;
        lose_founder(&mut cluster).await;
        cluster.members[1..].iter_mut().for_each(Member::kill);
        cluster.members[0].start();
        cluster.members[0].serves().await;
        let second = cluster.members[0].client().clone();
        second
            .put("second", "1")
            .await
            .expect("it cannot know better");
        cluster.members[1..].iter_mut().for_each(Member::start);
        assert_gives_way(&mut cluster.members[0]).await;
        cluster.members[1].serves().await;
        let real = cluster.members[1].client().local("").await.expect("keys");
        assert!(real.len() == 1 && real[0].key == "real", "{real:?}");

        cluster.members[1..].iter_mut().for_each(Member::kill);
        let founder = &mut cluster.members[0];
        let refused = founder.fails_to_start().await;
        assert!(refused.contains(REMEDY), "{refused}");
        founder.add_flags(&["--force-new-cluster"]);
        founder.start();
        founder.serves().await;
        let kept = second.local("").await.expect("keys");
        assert!(kept.len() == 1 && kept[0].key == "second", "{kept:?}");
    });
}

#[test]
fn a_founder_that_other_hosts_can_reach_acknowledges_nothing_before_they_have_called() {
    if !is_in_namespace() {
        return;
    }
    run(async |directory| {
        let peer_port = |host| Port::elsewhere(SocketAddr::from(([10, 9, 0, host], 2380)));
        let ports = vec![(Port::free(), peer_port(1)), (Port::free(), peer_port(2))];
        let mut cluster = Cluster::new(QUORATE.as_ref(), &directory, ports, FAST);
        let [founder, other] = &mut cluster.members[..] else {
            unreachable!("there are two");
        };
        let url = founder.peer_url();
        founder.add_flags(&[&format!("--initial-cluster=m1={url}")]);
        founder.start();
        founder.serves().await;
        other.join(&url).await;
        let id = other.id().await;
        let votes = async || founder.client().move_leader(id).await;
        eventually("the second member is a voter", LIMIT, votes).await;
        let written = async || other.client().put("real", "1").await;
        eventually("the second member leads", LIMIT, written).await;

        // The other member of two cannot lead without the founder.
        founder.kill();
        other.loses_its_leader().await;
        fs::remove_dir_all(founder.data_dir()).expect("removed");
        founder.start();
        let client = founder.client().clone();
        let put = async || client.put("lost", "1").await;
        tokio::select! {
            () = assert_gives_way(founder) => {}
            _ = eventually("a put", 2 * LIMIT, put) => panic!("a second cluster has served"),
        }
    });
}

#[test]
fn a_founder_on_loopback_does_not_listen_first() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST).await;
        let log = cluster.members[0].log();
        assert!(!log.contains("first listens"), "{log}");
    });
}
