//! New members that meet obstacles.

use std::time::Duration;

use quorate_proto::etcdserverpb::{
    DefragmentRequest, MemberAddRequest, MemberPromoteRequest, MemberUpdateRequest,
    WatchCreateRequest, WatchRequest,
};

use super::machines::{add_second, with_spare};
use crate::{
    harness::{Observed as _, eventually, run, until_purged},
    tokens::{PASSWORD, enable},
};

const LIMIT: Duration = Duration::from_secs(30);

/// Longer than a member that has data waits for a leader before it serves.
const UNREACHABLE_TIME: Duration = Duration::from_secs(7);

const NOWHERE: &str = "http://127.0.0.1:1";

#[test]
fn a_new_member_serves_nothing_before_it_has_the_users() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let id = add_second(&mut cluster, NOWHERE.to_owned(), false).await;
        let founder = cluster.members[0].client().clone();
        founder.put("secret", "1").await.expect("written");
        enable(&founder).await;
        let member = &mut cluster.members[1];
        member.add_flags(&[&format!("--initial-advertise-peer-urls={NOWHERE}")]);
        member.start();
        member.wait_for_log("starting").await;
        let anonymous = member.client().with_timeout(LIMIT);
        let watch = async {
            let create = WatchRequest::from(WatchCreateRequest {
                key: "secret".into(),
                start_revision: 1,
                ..Default::default()
            });
            let open = async || anonymous.call(create.clone()).await;
            eventually("a stream", LIMIT, open).await.message().await
        };
        let update = MemberUpdateRequest {
            id,
            peer_ur_ls: vec![member.peer_url()],
        };
        let impatient = member.client().with_timeout(UNREACHABLE_TIME);
        let repair = async {
            eventually("the request is not answered", LIMIT, async || {
                let refused = impatient.call(update.clone()).await.expect_err("no token");
                refused.such_that(|it| it.code() != tonic::Code::Unavailable)
            })
            .await;
            let token = founder.log_in("root", PASSWORD).await.expect("log in");
            let updated = founder.with_token(Some(&token)).call(update.clone()).await;
            updated.expect("root may change the URL");
        };
        let (response, ()) = tokio::join!(watch, repair);
        let response = response.expect("a response");
        assert!(response.canceled, "{response:?}");
        assert!(response.cancel_reason.contains("user name is empty"));
    });
}

#[test]
fn a_member_joins_although_a_learner_does_not_run() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let add = MemberAddRequest {
            peer_ur_ls: vec![NOWHERE.to_owned()],
            is_learner: true,
        };
        let client = cluster.members[0].client().clone();
        client.call(add).await.expect("added");
        let url = cluster.members[0].peer_url();
        cluster.members[1].join(&url).await;
        assert_eq!(client.member_list().await.expect("a majority").len(), 3);
    });
}

#[test]
fn a_learner_that_has_stopped_is_not_promoted() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        let url = cluster.members[1].peer_url();
        let id = add_second(&mut cluster, url, true).await;
        cluster.members[1].start();
        cluster.wait_until_caught_up().await;
        let client = cluster.members[0].client().clone();
        let failures = async || client.metric("etcd_network_peer_sent_failures_total").await;
        let before = failures().await;
        cluster.members[1].kill();
        let noticed = async || failures().await.such_that(|it| *it > before);
        eventually("the leader misses the learner", LIMIT, noticed).await;
        let promoted = client.call(MemberPromoteRequest { id }).await;
        let refused = promoted.expect_err("one of two voters is no majority");
        assert!(
            refused.message().contains("in sync with leader"),
            "{refused}"
        );
        client.put("a", "1").await.expect("one voter is enough");
    });
}

#[test]
fn promotions_and_snapshots_between_members_are_counted() {
    run(async |directory| {
        let mut cluster = with_spare(&directory, 1).await;
        cluster.members[0].add_flags(&["--snapshot-catchup-entries=0"]);
        cluster.members[0].crash().await;
        let [leader, learner] = [0, 1].map(|at| cluster.members[at].client().clone());
        // Once the learner is added, the leader may keep the entries that it is sending to it.
        let trim = async || leader.call(DefragmentRequest {}).await;
        eventually("a checkpoint", LIMIT, trim).await;
        until_purged(&cluster.members[0], 1).await;
        let url = cluster.members[1].peer_url();
        let id = add_second(&mut cluster, url, true).await;
        let promote = async || leader.call(MemberPromoteRequest { id }).await;
        assert!(promote().await.is_err(), "it does not run yet");
        assert_eq!(
            leader.metric("etcd_server_learner_promote_failures").await,
            1.0
        );
        cluster.members[1].start();
        eventually("the learner is promoted", LIMIT, promote).await;
        for (member, name) in [
            (&leader, "etcd_server_learner_promote_successes"),
            (
                &leader,
                "etcd_network_snapshot_send_total_duration_seconds_count",
            ),
            (&learner, "etcd_network_snapshot_receive_success"),
        ] {
            assert_eq!(member.metric(name).await, 1.0, "{name}");
        }
    });
}
