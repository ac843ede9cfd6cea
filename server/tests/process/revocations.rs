//! Streams end with the permission of their user, and only with that.

use std::time::Duration;

use quorate_client::Observe;
use quorate_proto::v3electionpb::LeaderRequest;
use tonic::Code;

use crate::{
    grpc::send,
    harness::{Client, Cluster, FAST, FAST_ALONE, Watch, eventually, refusal, run},
    tokens::{PASSWORD, enable},
};

const LIMIT: Duration = Duration::from_secs(60);

const SET_UP: &str = "\
role add r
role grant-permission r read a/..a0
role grant-permission r read b/..b0
user add al pw
user grant-role al r";

async fn as_user(client: &Client, name: &str, password: &str) -> Client {
    client.with_token(Some(&client.log_in(name, password).await.expect("a token")))
}

async fn assert_denied(watch: &mut Watch, cause: &str) {
    let response = watch.response().await.expect("a response");
    let reason = "rpc error: code = PermissionDenied desc = etcdserver: permission denied";
    assert_eq!(
        (response.canceled, &*response.cancel_reason),
        (true, reason),
        "{cause}: {response:?}"
    );
}

#[test]
fn a_watcher_gets_the_events_up_to_the_loss_of_its_permission() {
    for change in [
        "user delete al",
        "user delete al\nuser add al pw\nuser grant-role al r",
        "user revoke-role al r\nuser grant-role al r",
        "role delete r",
        "role revoke-permission r a/..a0",
        "role grant-permission r write a/..a0",
    ] {
        run(async |directory| {
            let cluster =
                Cluster::start(&directory, 1, &[FAST_ALONE, &["--bcrypt-cost=4"]].concat()).await;
            let anonymous = cluster.members[0].client();
            send(anonymous, SET_UP).await.expect("allowed");
            let mut early = anonymous.watch("a/", 0).await.expect("allowed");
            enable(anonymous).await;
            let (root, al) = (
                as_user(anonymous, "root", PASSWORD).await,
                as_user(anonymous, "al", "pw").await,
            );
            root.put("a/1", "old").await.expect("written");
            assert_denied(&mut early, "auth enable").await;

            let mut watch = al.watch("a/", 0).await.expect("allowed");
            let mut observer = al
                .call(Observe(LeaderRequest { name: "a".into() }))
                .await
                .expect("allowed");
            observer
                .message()
                .await
                .expect("allowed")
                .expect("a leader");
            let steps = format!("put a/1 before\n{change}\nput a/1 secret");
            send(&root, &steps).await.expect("allowed");
            let events = watch.events(1).await.expect("an event");
            let values: Vec<_> = events
                .into_iter()
                .filter_map(|it| Some(it.kv?.value))
                .collect();
            assert_eq!(values, ["before"], "{change}");
            assert_denied(&mut watch, change).await;
            let heard = observer
                .message()
                .await
                .expect("allowed")
                .and_then(|it| it.kv);
            assert_eq!(heard.expect("a value").value, "before");
            let ended = observer.message().await.expect_err(change);
            assert_eq!(
                (ended.code(), ended.message()),
                (Code::PermissionDenied, "etcdserver: permission denied")
            );
        });
    }
}

#[test]
fn a_watcher_outlives_its_token_and_changes_that_leave_its_permission() {
    run(async |directory| {
        let flags = [FAST_ALONE, &["--bcrypt-cost=4", "--auth-token-ttl=3"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let anonymous = cluster.members[0].client();
        send(anonymous, SET_UP).await.expect("allowed");
        enable(anonymous).await;
        let watch = async || {
            let al = as_user(anonymous, "al", "pw").await;
            al.watch("a/", 0).await.map(|watch| (al, watch))
        };
        let (al, mut watch) = eventually("a watch", LIMIT, watch).await;
        // Each use renews the token.
        let is_expired = async || {
            tokio::time::sleep(Duration::from_secs(4)).await;
            refusal(al.get("a/1").await)
        };
        eventually("the token expires", LIMIT, is_expired).await;
        for change in [
            "role revoke-permission r b/..b0",
            "user add bo pw",
            "user passwd al new",
            "auth disable",
        ] {
            send(&as_user(anonymous, "root", PASSWORD).await, change)
                .await
                .expect("allowed");
        }
        send(anonymous, "auth enable").await.expect("allowed");
        as_user(anonymous, "root", PASSWORD)
            .await
            .put("a/1", "v")
            .await
            .expect("written");
        assert_eq!(watch.events(1).await.expect("the watch goes on").len(), 1);
    });
}

#[test]
fn a_snapshot_that_skips_a_revocation_ends_the_stream() {
    run(async |directory| {
        let flags = [
            FAST,
            &[
                "--bcrypt-cost=4",
                "--snapshot-count=10",
                "--snapshot-catchup-entries=1",
            ],
        ]
        .concat();
        let cluster = Cluster::start(&directory, 3, &flags).await;
        let leader = cluster.leader().await;
        let (leader, follower) = (&cluster.members[leader], &cluster.members[(leader + 1) % 3]);
        send(leader.client(), SET_UP).await.expect("allowed");
        enable(leader.client()).await;
        let root = as_user(leader.client(), "root", PASSWORD).await;
        let mut watch = as_user(follower.client(), "al", "pw")
            .await
            .watch("a/", 0)
            .await
            .expect("allowed");
        follower.freeze().await;
        // The leader sends a frozen member only a limited number of bytes, and purges only whole segments.
        let fill = async || {
            for _ in 0..24 {
                let put = root.put("filler", "x".repeat(1 << 20));
                put.await.expect("written");
            }
        };
        fill().await;
        send(
            &root,
            "user revoke-role al r\nput a/1 secret\nuser grant-role al r",
        )
        .await
        .expect("allowed");
        let index = root.status().await.expect("it answers").raft_applied_index;
        fill().await;
        root.call(quorate_proto::etcdserverpb::DefragmentRequest {})
            .await
            .expect("a checkpoint");
        crate::harness::until_purged(leader, index).await;
        follower.signal(crate::harness::Signal::CONT);
        match watch.response().await {
            Err(ended) => assert_eq!(ended.code(), Code::Unavailable, "{ended}"),
            // The entries were already on their way.
            Ok(response) => assert!(
                response.canceled && response.events.is_empty(),
                "{response:?}"
            ),
        }
    });
}
