//! Snapshots are restored as new clusters, by Quorate and, if it is available, by etcd.

mod backups;
mod buckets;
mod contents;
pub(crate) mod doubts;
mod generations;
mod migration;
pub(crate) mod mistakes;
pub(crate) mod round_trip;
mod shapes;

use std::{
    fs,
    path::{Path, PathBuf},
};

use quorate_proto::etcdserverpb::{
    AuthUserAddRequest, CompactionRequest, DeleteRangeRequest, PutRequest,
};

use crate::harness::{Client, Cluster, QUORATE, creating, execute, put, run, save};

pub(crate) use contents::Contents;

/// Creates a directory for the members of a cluster.
pub(crate) fn create(parent: &Path, name: &str) -> PathBuf {
    let directory = parent.join(name);
    fs::create_dir(&directory).expect("writable");
    directory
}

/// Puts, replaces and deletes keys, and compacts some of the history.
pub(crate) async fn fill(client: &Client) {
    let lease = client.grant(7, 600).await.expect("grant").id;
    for number in 0..300 {
        let key = format!("k{}", number % 100);
        let put = PutRequest {
            lease: if number % 7 == 0 { lease } else { 0 },
            ..put(&key, &"v".repeat(number * 50))
        };
        client.call(put).await.expect("put");
    }
    let compaction = CompactionRequest {
        revision: 150,
        physical: true,
    };
    client.call(compaction).await.expect("compaction");
    let delete = DeleteRangeRequest {
        key: "k1".into(),
        range_end: "k2".into(),
        prev_kv: false,
    };
    client.call(delete).await.expect("delete");
    let user = AuthUserAddRequest {
        name: "alice".to_owned(),
        password: "secret".to_owned(),
        ..Default::default()
    };
    client.call(user).await.expect("user");
}

pub(crate) fn text(path: &Path) -> &str {
    path.to_str().expect("valid UTF-8")
}

#[test]
fn a_snapshot_is_restored_as_a_new_cluster() {
    run(async |directory| {
        let source = Cluster::start(&create(&directory, "old"), 1, &[]).await;
        let client = source.members[0].client();
        fill(client).await;
        let before = client.local("").await.expect("keys");
        let revision = client.status().await.expect("status").header;
        let revision = revision.expect("a header").revision;
        let file = directory.join("snapshot.db");
        save(client, &file).await;

        let mut cluster = Cluster::stopped(&create(&directory, "new"), 3, &[]);
        for member in &mut cluster.members {
            let restore = creating(&[QUORATE, "restore", text(&file)], member);
            let said = execute(restore).await.expect("restored");
            assert!(said.starts_with(&format!("restored revision {revision} to ")));
            member.start();
        }
        cluster.leader().await;
        for member in &cluster.members {
            let keys = member.serves().await;
            assert!(keys.header.expect("a header").revision > revision + 1_000_000);
            assert_eq!(member.client().local("").await.expect("keys"), before);
        }
        let client = cluster.members[0].client();
        client.put("k0", "new").await.expect("writable");
        let old = client.watch("k", revision).await.expect("a stream");
        let old = { old }.response().await.expect("a response");
        assert!(old.canceled && old.compact_revision > revision);
    });
}
