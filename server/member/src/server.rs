//! Starts, serves and stops a member.

use std::{future::Future, io, mem, pin::Pin, sync::Arc, time::Duration};

use quorate_admission::{Admission, PendingPeers};
use quorate_auth::Auth;
use quorate_config::Config;
use quorate_core::command::MemberAttributes;
use quorate_net::url::ListenAddr;
use quorate_node::Node;
use quorate_replication::raft::Consensus;
use quorate_runtime::{Signal, clock, disk::Disk, task};
use quorate_storage::{Log, Storage};
use tokio::sync::Notify;

mod auto_join;
mod backups;
mod certificates;
mod discovery;
mod discovery_ports;
mod error;
mod files;
mod inspection;
mod joining;
mod members;
mod opening;
mod options;
mod recovery;
mod restore;
mod root_password;
mod salvage;
mod serving;
mod takeover;

pub use crate::metrics::Metrics;
pub use error::StartError;
pub use inspection::{Survivor, is_same_lineage, stored_state};
pub use options::{Hooks, Tuning};
pub use quorate_admission::{AdmissionError, runs_etcd_with_data};
pub use restore::{RestoreError, RestoredMember};
pub use root_password::RootPasswordError;
pub use salvage::{AnyValues, Losses, SalvageError, Salvaged, salvage};
pub use takeover::{Preview, TakeoverError, load_credentials, preview};

use crate::{request_times::RequestTimes, stage::Stage};
use certificates::Certificates;
use discovery_ports::DiscoveryPorts;
use members::attributes;
use options::node_options;
use recovery::Recovered;
use root_password::RootPassword;
use serving::{
    CALLS_TIMEOUT, Gates, Port, client_calls, client_services, monitoring_services, start_workers,
    warn_of_open_peer_port,
};

/// How long a stopping leader waits until another member has taken over.
const HAND_OVER_TIMEOUT: Duration = Duration::from_secs(1);

/// How many election timeouts a starting member waits for the answers of its peers. No member
/// starts an election that early.
const RETURN_CHECK_ELECTIONS: f64 = 0.5;

/// Time between the announcement that a connection will be closed and the end of its streams. A
/// client that reopens its streams immediately then connects to another member.
const GOING_AWAY_TIME: Duration = Duration::from_millis(100);

/// How long shutdown waits for files that make the next start more robust.
const PREPARE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long shutdown waits for Raft to stop. It takes longer only if the disk is blocked.
const RAFT_STOP_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a member that has a leader delays its clients until its attributes are published.
const PUBLISH_TIMEOUT: Duration = Duration::from_secs(1);

/// How long shutdown waits for the log to flush. It takes longer only if the disk is full or
/// blocked. The remaining entries have not been acknowledged.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(10);

/// How often a running member checks whether Raft has failed.
const FAILURE_TICK: Duration = Duration::from_millis(200);

/// A running member. Stop it with [`Server::stop`]; dropping it leaves its tasks running.
pub struct Server {
    admission: Arc<Admission>,
    node: Arc<Node>,
    log: Log,
    peers: Port,
    clients: Port,
    monitoring: Port,
    /// Ends the clients' streams that would otherwise never end, such as watches.
    end_streams: Signal,
    client_addrs: Vec<ListenAddr>,
    metrics: Arc<Metrics>,
    check_certificates: Arc<Notify>,
}

/// Starts the member that `config` describes, with the data in `disk`. When this returns, both
/// ports are open, but clients are served only after [`Server::ready`]. If the disk is empty or has
/// the data of etcd, this waits until the member has joined its cluster.
///
/// # Errors
/// See [`StartError`].
pub fn start(
    config: &Config,
    disk: Arc<dyn Disk>,
    tuning: Tuning,
    hooks: Hooks,
) -> Pin<Box<dyn Future<Output = Result<Server, StartError>> + Send + '_>> {
    // Boxed, so that this code is compiled in this crate and not again in each program.
    Box::pin(start_member(config, disk, tuning, hooks))
}

