//! Changes of the members just after one has frozen. Its connections stay open, so no call fails.

use std::time::Duration;

use quorate_proto::etcdserverpb::{MemberAddRequest, MemberPromoteRequest, MemberRemoveRequest};

use super::machines::{add_second, with_spare};
use crate::harness::{Cluster, Signal, eventually, run};

const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn a_frozen_learner_is_not_promoted() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let url = cluster.members[1].peer_url();
        let id = add_second(&mut cluster, url, true).await;
        cluster.members[1].start();
        cluster.wait_until_caught_up().await;
        let client = cluster.members[0].client();
        let promote = async || client.call(MemberPromoteRequest { id }).await;

        cluster.members[1].freeze().await;
        let refused = promote().await.expect_err("one of two is no majority");
        assert!(refused.message().contains("in sync with"), "{refused}");
        client.put("a", "1").await.expect("one voter is enough");

        cluster.members[1].signal(Signal::CONT);
        eventually("a promotion", LIMIT, async || promote().await).await;
    });
}

#[test]
fn a_voter_is_not_removed_beside_a_frozen_one() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 3, &[]).await;
        // Like a removal, this is refused until the connections are stable.
        let add = MemberAddRequest {
            peer_ur_ls: vec!["http://127.0.0.1:1".into()],
            is_learner: true,
        };
        let add = async || cluster.members[0].client().call(add.clone()).await;
        eventually("stable connections", LIMIT, add).await;
        let leader = cluster.leader().await;
        let [leader, frozen, other] = [0, 1, 2].map(|it| &cluster.members[(leader + it) % 3]);
        let id = other.id().await;

        frozen.freeze().await;
        let removed = leader.client().call(MemberRemoveRequest { id }).await;
        let refused = removed.expect_err("one of two is no majority");
        assert!(refused.message().contains("unhealthy"), "{refused}");
        leader.client().put("a", "1").await.expect("a majority");
    });
}
