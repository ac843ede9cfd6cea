//! `--snapshot-count` starts checkpoints only while the state is small, and only as often as the writes pay for.

use std::time::Duration;

use quorate_proto::etcdserverpb::{CompactionRequest, DefragmentRequest, DeleteRangeRequest};

use crate::harness::{Cluster, FAST_ALONE, Member, Observed as _, eventually, run};

const SNAPSHOT_COUNT: usize = 100;

/// With values of 1 MiB, this is a large state, but fewer entries than [`SNAPSHOT_COUNT`].
const LARGE_VALUES: usize = 66;

/// A member checks several times in this period whether a checkpoint is due.
const QUIET: Duration = Duration::from_secs(1);

const LIMIT: Duration = Duration::from_secs(60);

/// The names of the checkpoints, including those that are being written.
fn checkpoints(member: &Member) -> Vec<String> {
    let entries = std::fs::read_dir(member.files()).expect("readable");
    let names = entries.flat_map(|entry| entry.expect("readable").file_name().into_string());
    names.filter(|it| it.starts_with("checkpoint-")).collect()
}

#[test]
fn a_large_state_is_not_written_after_few_entries() {
    run(async |directory| {
        let flag = format!("--snapshot-count={SNAPSHOT_COUNT}");
        let cluster = Cluster::start(&directory, 1, &[FAST_ALONE, &[&flag]].concat()).await;
        let member = &cluster.members[0];
        let (client, value) = (member.client().with_timeout(LIMIT), "v".repeat(1 << 20));
        for _ in 0..LARGE_VALUES {
            client.put("large", &value).await.expect("put");
        }
        let written = client.call(DefragmentRequest {}).await;
        written.expect("a checkpoint of all entries");
        let before = checkpoints(member);
        let has_new = || checkpoints(member).iter().any(|it| !before.contains(it));

        for _ in 0..SNAPSHOT_COUNT {
            client.put("small", "").await.expect("put");
        }
        tokio::time::sleep(QUIET).await;
        assert!(!has_new(), "{before:?}, then {:?}", checkpoints(member));

        let delete = DeleteRangeRequest {
            key: "large".into(),
            ..Default::default()
        };
        let deleted = client.call(delete).await.expect("delete");
        let compaction = CompactionRequest {
            revision: deleted.header.expect("a header").revision,
            physical: true,
        };
        client.call(compaction).await.expect("compaction");
        let is_written = async || has_new().equal_to(true);
        eventually("a checkpoint of the small state", LIMIT, is_written).await;
    });
}

/// Kubespray sets this before upgrades.
#[test]
fn with_a_count_of_one_checkpoints_cost_no_more_than_the_writes() {
    /// With their values, a checkpoint has 4 MB.
    const KEYS: usize = 10_000;
    const PUTS: usize = 200;
    run(async |directory| {
        let flags = [FAST_ALONE, &["--snapshot-count=1"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let member = &cluster.members[0];
        let client = member.client().with_timeout(LIMIT);
        let keys = (0..KEYS).map(|number| format!("k/{number}"));
        client
            .put_all(keys, &"v".repeat(400), 0)
            .await
            .expect("puts");
        let written = client.call(DefragmentRequest {}).await;
        written.expect("a checkpoint of all entries");
        let before = checkpoints(member);
        for _ in 0..PUTS {
            client.put("small", "").await.expect("put");
        }
        tokio::time::sleep(QUIET).await;
        let after = checkpoints(member);
        assert!(
            after.iter().all(|it| before.contains(it)),
            "{before:?}, then {after:?}"
        );
    });
}
