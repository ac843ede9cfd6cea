//! Applying a slow command must not block raft or serializable reads.

use std::{
    sync::{Mutex, mpsc},
    time::Duration,
};

use quorate_core::Command;
use quorate_proto::etcdserverpb::DeleteRangeRequest;
use tokio::sync::mpsc::unbounded_channel;

use crate::harness::{Cluster, InProcess, Member, Seen, eventually, run};

/// The election timeout is long enough to avoid elections on a busy machine, and short enough for
/// an election within the test's time limits if the leader blocks.
const FLAGS: &[&str] = &["--heartbeat-interval=100", "--election-timeout=5000"];

/// Time limit for an election and a transfer of leadership.
const LEADER_LIMIT: Duration = Duration::from_secs(60);

#[test]
fn leader_stays_responsive_while_it_applies_a_slow_command() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 3, FLAGS);
        let (begun, mut has_begun) = unbounded_channel();
        let (release, released) = mpsc::channel();
        let released = Mutex::new(released);
        let held_member = InProcess::start(&cluster.members[0], move |entry| {
            // Blocks the thread that applies the delete until the test releases it.
            if matches!(entry.command, Command::DeleteRange(_)) {
                let _ = begun.send(());
                // Fails if the test has ended; then there is no reason to block.
                let _ = released.lock().expect("not poisoned").recv();
            }
        });
        cluster.members[1..].iter_mut().for_each(Member::start);

        let held = cluster.members[0].client().clone();
        let other = cluster.members[1].client().clone();
        let clients = cluster.clients();
        let term = eventually("the held member leads", LEADER_LIMIT, async || {
            let status = held.status().await?;
            let id = status.header.unwrap_or_default().member_id;
            if status.leader == id {
                return Ok(status.raft_term);
            }
            for client in &clients {
                // Fails on all members except the leader.
                let _ = client.move_leader(id).await;
            }
            Err(Seen::from(format!("{status:?}")))
        })
        .await;
        for key in ["a", "b", "c"] {
            other.put(key, "1").await.expect("there is a leader");
        }

        let client = held.clone();
        let delete = tokio::spawn(async move {
            let request = DeleteRangeRequest {
                key: "a".into(),
                range_end: "d".into(),
                prev_kv: true,
            };
            client.call(request).await
        });
        has_begun
            .recv()
            .await
            .expect("the member applies the delete");

        // The leader serves reads from the state before the delete, and replicates further
        // commands.
        for key in ["x", "y", "z"] {
            assert_eq!(held.local("").await.expect("the member answers").len(), 3);
            other
                .put(key, "1")
                .await
                .expect("the leader accepts writes");
        }
        let keys = other.local("").await.expect("the member answers");
        assert_eq!(keys.len(), 3, "the other members have applied all commands");
        assert_eq!(
            other.status().await.expect("the member answers").raft_term,
            term
        );

        release.send(()).expect("the thread is blocked");
        let deleted = delete
            .await
            .expect("the task did not panic")
            .expect("delete");
        assert_eq!(deleted.prev_kvs.len(), 3);
        let value = held.get("z").await.expect("linearizable read");
        assert!(value.is_some());
        assert_eq!(held.local("").await.expect("the member answers").len(), 3);

        held_member.stop().await;
    });
}
