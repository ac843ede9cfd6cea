//! Watches, leases and reads across leader changes.

use std::time::{Duration, Instant};

use quorate_client::prefix_range;
use quorate_proto::etcdserverpb::{PutRequest, WatchCreateRequest};

use crate::harness::{
    Client, Cluster, FAST, Observed as _, PATIENT, Signal, Watch, Writers, assert_kept, eventually,
    lease_id, put, run,
};

const LIMIT: Duration = Duration::from_secs(30);

#[test]
fn watch_continues_across_leader_changes() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        let follower = (leader + 1) % 3;
        let mut on_follower = cluster.members[follower]
            .client()
            .watch("w/", 1)
            .await
            .expect("watch");
        let (key, range_end) = prefix_range("w/");
        let create = WatchCreateRequest {
            key,
            range_end,
            start_revision: 1,
            ..Default::default()
        };
        let all_members = cluster.client(leader);
        let mut resumed = all_members.watch(create).await.expect("watch");
        let writers = Writers::start(&cluster.clients(), 1, "w/");
        writers.write(20).await;
        let mut seen_resumed = Vec::new();
        read_until(&mut resumed, &mut seen_resumed, 5).await;

        cluster.members[leader].kill();
        cluster.leader().await;
        writers.write(20).await;
        cluster.members[leader].start();
        move_leader_to(&cluster, cluster.members[follower].id().await).await;
        writers.write(20).await;
        move_leader_to(&cluster, cluster.members[leader].id().await).await;
        writers.write(20).await;

        let acknowledged = writers.stop().await;
        let last = cluster.members[follower]
            .client()
            .put("w/last", "x")
            .await
            .expect("put");
        let seen = revisions_until(&mut on_follower, last).await;
        assert!(
            seen.is_sorted_by(|one, next| one < next),
            "repeated or unordered events: {seen:?}"
        );
        for (key, revision) in &acknowledged {
            assert!(
                seen.binary_search(revision).is_ok(),
                "no event for {key} at {revision}"
            );
        }
        // This watch began on the killed leader and continues on another member.
        read_until(&mut resumed, &mut seen_resumed, last).await;
        assert_eq!(seen_resumed, seen);
    });
}

async fn move_leader_to(cluster: &Cluster, id: u64) {
    eventually("the leader changes", LIMIT, async || {
        let leader = cluster.leader().await;
        let status = cluster.members[leader].serves().await;
        if status.leader != id {
            // Fails if the leader has just changed.
            let _ = cluster.members[leader].client().move_leader(id).await;
        }
        let leader = cluster.leader().await;
        cluster.members[leader].serves().await.leader.equal_to(id)
    })
    .await;
}

/// Returns the revisions of at least `count` further events.
async fn revisions(watch: &mut Watch, count: usize) -> Vec<i64> {
    let events = watch.events(count).await.expect("events");
    events
        .iter()
        .map(|event| event.kv.as_ref().expect("a key").mod_revision)
        .collect()
}

/// Returns the revisions of all events up to revision `last`.
async fn revisions_until(watch: &mut Watch, last: i64) -> Vec<i64> {
    let mut seen = Vec::new();
    while seen.last() != Some(&last) {
        assert!(seen.last() < Some(&last), "no event at revision {last}");
        seen.extend(revisions(watch, 1).await);
    }
    seen
}

/// Adds the revisions of all events up to `last`, or a little further.
async fn read_until(watch: &mut quorate_client::Watch, seen: &mut Vec<i64>, last: i64) {
    while seen.last() < Some(&last) {
        let response = watch.next().await.expect("the watch is resumed");
        let kvs = response.events.into_iter().filter_map(|event| event.kv);
        seen.extend(kvs.map(|kv| kv.mod_revision));
    }
}

