//! Watch responses are split and merged only where clients can cope.

use std::{collections::BTreeSet, process::Command, time::Duration};

use futures_util::future::join_all;
use quorate_proto::{
    etcdserverpb::{WatchCreateRequest, WatchRequest},
    mvccpb::Event,
};

use crate::harness::{
    Cluster, FAST_ALONE, Observed as _, Process, eventually, lease_id, peers, run,
};

const LIMIT: Duration = Duration::from_secs(60);

fn revision(event: &Event) -> i64 {
    event.kv.as_ref().expect("an event has a key").mod_revision
}

/// etcd's gRPC proxy and APISIX resume from the revision after the last header.
#[test]
fn a_client_that_resumes_after_each_header_gets_all_events() {
    const ROUTES: usize = 600;
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (client, value) = (cluster.members[0].client(), "v".repeat(5_000));
        for number in 0..ROUTES {
            client
                .put(&format!("r/{number}"), &value)
                .await
                .expect("put");
        }
        let last = client.put("other", "").await.expect("put");
        let (mut counts, mut header) = (Vec::new(), 0);
        while header < last {
            let mut watch = client.watch("r/", header + 1).await.expect("watch");
            let response = watch.response().await.expect("events");
            counts.push(response.events.len());
            header = response.header.expect("a header").revision;
        }
        assert!(counts.len() > 1 && !counts.contains(&0), "{counts:?}");
        assert_eq!((counts.iter().sum(), header), (ROUTES, last), "{counts:?}");
    });
}

#[test]
fn a_few_events_in_a_long_history_arrive_in_one_response() {
    const KEYS: usize = 10;
    /// All together are more than three scans read.
    const OTHERS: usize = 3_500;
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let (client, mut last) = (cluster.members[0].client(), 0);
        for number in 0..KEYS {
            client.put(&format!("app/{number}"), "").await.expect("put");
            let others = (0..OTHERS).map(|other| format!("other/{other}"));
            last = client.put_all(others, "", 0).await.expect("puts");
        }
        let mut watch = client.watch("app/", 1).await.expect("watch");
        let response = watch.response().await.expect("events");
        let header = response.header.expect("a header").revision;
        assert_eq!((response.events.len(), header), (KEYS, last));
    });
}

#[test]
fn a_delete_of_very_many_keys_reaches_its_watchers_as_one_revision() {
    /// More than are held as events.
    const KEYS: usize = 12_000;
    run(async |directory| {
        let flags = [FAST_ALONE, &["--max-request-bytes=100000"]].concat();
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client().with_timeout(LIMIT);
        let keys = || (0..KEYS).map(|number| format!("k/{number:05}"));
        let value = "v".repeat(50);
        client.put_all(keys(), &value, 0).await.expect("puts");
        let mut whole = client.watch("k/", 0).await.expect("watch");
        let mut few = client.watch_with("k/0001", 0, true).await.expect("watch");
        let create = WatchCreateRequest {
            key: "k/".into(),
            range_end: "k0".into(),
            prev_kv: true,
            fragment: true,
            ..Default::default()
        };
        let mut fragments = client
            .call(WatchRequest::from(create))
            .await
            .expect("watch");
        assert!(fragments.message().await.expect("an answer").created);

        let (_, deleted_at) = client.delete_between("k/", "k0").await.expect("delete");
        let check = |events: Vec<Event>, expected: Vec<String>, prev: Option<&str>| {
            let found = events.iter().map(|event| {
                let before = event.prev_kv.as_ref().map(|it| &it.value[..]);
                assert_eq!(
                    (revision(event), before),
                    (deleted_at, prev.map(str::as_bytes))
                );
                event.kv.as_ref().expect("a key").key.clone()
            });
            assert!(found.eq(expected), "{} events", events.len());
        };
        check(
            whole.response().await.expect("events").events,
            keys().collect(),
            None,
        );
        let ten = keys().skip(10).take(10).collect();
        check(
            few.response().await.expect("events").events,
            ten,
            Some(&value),
        );
        let mut parts = vec![fragments.message().await.expect("events")];
        while parts[parts.len() - 1].fragment {
            parts.push(fragments.message().await.expect("events"));
        }
        assert!(parts.len() > 1);
        let events = parts.into_iter().flat_map(|it| it.events).collect();
        check(events, keys().collect(), Some(&value));

        let later = client.put("k/00010", "").await.expect("put");
        for mut watch in [whole, few] {
            assert_eq!(
                revision(&watch.events(1).await.expect("an event")[0]),
                later
            );
        }
    });
}

/// `etcdctl make-mirror` copies a revision with one transaction, which has at most 128 operations.
#[test]
fn leases_that_are_due_together_get_a_revision_each() {
    const LEASES: usize = 300;
    const TTL_S: u16 = 8;
    run(async |directory| {
        let places = ["source", "mirror"].map(|name| directory.join(name));
        places
            .iter()
            .for_each(|it| std::fs::create_dir(it).expect("writable"));
        let source = Cluster::start(&places[0], 1, FAST_ALONE).await;
        let mirror = Cluster::start(&places[1], 1, FAST_ALONE).await;
        let (member, copy) = (&source.members[0], &mirror.members[0]);
        let mirroring = peers().map(|peers| {
            let mut command = Command::new(peers.etcdctl);
            command.args(["make-mirror", "--endpoints", &member.client_url()]);
            Process::spawn(
                command.arg(copy.client_url()),
                &directory.join("mirror.log"),
            )
        });
        let client = member.client();
        let mut watch = client.watch("k/", 0).await.expect("watch");
        let register = async |number: usize| {
            let lease = lease_id(client.grant(0, TTL_S.into()).await);
            let put = client.put_all([format!("k/{number}")], "", lease).await;
            put.expect("the lease exists");
        };
        join_all((0..LEASES).map(register)).await;
        // All leases are due when the member continues.
        member.freeze().await;
        tokio::time::sleep(Duration::from_secs((TTL_S + 1).into())).await;
        member.signal(crate::harness::Signal::CONT);

        let events = watch.events(2 * LEASES).await.expect("the watch goes on");
        let revisions: BTreeSet<i64> = events.iter().map(revision).collect();
        assert_eq!(revisions.len(), 2 * LEASES);
        let Some(mirroring) = mirroring else { return };
        client.put("k/last", "").await.expect("put");
        eventually("the mirror has only the last key", LIMIT, async || {
            assert_eq!(mirroring.ended(), None);
            let keys = copy.client().local("k/").await?;
            keys.such_that(|keys| keys.len() == 1 && keys[0].key == "k/last")
        })
        .await;
    });
}