async fn start_member(
    config: &Config,
    disk: Arc<dyn Disk>,
    mut tuning: Tuning,
    hooks: Hooks,
) -> Result<Server, StartError> {
    tuning.values = tuning.values.within(config.memory_limit_bytes);
    // Open the ports first. If this fails, the data must remain unchanged.
    let certificates = Certificates::load(config)?;
    let root = RootPassword::read(config.root_password_file.as_deref())?;
    let mut listeners = certificates.bind(config).await?;
    let discovery = DiscoveryPorts::open(config, &tuning, mem::take(&mut listeners.consul)).await?;
    let client_addrs = listeners.client_addrs();
    let workers = start_workers(&tuning).map_err(StartError::System)?;
    let mut gates = Gates::new(config, &tuning, listeners, &workers);
    let auth = Auth::new(&config.auth)?;
    let check_certificates = certificates.start_following();

    let outgoing = certificates.outgoing(config);
    let opened = opening::open(config, disk, &tuning, &hooks, &mut gates, outgoing).await?;
    let (admission, storage) = (opened.admission, opened.storage);
    let attributes = attributes(config, &opened.identity);
    let unheard = check_return(config, &admission, &storage).await?;
    let recovered = Recovered {
        options: node_options(config, &tuning, &opened.identity.owner),
        state: opened.state,
        cluster: opened.cluster,
        directory_id: opened.identity.directory_id,
        peers: opened.peers,
        auth,
        certificates: certificates.ports(),
    };
    let node = recovery::start_node(config, recovered, &tuning, &storage, &hooks).await;
    let (node, on_fatal) = (node.map_err(StartError::Restore)?, hooks.on_fatal);
    admission.record_forced(config.force_new_cluster).await?;
    let taking_part = admission.take_part(node.clone(), unheard, on_fatal.clone());
    taking_part.await;
    let services = opened.peer_services.at(Stage::TakingPart(node.clone()));
    let peer_port = gates.peers.serve(services);
    if let Some(election) = opened.election {
        task::spawn(election.hold(node.clone()));
    }
    admission.keep_repairable(&node, &storage.log);
    let (layout, wal_dir) = (opened.layout, config.wal_dir.clone());
    let tidying = files::keep_in_order(layout, wal_dir, node.clone(), on_fatal.clone());
    task::spawn(tidying);

    let end_streams = Signal::new();
    let times = Arc::new(RequestTimes::new(node.metrics().clone()));
    let calls = client_calls(config, &node, times.clone(), &end_streams);
    let discovery = discovery.serve(config, &tuning, &node, &end_streams)?;
    let tls = certificates.ports();
    let metrics = Metrics::new(config, node.clone(), calls, times, &storage, tls, discovery);
    let clients = gates.clients.serve(client_services(config, &metrics));
    let monitoring = gates.monitoring.serve(monitoring_services(metrics.clone()));
    task::spawn(watch_for_failure(node.clone(), on_fatal.clone()));
    serve_when_ready(config, &node, attributes, root, &clients, on_fatal);
    Ok(Server {
        admission,
        node,
        log: storage.log,
        peers: peer_port,
        clients,
        monitoring,
        end_streams,
        client_addrs,
        metrics,
        check_certificates,
    })
}

/// Checks with the other members that this one may participate with its data. Returns the members
/// that have not answered yet.
async fn check_return(
    config: &Config,
    admission: &Admission,
    storage: &Storage,
) -> Result<PendingPeers, StartError> {
    let progress = Consensus::stored_progress(storage).map_err(StartError::Restore)?;
    let patience = config.election_timeout.mul_f64(RETURN_CHECK_ELECTIONS);
    Ok(admission.check_return(patience, progress).await?)
}