#[test]
fn lease_keeps_its_remaining_time_across_a_leader_change() {
    const TTL_S: i64 = 6;
    /// How late the lease may expire. The time without a leader does not count, and the new leader
    /// adds an election timeout and two batches of renewals. Together this is about 3.5 s; the rest
    /// is for busy machines.
    const LATE: Duration = Duration::from_secs(15);
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let old = cluster.leader().await;
        let client = cluster.members[(old + 1) % 3].client().clone();
        let kept = lease_id(client.grant(0, TTL_S).await);
        let granted_at = Instant::now();
        let left = lease_id(client.grant(0, TTL_S).await);
        put_with_lease(&client, "l/kept", kept).await;
        put_with_lease(&client, "l/left", left).await;

        cluster.members[old].kill();
        cluster.leader().await;
        let times = eventually("the new leader returns the TTL", LIMIT, async || {
            client.time_to_live(left).await
        })
        .await;
        assert_eq!((times.granted_ttl, times.keys.len()), (TTL_S, 1));
        // At most the elapsed time is subtracted.
        let passed_s = granted_at.elapsed().as_secs_f64();
        let least = TTL_S as f64 - passed_s - 1.0;
        assert!(
            times.ttl as f64 >= least,
            "{} s remain after {passed_s} s",
            times.ttl
        );
        assert!(times.ttl <= TTL_S, "{} s remain of {TTL_S}", times.ttl);

        let gone_at = eventually("the lease without keep-alives expires", LIMIT, async || {
            // A failed keep-alive is repeated with the next check.
            let _ = client.keep_alive_once(kept).await;
            let before = Instant::now();
            let keys = client.local("l/left").await?;
            keys.such_that(Vec::is_empty).map(|_| before)
        })
        .await;
        let lived = gone_at - granted_at;
        let ttl = Duration::from_secs(TTL_S.unsigned_abs());
        assert!(lived >= ttl, "expired too early, after {lived:?}");
        assert!(lived < ttl + LATE, "expired too late, after {lived:?}");
        let kept_keys = client.local("l/kept").await.expect("the member answers");
        assert_eq!(kept_keys.len(), 1, "the lease with keep-alives has expired");
    });
}

async fn put_with_lease(client: &Client, key: &str, lease: i64) {
    client
        .call(PutRequest {
            lease,
            ..put(key, "x")
        })
        .await
        .expect("put");
}

#[test]
fn suspended_leader_returns_no_stale_reads() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 3, FAST).await;
        for round in 0..2 {
            let old = cluster.leader().await;
            let others = [(old + 1) % 3, (old + 2) % 3];
            let client = cluster.members[others[0]].client();
            client.put("k", &format!("old {round}")).await.expect("put");
            cluster.members[old].freeze().await;
            let new = eventually("another leader", LIMIT, async || {
                let status = cluster.members[others[0]].status().await?;
                let id = status.header.unwrap_or_default().member_id;
                let other = cluster.members[others[1]].status().await?;
                let other_id = other.header.unwrap_or_default().member_id;
                let leaders = [status.leader, other.leader]
                    .such_that(|it| *it == [id; 2] || *it == [other_id; 2]);
                leaders.map(|[leader, _]| leader)
            })
            .await;
            let value = format!("new {round}");
            eventually("a write under the new leader", LIMIT, async || {
                client.put("k", &value).await
            })
            .await;
            cluster.members[old].signal(Signal::CONT);
            let read = eventually("the old leader serves reads again", LIMIT, async || {
                cluster.members[old].client().get("k").await
            })
            .await;
            let found = read.expect("a key").value;
            assert_eq!(found, value, "stale read from the old leader");
            let status = cluster.members[old].serves().await;
            assert_ne!(status.leader, 0, "no leader after the takeover by {new:x}");
        }
    });
}

#[test]
fn rolling_restart_is_fast_and_fails_no_write() {
    /// Shorter than the time that a stopping server gives to open requests of clients. It must not
    /// wait that long for its peers.
    const STOP_LIMIT: Duration = Duration::from_secs(4);
    /// A busy disk can also delay a stop that long, but a member that waits for its peers is slow in every round.
    const ROUNDS_MAX: usize = 5;
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, PATIENT).await;
        let writers = Writers::start(&cluster.clients(), 2, "w/");
        for round in 1..=ROUNDS_MAX {
            let mut slowest = Duration::ZERO;
            for member in &mut cluster.members {
                writers.write(20).await;
                let started = Instant::now();
                assert!(member.stop().await.success());
                slowest = slowest.max(started.elapsed());
                writers.write(20).await;
                member.start();
                member.serves().await;
            }
            if slowest < STOP_LIMIT {
                break;
            }
            assert!(round < ROUNDS_MAX, "a member took {slowest:?} to stop");
        }
        let failures = writers.failures();
        assert!(failures.is_empty(), "{failures:#?}");
        let acknowledged = writers.stop().await;
        cluster.wait_until_caught_up().await;
        for member in &cluster.members {
            assert_kept(&acknowledged, member).await;
        }
    });
}
