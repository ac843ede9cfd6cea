//! A member whose state has reached its share of the memory can still be emptied, and can still catch up.

use std::time::Duration;

use futures_util::future::join_all;
use quorate_proto::etcdserverpb::{DefragmentRequest, LeaseRevokeRequest, RangeRequest};
use tonic::Code;

use crate::harness::{
    Client, Cluster, FAST_ALONE, Observed as _, eventually, lease_id, run, until_purged,
};

/// The state may use three quarters of this, which is the smallest share.
const MEMORY_LIMIT: &str = "--memory-limit=89478486";
const MEMORY_BYTES: usize = 89_478_486;

/// Keys are long, so that few fill the memory. `ci/attack` measures the memory with small ones.
const KEY_BYTES: usize = 8_000;

const LIMIT: Duration = Duration::from_secs(60);

fn key(number: usize) -> String {
    format!("k/{number:06}/{}", "k".repeat(KEY_BYTES))
}

async fn count_keys(client: &Client) -> i64 {
    let request = RangeRequest {
        key: "k/".into(),
        range_end: "k0".into(),
        count_only: true,
        serializable: true,
        ..Default::default()
    };
    client.call(request).await.expect("count").count
}

#[test]
fn a_delete_that_does_not_fit_is_refused_and_its_advice_clears_the_alarm() {
    run(async |directory| {
        let flags = [FAST_ALONE, &[MEMORY_LIMIT]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client().with_timeout(LIMIT);
        let full = client.put_all((0..).map(key), "", 0).await;
        assert_eq!(full.expect_err("the alarm").code(), Code::ResourceExhausted);
        let keys = count_keys(&client).await;

        let refused = client.delete_between("k/", "k0").await;
        let refused = refused.expect_err("the deletions do not fit");
        assert_eq!(refused.code(), Code::ResourceExhausted, "{refused}");
        assert_eq!(count_keys(&client).await, keys);
        let advice = refused.message().split_once("delete at most ");
        let part = advice.and_then(|it| it.1.split(' ').next()?.parse::<usize>().ok());
        let part = part.unwrap_or_else(|| panic!("no number in {refused}"));
        assert!(part as i64 > keys / 10, "{part} of {keys}");

        let (mut left, mut end) = (keys, 0);
        while left > 0 {
            end += part;
            let deleted = client.delete_between("k/", &key(end)).await;
            let (deleted, revision) = deleted.expect("the advised part fits");
            client.compact_physically(revision).await.expect("compact");
            left -= deleted;
        }
        let put = async || client.put("again", "").await;
        eventually("a put succeeds", LIMIT, put).await;
        cluster.members[0].crash().await;
        assert_eq!(count_keys(&client).await, 0);
    });
}

#[test]
fn the_alarm_leaves_room_for_the_expiry_of_a_lease_with_many_keys() {
    run(async |directory| {
        let flags = [FAST_ALONE, &[MEMORY_LIMIT]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client().with_timeout(LIMIT);
        let id = lease_id(client.grant(0, 3_600).await);
        let full = client.put_all((0..).map(key), "", id).await;
        assert_eq!(full.expect_err("the alarm").code(), Code::ResourceExhausted);
        // A key is in its version, in its lease, and then in its deletion. The last transaction may exceed the limit.
        let needed_bytes = (count_keys(&client).await as usize - 128) * 3 * KEY_BYTES;
        assert!(needed_bytes < MEMORY_BYTES, "{needed_bytes}");
        client
            .call(LeaseRevokeRequest { id })
            .await
            .expect("never refused");
        assert_eq!(count_keys(&client).await, 0);
    });
}

#[test]
fn a_member_frees_its_keys_for_a_snapshot_that_does_not_fit_beside_them() {
    /// About 50 MB.
    const KEYS: usize = 6_200;
    const RELEASED: &str = "the snapshot does not fit beside";
    /// A checkpoint of this size can take most of a minute on a busy machine, and may have to wait for another one.
    const LIMIT: Duration = Duration::from_secs(300);
    run(async |directory| {
        let flags = [MEMORY_LIMIT, "--snapshot-catchup-entries=1"];
        let mut cluster = Cluster::start(&directory, 3, &flags).await;
        let leader = cluster.leader().await;
        let client = cluster.members[leader].client().with_timeout(LIMIT);
        client
            .put_all((0..KEYS).map(key), "", 0)
            .await
            .expect("puts");
        cluster.wait_until_caught_up().await;
        let away = (leader + 1) % 3;
        let own = cluster.members[away].client().with_timeout(LIMIT);
        own.call(DefragmentRequest {}).await.expect("a checkpoint");
        cluster.members[away].kill();
        let first_missed = cluster.members[leader].serves().await.raft_index + 1;

        let large = "v".repeat(100_000);
        for _ in 0..3 {
            client.put("k/later", &large).await.expect("put");
            for member in cluster.running() {
                let patient = member.client().with_timeout(LIMIT);
                patient
                    .call(DefragmentRequest {})
                    .await
                    .expect("a checkpoint");
            }
        }
        for member in cluster.running() {
            until_purged(member, first_missed).await;
        }
        cluster.members[away].start();
        cluster.members[away].serves().await;
        let has_all = async || {
            let count = count_keys(&own).await;
            assert!(count >= KEYS as i64, "released keys were read: {count}");
            count.such_that(|it| *it > KEYS as i64)
        };
        eventually("the snapshot is installed", LIMIT, has_all).await;
        assert!(cluster.members[away].log().contains(RELEASED));
        assert_eq!(own.local("k/later").await.expect("get")[0].value, large);
    });
}

#[test]
fn large_puts_beyond_the_memory_are_refused_before_they_are_executed() {
    const PUTS: usize = 100;
    run(async |directory| {
        let flags = [FAST_ALONE, &[MEMORY_LIMIT]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client().with_timeout(LIMIT);
        let value = "v".repeat(1_000_000);
        let put = async |number| client.put(&format!("k/{number}"), &value).await;
        let results = join_all((0..PUTS).map(put)).await;
        let refusals: Vec<_> = results.into_iter().filter_map(Result::err).collect();
        for refusal in &refusals {
            assert_eq!(refusal.code(), Code::ResourceExhausted, "{refusal}");
            assert!(
                refusal.message().contains("no memory for the request"),
                "{refusal}"
            );
        }
        assert!((1..PUTS).contains(&refusals.len()), "{}", refusals.len());
        assert_eq!(count_keys(&client).await as usize, PUTS - refusals.len());
        for result in join_all((0..10).map(put)).await {
            result.expect("the memory is free again");
        }
    });
}
