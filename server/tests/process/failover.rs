//! Leaders, or all members, are killed while clients write to every member.

use crate::harness::{Acknowledged, Cluster, FAST, Writers, assert_kept, run};

const KILLS: usize = 10;

/// Number of writes under each new leader before the old one is restarted.
const WRITES_BETWEEN: usize = 50;

#[test]
fn acknowledged_writes_survive_ten_killed_leaders() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let writers = Writers::start(&cluster.clients(), 4, "w/");
        for _ in 0..KILLS {
            let old = cluster.leader().await;
            cluster.members[old].kill();
            let new = cluster.leader().await;
            assert_ne!(new, old, "the killed member is still reported as leader");
            writers.write(WRITES_BETWEEN).await;
            let index = cluster.members[new].serves().await.raft_applied_index;
            cluster.members[old].start();
            cluster.members[old].wait_until_applied(index).await;
        }
        let acknowledged = writers.stop().await;
        cluster.wait_until_caught_up().await;
        assert_same_and_kept(&cluster, &acknowledged).await;
    });
}

#[test]
fn a_killed_leader_is_replaced_before_the_election_timeout() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        // A put gives up long before such a timeout. The members hand over when they stop.
        for member in &mut cluster.members {
            assert!(member.stop().await.success());
            member.add_flags(&["--election-timeout=30000"]);
            member.start();
            member.serves().await;
        }
        let old = cluster.leader().await;
        cluster.members[old].kill();
        let put = cluster.members[(old + 1) % 3].client().put("a", "b").await;
        put.expect("there is a new leader");
    });
}

#[test]
fn acknowledged_writes_survive_a_kill_of_all_members() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let writers = Writers::start(&cluster.clients(), 4, "w/");
        for _ in 0..2 {
            writers.write(WRITES_BETWEEN).await;
            for member in &mut cluster.members {
                member.kill();
            }
            for member in &mut cluster.members {
                member.start();
            }
            cluster.leader().await;
        }
        let acknowledged = writers.stop().await;
        cluster.wait_until_caught_up().await;
        assert_same_and_kept(&cluster, &acknowledged).await;
    });
}

/// Checks that each member has all acknowledged writes, and that all members have the same data.
async fn assert_same_and_kept(cluster: &Cluster, acknowledged: &Acknowledged) {
    let mut all = Vec::new();
    for member in &cluster.members {
        let kvs = assert_kept(acknowledged, member).await;
        let status = member.serves().await;
        all.push((status.header.expect("a header").revision, kvs));
    }
    let revisions: Vec<_> = all.iter().map(|(revision, _)| *revision).collect();
    assert!(
        all.iter().all(|one| *one == all[0]),
        "members differ; revisions: {revisions:?}"
    );
}
