//! Programs that use the sessions, locks, elections and caches of the client library, and record what
//! these promise for the `recipes` oracle.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex},
    time::Duration,
};

use bytes::Bytes;
use quorate_client::{Client, etcdserverpb::Compare, mvccpb::KeyValue, txn};

use super::{Code, Node, Result};
use crate::{history::NodeEvent, plan::Plan};

/// The prefix of all keys of these programs.
const PREFIX: &str = "app/";
const LOCK: &str = "app/lock";
const ELECTION: &str = "app/election";
const SESSION: &str = "app/session";

/// A copy of the cache that is updated only with the keys that it reports as changed.
type Mirror = Arc<Mutex<BTreeMap<Bytes, KeyValue>>>;

pub(super) fn code(plan: &Plan) -> Code {
    let (mut code, copy) = (Code::default(), Mirror::default());
    for name in plan.nodes() {
        let copy = copy.clone();
        match name.split('-').next() {
            Some("locker") => code.node(name, lock),
            Some("candidate") => code.node(name, campaign),
            Some("observer") => code.node(name, observe),
            Some("session") => code.node(name, keep_session),
            _ => code.node(name, async move |node| cache(&node, &copy).await),
        }
    }
    code.finally(async move |node| {
        let client = node.client();
        let stored = client.get_prefix(PREFIX).await?;
        let leased: Vec<_> = stored
            .iter()
            .filter(|kv| kv.lease != 0)
            .map(|kv| &kv.key)
            .collect();
        assert_eq!(leased, [SESSION], "only the session has a key on a lease");
        let cached: Vec<_> = copy
            .lock()
            .expect("lock is not poisoned")
            .values()
            .cloned()
            .collect();
        assert_eq!(cached, stored, "the cache is up to date");
        Ok(())
    });
    code
}

fn ttl(node: &Node) -> Duration {
    Duration::from_secs(node.random(1..=4))
}

async fn pause(node: &Node, ms_max: u64) {
    node.sleep(Duration::from_millis(node.random(0..=ms_max)))
        .await;
}

async fn lock(node: Node) -> Result {
    let client = node.client();
    let mutex = client.mutex(LOCK, ttl(&node));
    while !node.is_ending() {
        pause(&node, 200).await;
        let guard = match node.random(0..=3) {
            0 => mutex.try_lock().await?,
            1 => tokio::select! {
                biased;
                guard = mutex.lock() => Some(guard?),
                () = pause(&node, 50) => None,
            },
            _ => Some(mutex.lock().await?),
        };
        let Some(guard) = guard else { continue };
        (node.record)(NodeEvent::Acquires {
            queue: LOCK.into(),
            token: guard.token(),
        });
        tokio::select! {
            biased;
            () = guard.lost() => {}
            () = pause(&node, 500) => {}
        }
        write_fenced(&client, LOCK, guard.token(), guard.is_held()).await?;
        if node.random(0..=1) == 0 {
            guard.unlock().await?;
        }
    }
    // Tasks in the background go on, so a key that one of them keeps by mistake is found at the end.
    std::future::pending().await
}

async fn campaign(node: Node) -> Result {
    let client = node.client();
    let election = client.election(ELECTION, ttl(&node));
    while !node.is_ending() {
        let leadership = election.campaign(node.name()).await?;
        (node.record)(NodeEvent::Acquires {
            queue: ELECTION.into(),
            token: leadership.token(),
        });
        pause(&node, 800).await;
        leadership
            .proclaim(node.random(0..=999).to_string())
            .await?;
        write_fenced(&client, ELECTION, leadership.token(), leadership.is_held()).await?;
        leadership.resign().await?;
    }
    Ok(())
}

async fn write_fenced(client: &Client, queue: &str, token: i64, is_held: Compare) -> Result {
    client
        .txn(
            [is_held],
            [txn::put(format!("{queue}-fenced"), token.to_string())],
        )
        .await?;
    Ok(())
}

async fn observe(node: Node) -> Result {
    let mut observer = node
        .client()
        .election(ELECTION, ttl(&node))
        .observe()
        .await?;
    let mut newest = 0;
    loop {
        if let Some(leader) = observer.changed().await? {
            assert!(
                leader.token >= newest,
                "an earlier leader is observed after a later one"
            );
            newest = leader.token;
            (node.record)(NodeEvent::Observes {
                queue: ELECTION.into(),
                token: leader.token,
                value: leader.value,
            });
        }
    }
}

async fn keep_session(node: Node) -> Result {
    let client = node.client();
    loop {
        let session = client.session(ttl(&node)).await?;
        // With the condition, a put that arrives late cannot move the key to an earlier lease.
        let revision = client.get(SESSION).await?.map_or(0, |kv| kv.mod_revision);
        let put = txn::put_with_lease(SESSION, "", session.lease());
        if client
            .txn([txn::is_modified_at(SESSION, revision)], [put])
            .await?
            .succeeded
        {
            session.ended().await;
        }
    }
}

async fn cache(node: &Node, copy: &Mirror) -> Result {
    let mut cache = node.client().cache(PREFIX).await?;
    let copy = || copy.lock().expect("lock is not poisoned");
    *copy() = cache
        .iter()
        .map(|kv| (kv.key.clone(), kv.clone()))
        .collect();
    loop {
        let changed = tokio::select! {
            biased;
            changed = cache.changed() => changed?,
            () = pause(node, 1_000) => continue,
        };
        for key in changed {
            match cache.get(&key) {
                Some(kv) => copy().insert(key, kv.clone()),
                None => copy().remove(&key),
            };
        }
        let kvs = copy()
            .values()
            .cloned()
            .map(quorate_proto::core_responses::key_value)
            .collect();
        (node.record)(NodeEvent::Caches {
            prefix: PREFIX.into(),
            revision: cache.revision(),
            kvs,
        });
    }
}
