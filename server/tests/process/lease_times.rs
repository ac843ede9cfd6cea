//! The lifetime of leases without keep-alives, measured by a client. A lease must never expire
//! early, and only a little late, even if its leader is stopped or killed.
//!
//! The upper limits allow for a busy machine. The bugs that they should find extend a lease by at
//! least half its TTL.

use std::time::{Duration, Instant};

use quorate_proto::etcdserverpb::PutRequest;

use crate::harness::{Client, Cluster, FAST, Seen, eventually, put, run};

const TTL: Duration = Duration::from_secs(10);

/// How late a lease may expire after a clean stop of its leader, on a busy machine.
const LATE: Duration = Duration::from_secs(4);

/// Time without writes before the leader is stopped.
const IDLE: Duration = Duration::from_secs(4);

const LIMIT: Duration = Duration::from_secs(40);

/// A lease with an attached key.
struct Lease {
    id: i64,
    /// When the request was sent.
    asked: Instant,
    /// When the response arrived.
    granted: Instant,
}

impl Lease {
    /// Grants a lease as soon as the member accepts it.
    async fn grant(client: &Client) -> Self {
        eventually("a lease is granted", LIMIT, async || {
            let asked = Instant::now();
            let lease = client.grant(0, TTL.as_secs().cast_signed()).await?;
            let granted = Instant::now();
            let request = PutRequest {
                lease: lease.id,
                ..put(&format!("lease/{}", lease.id), "x")
            };
            client.call(request).await.expect("put");
            Ok::<_, Seen>(Self {
                id: lease.id,
                asked,
                granted,
            })
        })
        .await
    }

    /// Waits until the lease expires. Returns the lower and the upper limit of its lifetime.
    async fn lived(&self, client: &Client) -> (Duration, Duration) {
        let key = format!("lease/{}", self.id);
        let mut there = self.granted;
        loop {
            let asked = Instant::now();
            let seen = client.get(&key).await;
            match seen {
                Ok(Some(_)) => there = asked,
                Ok(None) => return (there - self.granted, self.asked.elapsed()),
                Err(_) => {}
            }
            assert!(
                self.asked.elapsed() < LIMIT,
                "the lease has not expired; last seen: {seen:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until the lease expires, which must not be early or more than `late` after its TTL.
    async fn ends_in_time(&self, client: &Client, late: Duration) {
        let (least, most) = self.lived(client).await;
        assert!(most >= TTL, "expired too early, after {most:?}");
        assert!(least < TTL + late, "expired too late, after {least:?}");
    }
}

#[test]
fn lease_granted_right_after_a_start_expires_on_time() {
    run(async |directory| {
        let mut cluster = Cluster::stopped(&directory, 1, FAST);
        cluster.members[0].start();
        let client = cluster.members[0].client();
        let lease = Lease::grant(client).await;
        lease.ends_in_time(client, LATE).await;
    });
}

#[test]
fn lease_expires_on_time_after_its_leader_restarts_in_a_cluster() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 3, FAST).await;
        let leader = cluster.leader().await;
        let lease = Lease::grant(cluster.members[leader].client()).await;
        tokio::time::sleep(IDLE).await;
        assert!(cluster.members[leader].stop().await.success());
        cluster.members[leader].start();
        let id = cluster.members[leader].id().await;
        let new = cluster.leader().await;
        let _ = cluster.members[new].client().move_leader(id).await;
        let client = cluster.members[new].client();
        lease.ends_in_time(client, LATE).await;
    });
}

#[test]
fn lease_expires_on_time_after_the_only_member_restarts() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST).await;
        let lease = Lease::grant(cluster.members[0].client()).await;
        tokio::time::sleep(IDLE).await;
        let stopped = Instant::now();
        assert!(cluster.members[0].stop().await.success());
        cluster.members[0].start();
        cluster.members[0].serves().await;
        let away = stopped.elapsed();
        lease
            .ends_in_time(cluster.members[0].client(), LATE + away)
            .await;
    });
}

#[test]
fn crash_extends_a_lease_by_at_most_half_its_ttl() {
    run(async |directory| {
        let mut cluster = Cluster::start(&directory, 1, FAST).await;
        let lease = Lease::grant(cluster.members[0].client()).await;
        tokio::time::sleep(IDLE + Duration::from_secs(2)).await;
        let killed = Instant::now();
        cluster.members[0].crash().await;
        let away = killed.elapsed();
        lease
            .ends_in_time(cluster.members[0].client(), TTL / 2 + LATE + away)
            .await;
    });
}
