//! The tasks that decide when a member begins to serve its clients, and when it has failed.

use std::{sync::Arc, time::Duration};

use quorate_admission::Admission;
use quorate_config::Config;
use quorate_core::command::MemberAttributes;
use quorate_node::Node;
use quorate_runtime::{clock, task};

use super::{root_password::RootPassword, serving::warn_of_open_peer_port};
use crate::port::Port;

/// How long a member that has a leader delays its clients until its attributes are published.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a running member checks whether Raft has failed.
const FAILURE_TICK: Duration = Duration::from_millis(200);

/// Starts the task that opens the client port. Before that, it sets root's password, and tries to publish
/// this member's name and URLs. A member that was `forced` in this start also records its revision.
pub(super) fn serve_when_ready(
    config: &Config,
    node: &Arc<Node>,
    attributes: MemberAttributes,
    forced: Option<Arc<Admission>>,
    root_password: Option<RootPassword>,
    clients: &Port,
    on_fatal: Arc<dyn Fn(String) + Send + Sync>,
) {
    let (node, ready) = (node.clone(), clients.phases.ready.clone());
    let (wanted, away) = (node.sends_clients_away(), clients.phases.away.clone());
    task::spawn(async move {
        loop {
            wanted.until(!away.is_on()).await;
            away.set(wanted.is_on());
        }
    });
    let is_compared = config.corruption_check.is_initial;
    let is_exposed = config.peers.is_open_to_other_hosts();
    task::spawn(async move {
        node.ready().await;
        if let Some(admission) = forced {
            admission.record_forced_revision(&node).await;
        }
        if let Some(password) = root_password {
            if let Err(error) = password.establish(&node).await {
                return on_fatal(error.to_string());
            }
            // Authentication may still be disabled.
            if node.is_stopping() {
                return;
            }
        }
        if is_exposed {
            warn_of_open_peer_port(&node);
        }
        if is_compared && let Ok(Some(other)) = node.find_difference().await {
            return on_fatal(format!(
                "found data inconsistency with peers: the keys differ from those of member \
                 {other:x}; find out with `etcdctl endpoint hashkv --cluster` which member is \
                 wrong, and replace it"
            ));
        }
        let mut publishing = Box::pin(node.publish(attributes, on_fatal));
        if node.leader().is_some() {
            // As in etcd, the first response to MemberList already contains this member's client
            // URLs.
            let published = clock::timeout(PUBLISH_TIMEOUT, &mut publishing).await;
            if published.is_ok() {
                ready.raise();
                return;
            }
        }
        ready.raise();
        publishing.await;
    });
}

/// Waits until Raft stops because of an error, and calls `on_fatal` with the reason.
pub(super) async fn watch_for_failure(
    node: Arc<Node>,
    on_fatal: Arc<dyn Fn(String) + Send + Sync>,
) {
    while !node.is_stopping() {
        clock::sleep(FAILURE_TICK).await;
        if let Some(reason) = node.consensus().status.failure()
            && !node.is_stopping()
        {
            on_fatal(format!("consensus has stopped: {reason}"));
            return;
        }
    }
}
