//! A reader of Consul's API, which takes its index from one member to another, as behind a load balancer.

use std::time::Duration;

use madsim::time::{Instant, timeout};
use quorate_net::{Channel, ChannelOptions};
use serde_json::Value;

use super::{Node, Result, discovery::SERVICE};
use crate::{cluster::consul_addr, history::NodeEvent};

const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// How much longer than its `wait` the reader waits for a query.
const PATIENCE: Duration = Duration::from_secs(1);

/// How long a change may take to reach a waiting reader when there are no faults.
const WAKING_MAX: Duration = Duration::from_secs(5);

struct Query<'a> {
    member: u64,
    service: &'a str,
    is_stale: bool,
    known: i64,
    wait: Duration,
}

pub(super) async fn keep_reading(node: &Node, members: u64) -> Result {
    let mut known = 0;
    while !node.is_ending() {
        let query = Query {
            member: node.random(1..=members),
            service: SERVICE,
            is_stale: node.random(0..=1) == 0,
            known: if node.random(0..=3) == 0 { 0 } else { known },
            wait: Duration::from_millis(node.random(1..=500)),
        };
        if let Ok(index) = list(node, &query).await {
            known = known.max(index);
        }
        node.sleep(Duration::from_millis(node.random(1..=50))).await;
    }
    Ok(())
}

/// Checks that the registration of an instance and its deletion each end a blocking query.
pub(super) async fn check_waking(node: &Node, member: u64) -> Result {
    let (client, key) = (node.client(), "/services/last/1");
    let mut query = Query {
        member,
        service: "last",
        is_stale: false,
        known: 0,
        wait: 2 * WAKING_MAX,
    };
    query.known = list(node, &query).await?;
    for is_put in [true, false] {
        let change = async {
            node.sleep(PATIENCE / 4).await;
            match is_put {
                true => client.put(key, r#"{"Addr":"last:80"}"#).await.map(drop),
                false => client.delete(key).await.map(drop),
            }
        };
        let (listed, changed) = tokio::join!(timeout(WAKING_MAX, list(node, &query)), change);
        changed?;
        let index =
            listed.map_err(|_| format!("a reader at n{member} is not told of a change"))??;
        assert!(
            index > query.known,
            "a reader at n{member} was woken without a change"
        );
        query.known = index;
    }
    Ok(())
}

/// Records the answer, and returns its index.
async fn list(node: &Node, query: &Query<'_>) -> Result<i64> {
    let Query {
        member,
        service,
        is_stale,
        known,
        wait,
    } = *query;
    let (stale, wait_ms) = (if is_stale { "&stale" } else { "" }, wait.as_millis());
    let path =
        format!("/v1/health/service/{service}?passing&index={known}&wait={wait_ms}ms{stale}");
    let channel = Channel::new(consul_addr(member), ChannelOptions::for_clients());
    let asked_at = Instant::now();
    let page = timeout(wait + PATIENCE, channel.page(&path, RESPONSE_BYTES_MAX)).await??;
    let index = page.headers()["x-consul-index"].to_str()?.parse()?;
    let entries: Vec<Value> = serde_json::from_slice(page.body()).expect("responses are valid");
    let address = |it: &Value| {
        format!(
            "{}:{}",
            it["Address"].as_str().unwrap_or_default(),
            it["Port"]
        )
    };
    let mut addresses: Vec<_> = entries.iter().map(|it| address(&it["Service"])).collect();
    addresses.sort();
    (node.record)(NodeEvent::Lists {
        member,
        service: service.to_owned(),
        is_stale,
        known,
        index,
        took_ns: asked_at.elapsed().as_nanos().try_into()?,
        addresses,
    });
    Ok(index)
}
