//! Members without a quorum. They must report that they have no leader; otherwise clients that
//! require a leader would wait forever instead of trying another member.

use std::{cell::Cell, path::Path, time::Duration};

use quorate_proto::etcdserverpb::LeaseKeepAliveRequest;
use tonic::Code;

use crate::harness::{Cluster, FAST, Observed as _, eventually, run};

const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn follower_without_a_quorum_reports_no_leader() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        lose_all_but(cluster, (leader + 1) % 3).await;
    });
}

#[test]
fn leader_without_a_quorum_reports_no_leader() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        lose_all_but(cluster, leader).await;
    });
}

#[test]
fn calls_that_require_a_leader_are_accepted_while_it_is_replaced() {
    run(async |directory| {
        let mut cluster = start_with_long_timeout(&directory).await;
        let leader = cluster.leader().await;
        let (left, other) = ((leader + 1) % 3, (leader + 2) % 3);
        let strict = cluster.members[left].client().requiring_leader();
        strict.put("k", "v").await.expect("a leader");
        // Without the other follower, the election does not end.
        cluster.members[other].kill();
        cluster.members[leader].kill();
        eventually("no leader", LIMIT, async || {
            let status = cluster.members[left].status().await?;
            status.such_that(|status| status.leader == 0)
        })
        .await;

        strict.watch("k", 0).await.expect("a watch");
        let keep_alives = strict.call(LeaseKeepAliveRequest { id: 1 }).await;
        keep_alives.expect("a stream of keep-alives");
        strict.local("k").await.expect("a read");
    });
}

#[test]
fn a_leader_that_hands_over_stays_healthy_and_accepts_calls_that_require_a_leader() {
    run(async |directory| {
        let cluster = start_with_long_timeout(&directory).await;
        for _ in 0..10 {
            let leader = cluster.leader().await;
            let successor = cluster.members[(leader + 1) % 3].serves().await;
            let successor = successor.header.expect("a header").member_id;
            let client = cluster.members[leader].client().with_timeout(LIMIT);
            let (strict, has_moved) = (client.requiring_leader(), Cell::new(false));
            let hand_over = async {
                client.move_leader(successor).await.expect("a hand-over");
                has_moved.set(true);
            };
            let check = async {
                while !has_moved.get() {
                    let (head, body) = client.http_get("/health").await;
                    assert_eq!(head, "HTTP/1.1 200 OK", "{body}");
                }
            };
            let read = async {
                while !has_moved.get() {
                    strict.local("k").await.expect("a read");
                }
            };
            tokio::join!(hand_over, check, read);
        }
    });
}

/// Starts three members with an election timeout of 50 s, so that no election begins by itself during a test. The members
/// elect their first leader with a short timeout, and are then restarted in turn with the long timeout.
async fn start_with_long_timeout(directory: &Path) -> Cluster {
    let mut cluster = Cluster::start(directory, 3, FAST).await;
    for member in &mut cluster.members {
        assert!(member.stop().await.success());
        member.add_flags(&["--election-timeout=50000"]);
        member.start();
        member.serves().await;
    }
    cluster
}

/// Kills all members except `left`, checks its answers, and restarts one of the others.
async fn lose_all_but(mut cluster: Cluster, left: usize) {
    let client = cluster.members[left].client().clone();
    let written = client.put("k", "before").await.expect("a leader");
    let strict = client.requiring_leader();
    let mut needs_leader = strict.watch("k", 0).await.expect("a leader");
    let keep_alives = strict.call(LeaseKeepAliveRequest { id: 1 }).await;
    let mut keep_alives = keep_alives.expect("a leader");
    assert_eq!(keep_alives.message().await.expect("a leader").ttl, 0);
    let mut waits = client.watch("k", 0).await.expect("watch");
    let others = [(left + 1) % 3, (left + 2) % 3];
    for other in others {
        cluster.members[other].kill();
    }

    let status = eventually("no leader", LIMIT, async || {
        let status = cluster.members[left].status().await?;
        status.such_that(|status| status.leader == 0)
    })
    .await;
    assert_eq!(status.errors, ["etcdserver: no leader"]);
    let head = "HTTP/1.1 503 Service Unavailable".to_owned();
    let body = "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n".to_owned();
    assert_eq!(client.http_get("/health").await, (head, body));
    let ended = needs_leader.response().await.expect_err("no leader");
    let no_leader = (Code::Unavailable, "etcdserver: no leader");
    assert_eq!((ended.code(), ended.message()), no_leader);
    let ended = tokio::time::timeout(LIMIT, keep_alives.message()).await;
    let ended = ended.expect("the stream ends").expect_err("no leader");
    assert_eq!((ended.code(), ended.message()), no_leader);
    let refused = strict.watch("k", 0).await.err().expect("no leader");
    assert_eq!((refused.code(), refused.message()), no_leader);
    let refused = strict.local("k").await.expect_err("no leader");
    assert_eq!((refused.code(), refused.message()), no_leader);
    // Serializable reads need no quorum.
    let kvs = client.local("k").await.expect("serializable read");
    assert_eq!(
        (kvs[0].mod_revision, kvs[0].value.as_ref()),
        (written, b"before".as_slice())
    );

    cluster.members[others[0]].start();
    let client = &client;
    let revision = eventually("a write with a majority", LIMIT, async || {
        client.put("k", "after").await
    })
    .await;
    let event = waits
        .events(1)
        .await
        .expect("the watch is still open")
        .remove(0);
    assert!(event.kv.expect("a key").mod_revision <= revision);
    let watch = strict.watch("k", 0).await;
    watch.expect("there is a leader again");
}

#[test]
fn member_without_peers_answers_probes_before_it_is_ready() {
    const READY: &str = "ready to serve client requests";
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        cluster.members[0]
            .client()
            .put("k", "v")
            .await
            .expect("a leader");
        for member in &mut cluster.members {
            member.kill();
        }
        let member = &mut cluster.members[0];
        let said = member.log().matches(READY).count();
        member.start();
        let address = ("127.0.0.1", member.client_port());
        eventually("an open port", LIMIT, async || {
            tokio::net::TcpStream::connect(address).await
        })
        .await;
        let probe = member.client().http_get("/health?serializable=true").await;
        assert_eq!(probe.0, "HTTP/1.1 200 OK");
        // The member looks for a leader for some seconds before it is ready without one.
        assert_eq!(member.log().matches(READY).count(), said, "{probe:?}");
        eventually("the member logs that it is ready", LIMIT, async || {
            member
                .log()
                .matches(READY)
                .count()
                .such_that(|it| *it > said)
        })
        .await;
        member.client().local("k").await.expect("serializable read");
    });
}

#[test]
fn members_of_different_clusters_log_the_mismatch() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 2, &[]);
        cluster.members[1].add_flags(&["--initial-cluster-token=different"]);
        for member in &mut cluster.members {
            member.start();
        }
        for member in &cluster.members {
            member.wait_for_log("request cluster ID mismatch").await;
        }
    });
}
