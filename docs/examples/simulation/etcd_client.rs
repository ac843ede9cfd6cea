//! The crate `etcd-client` in a simulation: locks, leases, writes and watches.

use std::time::Duration;

use etcd_client::{Channel, Client, LockOptions, WatchOptions};
use quorate_sim::{Node, Result, Simulation};

async fn work(node: Node) -> Result {
    let mut client = Client::from_channel(Channel::Custom(node.channel()), None).await?;
    while !node.is_ending() {
        let lease = client.lease_grant(3, None).await?.id();
        let (mut keeper, mut renewals) = client.lease_keep_alive(lease).await?;
        client
            .lock("lock", Some(LockOptions::new().with_lease(lease)))
            .await?;
        keeper.keep_alive().await?;
        renewals.message().await?;

        let put = client.put("owner", node.name(), None).await?;
        let revision = put.header().ok_or("no header")?.revision();
        let mut watch = client
            .watch(
                "owner",
                Some(WatchOptions::new().with_start_revision(revision)),
            )
            .await?;
        while let Some(response) = watch.message().await?.filter(|it| !it.canceled()) {
            if let Some(kv) = response.events().first().and_then(|it| it.kv()) {
                assert_eq!(
                    (kv.mod_revision(), kv.value_str()?),
                    (revision, node.name())
                );
                node.note(format!("sees revision {revision}"));
                break;
            }
        }
        client.lease_revoke(lease).await?;
        node.sleep(Duration::from_millis(300)).await;
    }
    Ok(())
}

#[test]
fn a_watch_begins_with_its_start_revision() {
    Simulation::new().node("a", work).node("b", work).run();
}
