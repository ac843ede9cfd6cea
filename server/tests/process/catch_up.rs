//! A member that needs entries which the others have removed from their logs gets a snapshot.

use std::time::Duration;

use crate::harness::{Acknowledged, Cluster, Observed as _, Writers, assert_kept, eventually, run};

/// Number of entries between checkpoints, far less than the default.
const SNAPSHOT_COUNT: u64 = 500;

/// Number of entries before a checkpoint that members keep in their logs. A member that is further
/// behind needs a snapshot.
const CATCHUP_ENTRIES: u64 = 5000;

/// Log messages of a member that has installed a snapshot, and of one that has written a
/// checkpoint.
const REPLACED: &str = "state replaced by a snapshot";
const WRITTEN: &str = "checkpoint written";

const WRITE_LIMIT: Duration = Duration::from_secs(90);

#[test]
fn member_behind_the_logs_catches_up_by_snapshot() {
    run(async |directory| {
        let flag = format!("--snapshot-count={SNAPSHOT_COUNT}");
        let mut cluster = Cluster::start(&directory, 3, &[&flag]).await;
        let leader = cluster.leader().await;
        let away = (leader + 1) % 3;
        cluster.members[away]
            .client()
            .put("w/before", "w/before")
            .await
            .expect("a leader");
        assert!(cluster.members[away].stop().await.success());
        let mut acknowledged = write_past_the_logs(&cluster, "w/first/").await;
        cluster.members[away].start();
        assert_caught_up_by_snapshot(&cluster, away, 1, &acknowledged).await;

        // Again, with a member that was killed and already has the first snapshot.
        cluster.members[away].kill();
        acknowledged.append(&mut write_past_the_logs(&cluster, "w/second/").await);
        cluster.members[away].start();
        assert_caught_up_by_snapshot(&cluster, away, 2, &acknowledged).await;

        // The member is part of the quorum again: with only the leader and this member, writes
        // succeed.
        let leader = cluster.leader().await;
        let other = (0..3)
            .find(|index| ![leader, away].contains(index))
            .expect("there are three members");
        cluster.members[other].kill();
        let client = cluster.members[away].client();
        let revision = client
            .put("w/after", "w/after")
            .await
            .expect("there is a quorum");
        acknowledged.insert("w/after".to_owned(), revision);
        cluster.members[other].start();
        cluster.wait_until_caught_up().await;
        for member in &cluster.members {
            assert_kept(&acknowledged, member).await;
        }
    });
}

/// Writes until all running members have removed the earlier entries from their logs.
async fn write_past_the_logs(cluster: &Cluster, prefix: &str) -> Acknowledged {
    let leader = cluster.leader().await;
    let client = cluster.members[leader].client().clone();
    let before = cluster.members[leader].serves().await.raft_applied_index;
    let enough = before + CATCHUP_ENTRIES + SNAPSHOT_COUNT;
    let writers = Writers::start(&[client], 128, prefix);
    // Any of them may be the leader later, so all must have checkpoints.
    eventually(
        "new checkpoints on all running members",
        WRITE_LIMIT,
        async || {
            let written = cluster
                .running()
                .map(|member| last_checkpoint(&member.log()));
            written.min().such_that(|it| *it >= Some(enough))
        },
    )
    .await;
    writers.stop().await
}

/// The index of the last checkpoint in a member's log output.
fn last_checkpoint(log: &str) -> u64 {
    let line = log.lines().rfind(|line| line.contains(WRITTEN));
    let index = line.map(|line| {
        let line: serde_json::Value = serde_json::from_str(line).expect("a line of JSON");
        line["index"].as_u64().expect("an index")
    });
    index.unwrap_or(0)
}

/// Checks that the member has installed `count` snapshots so far and has all acknowledged writes.
async fn assert_caught_up_by_snapshot(
    cluster: &Cluster,
    member: usize,
    count: usize,
    acknowledged: &Acknowledged,
) {
    cluster.wait_until_caught_up().await;
    let member = &cluster.members[member];
    assert_eq!(
        member.log().matches(REPLACED).count(),
        count,
        "number of installed snapshots"
    );
    let kvs = assert_kept(acknowledged, member).await;
    assert!(kvs.iter().any(|kv| kv.key == "w/before"));
    let read = member.client().get("w/before").await;
    let found = read.expect("linearizable read").expect("a key");
    assert_eq!(found.value, "w/before");
}
