//! Everything that clients can read from a member.

use std::{collections::BTreeSet, time::Duration};

use quorate_client::prefix_range;
use quorate_proto::{
    etcdserverpb::{
        AuthRoleGetRequest, AuthRoleListRequest, AuthStatusRequest, AuthUserGetRequest,
        AuthUserListRequest, HashKvRequest, LeaseLeasesRequest, LeaseTimeToLiveRequest,
        RangeRequest,
    },
    mvccpb::{Event, KeyValue},
};
use tonic::{Code, Status};

use crate::harness::Client;

/// Number of revisions whose hashes are compared, in addition to the current one.
const HASHES: usize = 20;

/// Enough for a million keys.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The data of a member without writers.
#[derive(Default)]
pub(crate) struct Contents {
    keys: Vec<KeyValue>,
    history: Vec<Event>,
    /// Hashes, leases, users and roles.
    lines: Vec<String>,
    /// Whether authentication is enabled, and its revision. etcd 3.4 does not tell.
    auth: Option<(bool, u64)>,
}

impl Contents {
    /// If authentication is enabled, the password of `root` must be `pw`.
    pub(crate) async fn of(client: &Client) -> Self {
        let client = client.with_timeout(TIMEOUT);
        let client = client.with_token(client.log_in("root", "pw").await.ok().as_deref());
        let mut contents = Self::default();
        contents.read_keys(&client).await.expect("keys");
        contents.read_leases(&client).await.expect("leases");
        contents.read_auth(&client).await.expect("users and roles");
        contents
    }

    pub(crate) fn assert_same(&self, expected: &Self, what: &str) {
        assert_same(&self.keys, &expected.keys, what);
        assert_same(&self.history, &expected.history, what);
        assert_same(&self.lines, &expected.lines, what);
        assert_eq!(self.auth, expected.auth.or(self.auth), "{what}");
    }

    async fn read_keys(&mut self, client: &Client) -> Result<(), Status> {
        let (key, range_end) = prefix_range("");
        let all = client
            .call(RangeRequest {
                key,
                range_end,
                ..RangeRequest::default()
            })
            .await?;
        self.keys = all.kvs;
        let revision = all.header.expect("a header").revision;
        let current = client.call(HashKvRequest { revision: 0 }).await?;
        let compacted = current.compact_revision;
        self.lines
            .push(format!("revisions {compacted} to {revision}"));
        let first = compacted.max(1) + 1;
        if first > revision {
            self.lines.push(format!("hash {}", current.hash));
            return Ok(());
        }
        let mut watch = client.watch("", first).await?;
        while self
            .history
            .last()
            .is_none_or(|last| kv(last).mod_revision < revision)
        {
            self.history.extend(watch.response().await?.events);
        }
        // After a compaction, etcd has another hash at a revision that deletes a key and puts it again
        // (docs/etcd/snapshot.md §4).
        let revisions = self
            .history
            .chunk_by(|a, b| kv(a).mod_revision == kv(b).mod_revision);
        let comparable = revisions.filter(|events| {
            let keys: BTreeSet<_> = events.iter().map(|event| &kv(event).key).collect();
            compacted < 0 || keys.len() == events.len()
        });
        let mut left: Vec<i64> = comparable
            .map(|events| kv(&events[0]).mod_revision)
            .collect();
        // The newest one first. Each hash selects the next revision.
        let mut next = left.len().saturating_sub(1);
        for _ in 0..left.len().min(1 + HASHES) {
            let revision = left.swap_remove(next % left.len());
            let hash = client.call(HashKvRequest { revision }).await?.hash;
            self.lines.push(format!("hash at {revision}: {hash}"));
            next = hash as usize;
        }
        Ok(())
    }

    async fn read_leases(&mut self, client: &Client) -> Result<(), Status> {
        let mut leases = client.call(LeaseLeasesRequest {}).await?.leases;
        leases.sort_by_key(|lease| lease.id);
        for id in leases.into_iter().map(|lease| lease.id) {
            let mut lease = client
                .call(LeaseTimeToLiveRequest { id, keys: true })
                .await?;
            lease.keys.sort();
            self.lines.push(format!(
                "lease {id}: {} s, {:?}",
                lease.granted_ttl, lease.keys
            ));
        }
        Ok(())
    }

    async fn read_auth(&mut self, client: &Client) -> Result<(), Status> {
        self.auth = match client.call(AuthStatusRequest {}).await {
            Err(status) if status.code() == Code::Unimplemented => None,
            status => status.map(|it| Some((it.enabled, it.auth_revision)))?,
        };
        for name in client.call(AuthUserListRequest {}).await?.users {
            let user = client
                .call(AuthUserGetRequest { name: name.clone() })
                .await?;
            let logs_in = client.log_in(&name, "pw").await.is_ok();
            self.lines
                .push(format!("user {name}: {:?}, {logs_in}", user.roles));
        }
        for name in client.call(AuthRoleListRequest {}).await?.roles {
            // Like etcd 3.6, Quorate shows that this role allows everything, whatever it was granted.
            if name == "root" {
                self.lines.push("role root".to_owned());
                continue;
            }
            let role = client
                .call(AuthRoleGetRequest { role: name.clone() })
                .await?;
            self.lines.push(format!("role {name}: {:?}", role.perm));
        }
        Ok(())
    }
}

fn kv(event: &Event) -> &KeyValue {
    event.kv.as_ref().expect("an event has a key")
}

/// Shows only the first difference.
fn assert_same<T: PartialEq + std::fmt::Debug>(found: &[T], expected: &[T], what: &str) {
    for position in 0..found.len().max(expected.len()) {
        assert_eq!(found.get(position), expected.get(position), "{what}");
    }
}
