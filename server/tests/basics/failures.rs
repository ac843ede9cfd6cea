//! Acknowledged writes survive a killed leader, a restart and a restore.

use std::fs;

use crate::{
    LIMIT,
    harness::{
        Acknowledged, Cluster, Member, Writers, assert_kept, creating, eventually, execute, run,
        save,
    },
    programs, start, three_members,
};

const WRITES: usize = 30;

/// Such a value is stored in a file, and spans several pages of any usual size.
const LARGE_VALUE_BYTES: usize = 200_000;

fn large_value() -> Vec<u8> {
    (0..=250).cycle().take(LARGE_VALUE_BYTES).collect()
}

/// Puts a large value, and starts to write small ones through all members.
async fn start_writing(cluster: &Cluster) -> Writers {
    let client = cluster.client(0);
    eventually("a large put", LIMIT, async || {
        client.put("large", large_value()).await
    })
    .await;
    let writers = Writers::start(&cluster.clients(), 1, "w/");
    writers.write(WRITES).await;
    writers
}

async fn assert_all_have(cluster: &Cluster, acknowledged: &Acknowledged) {
    for member in &cluster.members {
        // After this linearizable read, the member has applied all acknowledged writes.
        let large = eventually("a read", LIMIT, async || member.client().get("large").await).await;
        let is_same = large.is_some_and(|kv| kv.value == large_value());
        assert!(
            is_same,
            "{} has lost or changed the large value",
            member.name()
        );
        assert_kept(acknowledged, member).await;
    }
}

#[test]
fn writes_continue_without_a_killed_leader_which_later_catches_up() {
    run(async |directory| {
        let mut cluster = start(three_members(&directory, &[])).await;
        let writers = start_writing(&cluster).await;
        let leader = cluster.leader().await;
        cluster.members[leader].kill();
        writers.write(WRITES).await;
        let acknowledged = writers.stop().await;
        cluster.members[leader].start();
        assert_all_have(&cluster, &acknowledged).await;
    });
}

#[test]
fn writes_survive_when_all_members_are_killed_and_restarted() {
    run(async |directory| {
        let mut cluster = start(three_members(&directory, &[])).await;
        let writers = start_writing(&cluster).await;
        cluster.members.iter_mut().for_each(Member::kill);
        let acknowledged = writers.stop().await;
        assert_all_have(&start(cluster).await, &acknowledged).await;
    });
}

#[test]
fn a_snapshot_is_restored_with_all_writes() {
    run(async |directory| {
        let old = start(three_members(&directory, &[])).await;
        let acknowledged = start_writing(&old).await.stop().await;
        assert_all_have(&old, &acknowledged).await;
        let snapshot = directory.join("snapshot.db");
        save(&old.members[0].client().with_timeout(LIMIT), &snapshot).await;
        drop(old);

        let directory = directory.join("restored");
        fs::create_dir(&directory).expect("writable");
        let new = three_members(&directory, &[]);
        for (member, program) in new.members.iter().zip(programs().iter().cycle()) {
            let mut restore = creating(&[&program.to_string_lossy(), "restore"], member);
            restore.arg(&snapshot);
            execute(restore).await.expect("restored");
        }
        assert_all_have(&start(new).await, &acknowledged).await;
    });
}
