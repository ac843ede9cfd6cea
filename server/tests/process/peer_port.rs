//! A leader whose peer port refuses connections still sends heartbeats, but cannot serve its followers.

use std::time::Duration;

use crate::{
    doctor,
    harness::{Cluster, FAST, eventually, run},
};

const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn a_leader_that_nobody_can_call_hands_over() {
    run(async |directory| {
        let (cluster, proxies) = Cluster::behind_proxies(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        let leader_id = cluster.members[leader].id().await;
        proxies[leader].refuse();
        for follower in [1, 2].map(|next| &cluster.members[(leader + next) % 3]) {
            let client = follower.client().with_timeout(Duration::from_secs(1));
            eventually("a put", LIMIT, async || client.put("k", "v").await).await;
            assert_ne!(follower.serves().await.leader, leader_id);
        }
    });
}

#[test]
fn the_doctor_finds_it_if_no_other_member_can_lead() {
    run(async |directory| {
        let (mut cluster, mut proxies) = Cluster::behind_proxies(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        cluster.members[(leader + 1) % 3].kill();
        proxies[leader].refuse();
        doctor::finds(&cluster.members[leader], "failure unreachable-leader").await;
        proxies[leader]
            .resume(cluster.members[leader].peer_port())
            .await;
        doctor::loses(&cluster.members[leader], "unreachable-leader").await;
    });
}
