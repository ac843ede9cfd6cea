//! Faults that do not end: slow links, a sync that hangs, and clients that stop reading.

use std::{fs, time::Duration};

use quorate_proto::etcdserverpb::{CompactionRequest, SnapshotRequest};
use tonic::Code;

use crate::harness::{Cluster, FAST_ALONE, Member, Observed as _, eventually, run};

const LIMIT: Duration = Duration::from_secs(90);

/// A busy machine causes no election with this timeout. A large entry on a slow link still takes longer.
const PATIENT: &[&str] = &["--election-timeout=3000"];

async fn has_keys(member: &Member, prefix: &str, count: usize) {
    let has_all = async || member.client().local(prefix).await?.len().equal_to(count);
    eventually("the member catches up", LIMIT, has_all).await;
}

#[test]
fn a_follower_behind_a_slow_link_catches_up_and_then_makes_a_majority() {
    run(async |directory| {
        let (mut cluster, proxies) = Cluster::behind_proxies(&directory, 3, PATIENT).await;
        let leader = cluster.leader().await;
        let (slow, other) = ((leader + 1) % 3, (leader + 2) % 3);
        proxies[slow].throttle(4);
        let client = cluster.members[leader].client().clone();
        for number in 0..40 {
            client
                .put(&format!("k/{number}"), &"x".repeat(100_000))
                .await
                .expect("a put");
        }
        cluster.members[other].kill();
        eventually("a put", LIMIT, async || client.put("after", "").await).await;
        has_keys(&cluster.members[slow], "after", 1).await;
    });
}

#[test]
fn a_large_put_on_slow_links_causes_no_election() {
    run(async |directory| {
        let (cluster, proxies) = Cluster::behind_proxies(&directory, 3, PATIENT).await;
        let leader = &cluster.members[cluster.leader().await];
        let term = leader.serves().await.raft_term;
        proxies.iter().for_each(|it| it.throttle(2));
        // It may take longer than a request is allowed to.
        let _ = leader.client().put("large", &"x".repeat(1_400_000)).await;
        for member in &cluster.members {
            has_keys(member, "large", 1).await;
            assert_eq!(member.serves().await.raft_term, term);
        }
    });
}

#[test]
fn a_slow_follower_does_not_fill_the_disk_of_its_leader() {
    // The first purge covers a whole segment. The leader postpones it for 64 MiB, and renames the segment
    // when it needs another one.
    const PUTS_MAX: usize = 300;
    run(async |directory| {
        let flags = [
            PATIENT,
            &["--snapshot-count=50", "--snapshot-catchup-entries=1"],
        ]
        .concat();
        let (cluster, proxies) = Cluster::behind_proxies(&directory, 3, &flags).await;
        let at = cluster.leader().await;
        let (leader, value) = (&cluster.members[at], "x".repeat(1 << 20));
        let first_segment = || {
            let names = fs::read_dir(leader.files())
                .expect("readable")
                .flatten()
                .map(|it| it.file_name());
            names
                .filter(|it| it.to_string_lossy().starts_with("log-"))
                .min()
        };
        cluster.wait_until_caught_up().await;
        let first = first_segment().expect("a segment");
        // The follower would need more than a minute for that segment.
        proxies[(at + 1) % 3].throttle(2);
        for count in (0..).take_while(|_| first_segment().as_ref() == Some(&first)) {
            assert!(count < PUTS_MAX, "the log is not purged");
            let put = async || leader.client().put("large", &value).await;
            let revision = eventually("a put", LIMIT, put).await;
            let _ = leader
                .client()
                .call(CompactionRequest {
                    revision,
                    physical: false,
                })
                .await;
        }
        leader.wait_for_log("is slower than the writes").await;
    });
}

#[test]
#[cfg(target_os = "linux")]
fn a_leader_that_commits_nothing_is_not_healthy() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, &[]);
        cluster.members[0].add_flags(&["--leader-priority=2"]);
        cluster.members[1].add_flags(&["--leader-priority=0"]);
        cluster.members[2].add_flags(&["--leader-priority=0"]);
        cluster.members[0].start();
        let _follower = crate::syncs::start(&cluster.members[1], &directory);
        // The bootstrap needs all members.
        cluster.members[2].start();
        cluster.members[2].serves().await;
        cluster.members[2].kill();
        let leader = &cluster.members[0];
        let (client, id) = (leader.client(), leader.id().await);
        eventually("it leads", LIMIT, async || {
            leader.status().await?.leader.equal_to(id)
        })
        .await;
        eventually("a put", LIMIT, async || client.put("a", "1").await).await;
        fs::write(crate::syncs::switch(&directory), "+600000").expect("writable");
        client
            .put("a", "2")
            .await
            .expect_err("the only follower hangs");
        for path in ["/health", "/readyz"] {
            eventually(path, LIMIT, async || {
                client.http_get(path).await.such_that(|(status, page)| {
                    status.contains("503") && page.contains("no majority has stored")
                })
            })
            .await;
        }
        for path in ["/livez", "/health?serializable=true"] {
            assert!(client.http_get(path).await.0.contains("200"), "{path}");
        }
        assert_eq!(leader.serves().await.errors, [""; 0]);
        crate::doctor::finds(leader, "failure stalled-member").await;
    });
}

#[test]
fn snapshots_that_nobody_reads_give_way_to_a_new_one() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let member = &cluster.members[0];
        for number in 0..6 {
            member
                .client()
                .put(&format!("k/{number}"), &"x".repeat(1 << 20))
                .await
                .expect("a put");
        }
        let open = async || cluster.client(0).call(SnapshotRequest {}).await;
        let mut unread = Vec::new();
        for _ in 0..5 {
            unread.push(eventually("a snapshot", LIMIT, open).await);
        }
        let mut ends = Vec::new();
        for blobs in &mut unread {
            let mut next = blobs.message().await;
            while matches!(next, Ok(Some(_))) {
                next = blobs.message().await;
            }
            ends.push(next.map_or_else(|it| it.code(), |_| Code::Ok));
        }
        assert!(
            ends.contains(&Code::Aborted) && ends[4] == Code::Ok,
            "{ends:?}"
        );
    });
}
