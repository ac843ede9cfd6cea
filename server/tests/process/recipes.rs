//! The sessions, locks, elections and caches of the client library, with Quorate and with etcd.

use std::time::Duration;

use quorate_client::{Client, etcdserverpb::CompactionRequest, txn};
use quorate_proto::{v3electionpb::LeaderRequest, v3lockpb::LockRequest};

use crate::harness::{Cluster, FAST, Observed as _, eventually, programs, run};

const LIMIT: Duration = Duration::from_secs(60);

/// Longer than a test, so that nothing depends on an expiry.
const TTL: Duration = Duration::from_secs(600);

fn with_each_server(test: impl AsyncFn(&Client, &mut Cluster)) {
    for (_, program) in programs() {
        run(async |directory| {
            let mut cluster = Cluster::start_program(&program, &directory, 1, FAST).await;
            let client = Client::connect([cluster.members[0].client_url()]).expect("a URL");
            test(&client.with(|it| it.timeout = LIMIT), &mut cluster).await;
        });
    }
}

async fn has_keys(client: &Client, prefix: &str, count: usize) {
    eventually(prefix, LIMIT, async || {
        client.get_prefix(prefix).await?.len().equal_to(count)
    })
    .await;
}

#[test]
fn a_mutex_shares_its_queue_with_the_lock_service_and_survives_a_crash() {
    with_each_server(async |client, cluster| {
        let (mutex, session) = (
            client.mutex("l", TTL),
            client.session(TTL).await.expect("a session"),
        );
        client
            .call(LockRequest {
                name: "l".into(),
                lease: session.lease(),
            })
            .await
            .expect("locked");
        assert!(mutex.try_lock().await.expect("an answer").is_none());
        let [cancelled, waiting] =
            [mutex.clone(), mutex.clone()].map(|it| tokio::spawn(async move { it.lock().await }));
        has_keys(client, "l/", 3).await;
        cancelled.abort();
        has_keys(client, "l/", 2).await;
        cluster.members[0].crash().await;
        assert!(!waiting.is_finished());
        drop(session);
        let guard = waiting.await.expect("no panic").expect("locked");

        client.delete(guard.is_held().key).await.expect("deleted");
        guard.lost().await;
        assert!(
            !client
                .txn([guard.is_held()], [txn::put("k", "")])
                .await
                .expect("an answer")
                .succeeded
        );
        assert!(mutex.lock().await.expect("locked").token() > guard.token());
    });
}

#[test]
fn candidates_lead_in_turn() {
    with_each_server(async |client, _| {
        let election = client.election("e", TTL);
        let mut observer = election.observe().await.expect("an observer");
        let mut next = async || {
            observer
                .changed()
                .await
                .expect("a change")
                .expect("a leader")
                .value
        };
        let first = election.campaign("a").await.expect("elected");
        assert_eq!(next().await, "a");
        let second = tokio::spawn(async move { election.campaign("b").await });
        has_keys(client, "e/", 2).await;
        assert!(first.proclaim("c").await.expect("an answer"));
        assert_eq!(next().await, "c");
        let leader = client
            .call(LeaderRequest { name: "e".into() })
            .await
            .expect("a leader")
            .kv
            .expect("its key");
        assert_eq!(leader.create_revision, first.token());

        client.revoke(leader.lease).await.expect("revoked");
        let _second = second.await.expect("no panic").expect("elected");
        assert_eq!(next().await, "b");
        assert!(!first.proclaim("d").await.expect("an answer"));
    });
}

#[test]
fn a_cache_of_several_pages_reports_what_was_compacted() {
    with_each_server(async |client, _| {
        for batch in 0..11 {
            let puts: Vec<_> = (0..100)
                .map(|it| txn::put(format!("p/{batch}/{it}"), ""))
                .collect();
            client.txn([], puts).await.expect("put");
        }
        let mut cache = client.cache("p/").await.expect("a cache");
        assert_eq!(cache.iter().count(), 1100);
        client.delete("p/0/0").await.expect("deleted");
        client.put("p/new", "").await.expect("put");
        let revision = client.put("p/9/9", "changed").await.expect("put");
        client
            .call(CompactionRequest {
                revision,
                physical: true,
            })
            .await
            .expect("compacted");
        assert_eq!(
            cache.changed().await.expect("changes"),
            ["p/0/0", "p/9/9", "p/new"]
        );
        assert_eq!(cache.revision(), revision);
        client.delete("p/new").await.expect("deleted");
        let changed = tokio::spawn(async move { cache.changed().await }).await;
        assert_eq!(changed.expect("no panic").expect("changes"), ["p/new"]);
    });
}
