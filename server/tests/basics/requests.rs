//! Writes, watches, leases and locks work across members.

use std::time::{Duration, Instant};

use quorate_client::txn;
use quorate_proto::etcdserverpb::WatchCreateRequest;

use crate::{
    LIMIT,
    harness::{Observed as _, eventually, run},
    start, three_members,
};

#[test]
fn a_write_to_any_member_is_read_from_all_members() {
    run(async |directory| {
        let cluster = start(three_members(&directory, &[])).await;
        for writer in &cluster.members {
            let value = writer.name();
            eventually("a put", LIMIT, async || {
                writer.client().put("key", value).await
            })
            .await;
            for reader in &cluster.members {
                let read = eventually("a read", LIMIT, async || reader.client().get("key").await);
                assert_eq!(read.await.expect("the key exists").value, value);
            }
        }
    });
}

#[test]
fn only_the_first_transaction_creates_a_key() {
    run(async |directory| {
        let cluster = start(three_members(&directory, &[])).await;
        for member in &cluster.members {
            let create = async || {
                let put = txn::put("owner", member.name());
                member
                    .client()
                    .txn([txn::is_created_at("owner", 0)], [put])
                    .await
            };
            eventually("a transaction", LIMIT, create).await;
        }
        let client = cluster.client(2);
        let owner = eventually("a read", LIMIT, async || client.get("owner").await).await;
        let owner = owner.expect("the key exists");
        assert_eq!((&owner.value[..], owner.version), (&b"m1"[..], 1));
    });
}

#[test]
fn a_watch_gets_past_and_new_changes_from_other_members_in_order() {
    run(async |directory| {
        let cluster = start(three_members(&directory, &[])).await;
        let client = cluster.client(0);
        // A transaction that is repeated after an unknown outcome makes no second event.
        let create = async || {
            client
                .txn([txn::is_created_at("key", 0)], [txn::put("key", "old")])
                .await
        };
        eventually("a put", LIMIT, create).await;
        let request = WatchCreateRequest {
            key: "key".into(),
            start_revision: 1,
            ..WatchCreateRequest::default()
        };
        let watcher = cluster.client(1);
        let open = async || watcher.watch(request.clone()).await;
        let mut watch = eventually("a watch", LIMIT, open).await;
        eventually("a delete", LIMIT, async || client.delete("key").await).await;

        let mut seen = Vec::new();
        while seen.len() < 2 {
            let next = tokio::time::timeout(LIMIT, watch.next()).await;
            let next = next.unwrap_or_else(|_| panic!("no further event after {seen:?}"));
            for event in next.expect("a response").events {
                let kind = event.r#type().as_str_name();
                seen.push((kind, event.kv.expect("a key").mod_revision));
            }
        }
        assert_eq!(seen, [("PUT", 2), ("DELETE", 3)]);
    });
}

#[test]
fn a_key_ends_with_its_lease_and_not_earlier() {
    const TTL_SECONDS: u8 = 3;
    run(async |directory| {
        let cluster = start(three_members(&directory, &[])).await;
        let [writer, reader] = [0, 1].map(|number| cluster.members[number].client());
        let put_with_lease = async |key: &str, ttl_s: i64| {
            let put = async || {
                let asked = Instant::now();
                let lease = writer.grant(0, ttl_s).await?.id;
                writer
                    .txn([], [txn::put_with_lease(key, "", lease)])
                    .await
                    .map(|_| (lease, asked))
            };
            eventually("a put with a lease", LIMIT, put).await
        };
        let (long_lease, _) = put_with_lease("long", 600).await;
        let (_, asked) = put_with_lease("short", TTL_SECONDS.into()).await;

        let is_gone = async |key: &str| reader.get(key).await?.equal_to(None);
        eventually("the short lease expires", LIMIT, async || {
            is_gone("short").await
        })
        .await;
        assert!(asked.elapsed() >= Duration::from_secs(TTL_SECONDS.into()));
        let renew = async || reader.keep_alive_once(long_lease).await;
        assert_eq!(eventually("a keep-alive", LIMIT, renew).await, 600);
        let long = eventually("a read", LIMIT, async || reader.get("long").await).await;
        assert_eq!(long.expect("the key exists").lease, long_lease);

        eventually("a revocation", LIMIT, async || {
            writer.revoke(long_lease).await
        })
        .await;
        eventually("the key is deleted", LIMIT, async || is_gone("long").await).await;
    });
}

#[test]
fn a_lock_has_one_holder_at_a_time() {
    run(async |directory| {
        let cluster = start(three_members(&directory, &[])).await;
        let [first, second] = [0, 1].map(|number| cluster.client(number).mutex("lock", LIMIT));
        let held = eventually("the first lock", LIMIT, async || first.lock().await).await;
        let tried = eventually("an attempt", LIMIT, async || second.try_lock().await).await;
        assert!(tried.is_none(), "both hold the lock");

        let first_token = held.token();
        // Dropping the guard repeats the release until it succeeds.
        drop(held);
        let held = eventually("the second lock", LIMIT, async || second.lock().await).await;
        assert!(held.token() > first_token);
    });
}
