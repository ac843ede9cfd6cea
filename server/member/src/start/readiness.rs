//! The tasks that decide when a member begins to serve its clients, and when it has failed.

use std::{sync::Arc, time::Duration};

use quorate_admission::Admission;
use quorate_backup::first_revision;
use quorate_config::Config;
use quorate_core::command::MemberAttributes;
use quorate_net::url::Url;
use quorate_node::Node;
use quorate_runtime::{
    clock::{self, Instant},
    task,
};

use super::{Tuning, root_password::RootPassword, serving::warn_of_open_peer_port};
use crate::port::Port;

/// How long a member that has a leader delays its clients until its attributes are published.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a running member checks whether Raft has failed.
const FAILURE_TICK: Duration = Duration::from_millis(200);

/// What keeps a member from serving revisions or an empty store that are not those of its cluster.
pub(super) struct Safeguards {
    admission: Arc<Admission>,
    /// Whether `--force-new-cluster` has taken effect in this start.
    is_forced: bool,
    /// Until when an empty sole founder listens for calls of an earlier cluster.
    listens_until: Instant,
    /// The first revision of the next generation, if this member has a generation.
    range_end: Option<i64>,
}

impl Safeguards {
    /// Call this when the peer port is served.
    pub(super) fn new(
        config: &Config,
        tuning: &Tuning,
        admission: Arc<Admission>,
        is_forced: bool,
    ) -> Self {
        let listen_time = match config.initial.advertised().iter().all(Url::is_local) {
            true => Duration::ZERO,
            false => tuning.founder_listen_time,
        };
        let generation = config.generation.as_ref().map(|it| it.generation.number);
        Self {
            admission,
            is_forced,
            listens_until: clock::now() + listen_time,
            range_end: generation.map(|it| first_revision(it.saturating_add(1))),
        }
    }

    async fn pass(self, node: &Node) {
        let admission = &self.admission;
        admission
            .listen_for_earlier_cluster(node, self.listens_until)
            .await;
        if self.is_forced || node.with_state(|state| state.has_pending_raise()) {
            admission.record_forced_revision(node).await;
        }
        node.raise_revision(self.range_end).await;
    }
}

/// Starts the task that opens the client port. Before that, it passes the `safeguards`, sets root's password, and tries to
/// publish this member's name and URLs.
pub(super) fn serve_when_ready(
    config: &Config,
    node: &Arc<Node>,
    attributes: MemberAttributes,
    safeguards: Safeguards,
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
        safeguards.pass(&node).await;
        if node.is_stopping() {
            return;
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
