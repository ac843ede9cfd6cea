//! A leader is replaced without noticing it, and then gets answers that its followers sent before.
//! These must not confirm a later read or keep-alive.

use std::{path::Path, time::Duration};

use quorate_proto::etcdserverpb::{LeaseRevokeRequest, RangeRequest};
use tokio::time::sleep;

use crate::harness::{Client, Cluster, Observed as _, Proxy, eventually, lease_id, run};

/// The old leader believes in its majority for an election timeout, in which all steps must happen.
const FLAGS: &[&str] = &["--heartbeat-interval=400", "--election-timeout=4000"];

/// Time for a member to handle a message. With less, a wrong confirmation might not occur.
const STEP: Duration = Duration::from_millis(100);

/// How long the old leader has to give a wrong answer.
const PATIENCE: Duration = Duration::from_secs(1);

const LIMIT: Duration = Duration::from_secs(30);

const SYNCS: &str = "etcd_disk_wal_fsync_duration_seconds_count";

/// Three members behind proxies.
struct Scene {
    cluster: Cluster,
    proxies: Vec<Proxy>,
    leader: usize,
}

impl Scene {
    async fn start(directory: &Path) -> Self {
        let (cluster, proxies) = Cluster::behind_proxies(directory, 3, FLAGS).await;
        // This is the last entry that the members write by themselves.
        let leader = cluster.leader().await;
        cluster.members[leader]
            .wait_for_log("cluster version set")
            .await;
        Self {
            cluster,
            proxies,
            leader,
        }
    }

    fn old_leader(&self) -> Client {
        self.cluster.members[self.leader]
            .client()
            .with_timeout(PATIENCE)
    }

    fn followers(&self) -> [usize; 2] {
        [1, 2].map(|next| (self.leader + next) % 3)
    }

    /// Holds back the answers to a put, and lets the followers take the leader for dead. Returns a client
    /// of theirs.
    async fn desert(&self) -> Client {
        self.cluster.wait_until_caught_up().await;
        let clients = self.followers().map(|it| self.cluster.members[it].client());
        let before = [
            clients[0].metric(SYNCS).await,
            clients[1].metric(SYNCS).await,
        ];
        let leader = self.old_leader();
        tokio::spawn(async move { leader.put("other", Proxy::MARK).await });
        for ((follower, client), before) in self.followers().into_iter().zip(clients).zip(before) {
            self.proxies[follower].marked.is_held.raised().await;
            let has_synced = async || client.metric(SYNCS).await.such_that(|it| *it > before);
            eventually("the follower has the put", LIMIT, has_synced).await;
        }
        sleep(STEP).await;
        self.proxies[self.leader].refuse();
        for follower in self.followers() {
            self.proxies[follower].marked.end_for_callee.raise();
        }
        clients[0].clone()
    }

    /// Delivers the old answers, one after the other.
    async fn release(&self) {
        for follower in self.followers() {
            sleep(STEP).await;
            self.proxies[follower].marked.release.raise();
        }
    }
}

#[test]
fn old_answers_confirm_no_read() {
    run(async |directory| {
        let scene = Scene::start(&directory).await;
        let old_leader = scene.old_leader();
        let patient = old_leader.with_timeout(LIMIT);
        patient.put("k", "old").await.expect("there is a quorum");
        let others = scene.desert().await;
        eventually("a new leader", LIMIT, async || others.put("k", "new").await).await;
        let read = RangeRequest {
            key: "k".into(),
            ..Default::default()
        };
        let (read, ()) = tokio::join!(old_leader.call(read), scene.release());
        let value = read.map(|found| found.kvs[0].value.clone());
        assert!(
            value.as_ref().ok().is_none_or(|it| it == "new"),
            "{value:?}"
        );
    });
}

#[test]
fn old_answers_confirm_no_keep_alive() {
    run(async |directory| {
        let scene = Scene::start(&directory).await;
        let old_leader = scene.old_leader();
        let id = lease_id(old_leader.with_timeout(LIMIT).grant(0, 600).await);
        let others = scene.desert().await;
        eventually("the lease is revoked", LIMIT, async || {
            // The outcome may be unknown.
            let _ = others.call(LeaseRevokeRequest { id }).await;
            others.time_to_live(id).await?.such_that(|it| it.ttl == -1)
        })
        .await;
        let (ttl_s, ()) = tokio::join!(old_leader.keep_alive_once(id), scene.release());
        assert!(ttl_s.as_ref().ok().is_none_or(|it| *it == 0), "{ttl_s:?}");
    });
}