/// Starts the task that opens the client port. Before that, it sets root's password, and tries to publish
/// this member's name and URLs.
fn serve_when_ready(
    config: &Config,
    node: &Arc<Node>,
    attributes: MemberAttributes,
    root_password: Option<RootPassword>,
    clients: &Port,
    on_fatal: Arc<dyn Fn(String) + Send + Sync>,
) {
    let (node, ready) = (node.clone(), clients.phases.ready.clone());
    let is_compared = config.corruption_check.is_initial;
    let is_exposed = config.peers.is_open_to_other_hosts();
    task::spawn(async move {
        node.ready().await;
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
async fn watch_for_failure(node: Arc<Node>, on_fatal: Arc<dyn Fn(String) + Send + Sync>) {
    while !node.is_stopping() {
        clock::sleep(FAILURE_TICK).await;
        if let Some(reason) = node.consensus().failure()
            && !node.is_stopping()
        {
            on_fatal(format!("consensus has stopped: {reason}"));
            return;
        }
    }
}

impl Server {
    /// Returns the node, for callers in the same process.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// The member's metrics.
    pub fn metrics(&self) -> Arc<Metrics> {
        self.metrics.clone()
    }

    /// Addresses for clients. If port 0 was configured, they contain the port that was assigned.
    pub fn client_addrs(&self) -> &[ListenAddr] {
        &self.client_addrs
    }

    /// Checks immediately whether certificate files have changed, instead of within a second.
    pub fn check_certificates(&self) {
        self.check_certificates.notify_one();
    }

    /// Waits until this member is removed from the cluster. Then it must be stopped. Returns the
    /// reason.
    pub async fn removed(&self) -> String {
        self.admission.removed().await.to_string()
    }

    /// Waits until client calls are served. Pages such as `/health` are available earlier.
    pub async fn ready(&self) {
        self.clients.phases.ready.raised().await;
    }

    /// Stops the member within about 20 s. Transfers leadership, redirects clients to other
    /// members, and finishes their pending calls. Then closes the peer port, stops Raft, and syncs
    /// the log.
    pub fn stop(self) -> Pin<Box<dyn Future<Output = ()> + Send>> {
        Box::pin(self.stop_member())
    }

    async fn stop_member(mut self) {
        self.node.consensus().withdraw_candidacy();
        self.hand_over_leadership().await;
        self.finish_calls().await;
        if self.node.consensus().disk_trouble().is_none() {
            let _ = clock::timeout(PREPARE_TIMEOUT, self.node.prepare_next_start()).await;
        }
        // The next leader may have failed in the meantime.
        self.hand_over_leadership().await;
        // If no other member can take over, this one may lead again after its next start.
        self.node.flush_lease_renewals().await;
        self.node.stop();
        self.clients.closed().await;
        self.monitoring.phases.stop.raise();
        self.monitoring.closed().await;
        self.peers.phases.stop.raise();
        self.peers.closed().await;
        let stopped = self.node.consensus().shutdown();
        if clock::timeout(RAFT_STOP_TIMEOUT, stopped).await.is_err() {
            tracing::warn!("raft does not stop: the disk may be blocked");
        }
        self.admission.save_acknowledged(&self.node).await;
        match clock::timeout(CLOSE_TIMEOUT, self.log.close()).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::error!(%error, "cannot close the log"),
            Err(_) => tracing::warn!("the log is not closed: the disk may be full or blocked"),
        }
    }

    /// Finishes pending client calls. In the meantime, the member participates in the cluster as
    /// usual, so that their proposals are forwarded, replicated and applied.
    async fn finish_calls(&mut self) {
        self.clients.phases.stop.raise();
        clock::sleep(GOING_AWAY_TIME).await;
        self.end_streams.raise();
        self.node.end_watches();
        let _ = clock::timeout(CALLS_TIMEOUT, self.clients.closed()).await;
    }

    /// Transfers leadership to another member, if possible, so that clients need not wait for an
    /// election timeout.
    async fn hand_over_leadership(&self) {
        let here = self.node.member_id();
        if self.node.leader() != Some(here) {
            return;
        }
        if let Some(successor) = self.node.consensus().best_transferee() {
            let handed = self.node.transfer_leader(successor);
            let _ = clock::timeout(HAND_OVER_TIMEOUT, handed).await;
        }
    }
}

/// Returns a random number, for example as the first request id, which must not be near those of
/// other members or earlier runs.
fn random_id() -> io::Result<u64> {
    getrandom::u64().map_err(io::Error::other)
}
