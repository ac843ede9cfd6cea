//! A proxy keeps its routes in memory. While it is disconnected, their events are compacted.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_client::{
    WatchError,
    etcdserverpb::WatchCreateRequest,
    mvccpb::{KeyValue, event::EventType},
    prefix_range,
};
use quorate_sim::{Node, Result, Simulation};

const PREFIX: &str = "routes/";

type Routes = Mutex<BTreeSet<String>>;

fn route(kv: &KeyValue) -> String {
    String::from_utf8_lossy(&kv.key).into()
}

async fn follow_with_watch(node: Node, routes: &Routes) -> Result {
    let (client, routes) = (node.client(), || routes.lock().expect("not poisoned"));
    let (kvs, revision) = client.list(PREFIX, 0).await?;
    *routes() = kvs.iter().map(route).collect();
    let watch_from = |start_revision| {
        let (key, range_end) = prefix_range(PREFIX);
        client.watch(WatchCreateRequest {
            key,
            range_end,
            start_revision,
            ..Default::default()
        })
    };
    let mut watch = watch_from(revision + 1).await?;
    loop {
        let response = match watch.next().await {
            // The bug: the events before this revision are never applied.
            Err(WatchError::Compacted(revision)) => {
                node.note(format!("continues at revision {revision}"));
                watch = watch_from(revision).await?;
                continue;
            }
            response => response?,
        };
        for event in response.events {
            let route = route(event.kv.as_ref().ok_or("an event has no key")?);
            match event.r#type() {
                EventType::Put => routes().insert(route),
                EventType::Delete => routes().remove(&route),
            };
        }
    }
}

/// The fix: a `Cache` reads all keys again after a compaction.
async fn follow_with_cache(node: Node, routes: &Routes) -> Result {
    let mut cache = node.client().cache(PREFIX).await?;
    loop {
        *routes.lock().expect("not poisoned") = cache.iter().map(route).collect();
        cache.changed().await?;
    }
}

async fn deploy(node: Node) -> Result {
    let client = node.client();
    while !node.is_ending() {
        let key = format!("{PREFIX}{}", node.random(1..=30));
        if !client.delete(&key).await? {
            client.put(&key, "backend").await?;
        }
        node.sleep(Duration::from_millis(300)).await;
    }
    Ok(())
}

fn simulation(follow: impl AsyncFn(Node, &Routes) -> Result + Send + Sync + 'static) -> Simulation {
    let routes = Arc::<Routes>::default();
    let seen = routes.clone();
    Simulation::new()
        .node("deployer", deploy)
        .daemon("proxy", async move |node| follow(node, &routes).await)
        .finally(async move |node| {
            let stored = node
                .client()
                .get_prefix(PREFIX)
                .await?
                .iter()
                .map(route)
                .collect();
            let wrong = &*seen.lock().expect("not poisoned") ^ &stored;
            assert!(
                wrong.is_empty(),
                "the proxy has missed changes of {wrong:?}"
            );
            Ok(())
        })
}

#[test]
#[should_panic = "the proxy has missed changes"]
fn bug() {
    simulation(follow_with_watch).run();
}

#[test]
fn fixed() {
    simulation(follow_with_cache).run();
}
