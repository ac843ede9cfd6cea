//! Shops count their orders. A write whose response is lost has still taken effect.

use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

use quorate_client::{Client, txn};
use quorate_sim::{Node, Result, Simulation};

const COUNTER: &str = "counter";
const SHOPS: [&str; 2] = ["shop-1", "shop-2"];
const ORDERS_EACH: u64 = 50;

/// Returns the value of the counter, and the revision of its last change.
async fn read(client: &Client) -> Result<(u64, i64)> {
    match client.get(COUNTER).await? {
        Some(kv) => Ok((str::from_utf8(&kv.value)?.parse()?, kv.mod_revision)),
        None => Ok((0, 0)),
    }
}

/// The bug: the comparison protects against other shops, but not against calling this again after an error.
async fn count(client: &Client, _order: &str) -> Result {
    loop {
        let (count, revision) = read(client).await?;
        let put = txn::put(COUNTER, (count + 1).to_string());
        if client
            .txn([txn::is_modified_at(COUNTER, revision)], [put])
            .await?
            .succeeded
        {
            return Ok(());
        }
    }
}

/// The fix: the same transaction records that the order was counted.
async fn count_once(client: &Client, order: &str) -> Result {
    loop {
        let (count, revision) = read(client).await?;
        let conditions = [
            txn::is_modified_at(COUNTER, revision),
            txn::is_created_at(order, 0),
        ];
        let puts = [
            txn::put(COUNTER, (count + 1).to_string()),
            txn::put(order, ""),
        ];
        if client.txn(conditions, puts).await?.succeeded || client.get(order).await?.is_some() {
            return Ok(());
        }
    }
}

/// `done` stands for the shop's own database, which survives a crash.
async fn sell(
    node: Node,
    done: &AtomicU64,
    count: impl AsyncFn(&Client, &str) -> Result,
) -> Result {
    let client = node.client();
    while done.load(Relaxed) < ORDERS_EACH {
        let order = format!("orders/{}/{}", node.name(), done.load(Relaxed));
        match count(&client, &order).await {
            Ok(()) => _ = done.fetch_add(1, Relaxed),
            Err(error) => node.note(format!("repeats {order}: {error}")),
        }
        node.sleep(Duration::from_millis(node.random(0..=300)))
            .await;
    }
    Ok(())
}

fn simulation(
    count: impl AsyncFn(&Client, &str) -> Result + Copy + Send + Sync + 'static,
) -> Simulation {
    let mut simulation = Simulation::new().duration(Duration::from_secs(10));
    for shop in SHOPS {
        let done = AtomicU64::new(0);
        simulation = simulation.node(shop, async move |node| sell(node, &done, count).await);
    }
    simulation.finally(async |node| {
        let (counted, _) = read(&node.client()).await?;
        assert_eq!(
            counted,
            SHOPS.len() as u64 * ORDERS_EACH,
            "each order is counted once"
        );
        Ok(())
    })
}

#[test]
#[should_panic = "each order is counted once"]
fn bug() {
    simulation(count).run();
}

#[test]
fn fixed() {
    simulation(count_once).run();
}
