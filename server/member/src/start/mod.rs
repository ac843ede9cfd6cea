//! The start of a member: it opens its ports and its data directory, takes part in Raft, and serves.

mod auto_join;
mod certificates;
mod discovery;
mod discovery_ports;
mod error;
mod files;
mod generations;
mod joining;
mod lookups;
mod members;
mod notices;
mod opening;
mod options;
mod own_urls;
mod readiness;
mod recovery;
mod rehearsal;
mod restore;
mod root_password;
mod serving;
mod takeover;

use std::{io, mem, sync::Arc};

use quorate_admission::{Admission, PendingPeers};
use quorate_auth::Auth;
use quorate_config::Config;
use quorate_core::command::MemberAttributes;
use quorate_net::{PortSignals, url::ListenAddr};
use quorate_node::Node;
use quorate_replication::raft::stored;
use quorate_runtime::{BoxFuture, Signal, Switch, disk::Disk, task};
use quorate_storage::Storage;
use tokio::sync::Notify;

pub use error::StartError;
pub use generations::{RESTORE_SPACE_FACTOR, Source, Volume};
#[cfg(test)]
pub(crate) use options::versions;
pub use options::{Hooks, Tuning};
pub use rehearsal::{TriedPort, load_credentials, try_ports};
pub use restore::{RestoreError, RestoredMember};
pub use root_password::{RootPassword, RootPasswordError};
pub use takeover::{LISTENER_TIMEOUT, Preview, TakeoverError, preview};

use crate::{
    metrics::Metrics, port::Port, request_times::RequestTimes, running::RunningMember, stage::Stage,
};
use certificates::Certificates;
use discovery_ports::DiscoveryPorts;
use members::attributes;
use opening::Opened;
use options::node_options;
use readiness::{Safeguards, serve_when_ready, watch_for_failure};
use recovery::Recovered;
use serving::{
    Gates, client_calls, client_services, evict_old_entries, monitoring_services, start_workers,
};

/// How many election timeouts a starting member waits for the answers of its peers. No member
/// starts an election that early.
const RETURN_CHECK_ELECTIONS: f64 = 0.5;

/// Starts the member that `config` describes, with the data in `disk`. When this returns, both
/// ports are open, but clients are served only after [`RunningMember::ready`]. If the disk is empty or has
/// the data of etcd, this waits until the member has joined its cluster.
///
/// # Errors
/// See [`StartError`].
pub fn start(
    config: &Config,
    disk: Arc<dyn Disk>,
    tuning: Tuning,
    hooks: Hooks,
) -> BoxFuture<'_, Result<RunningMember, StartError>> {
    // Open the ports first. If this fails, the data must remain unchanged.
    Box::pin(async move {
        Starting::bind(config, tuning, hooks)
            .await?
            .finish(disk)
            .await
    })
}

/// A member whose ports are bound.
pub struct Starting<'a> {
    config: &'a Config,
    tuning: Tuning,
    hooks: Hooks,
    certificates: Certificates,
    check_certificates: Arc<Notify>,
    root_password: Option<RootPassword>,
    gates: Gates,
    discovery: DiscoveryPorts,
    client_addrs: Vec<ListenAddr>,
}

/// A member that takes part in Raft, but serves no clients yet.
struct Participant {
    admission: Arc<Admission>,
    node: Arc<Node>,
    storage: Storage,
    attributes: MemberAttributes,
    peer_port: Port,
    is_forced: bool,
}

impl<'a> Starting<'a> {
    /// The first half of [`start`]. It does not touch the data.
    ///
    /// # Errors
    /// A port or a certificate cannot be used.
    pub fn bind(
        config: &'a Config,
        mut tuning: Tuning,
        hooks: Hooks,
    ) -> BoxFuture<'a, Result<Self, StartError>> {
        tuning.values = tuning.values.within(config.memory_limit_bytes);
        // Boxed, so that this code is compiled in this crate and not again in each program.
        Box::pin(async move {
            let certificates = Certificates::load(config)?;
            certificates.prepare_handshakes();
            let root_password = RootPassword::read(config.root_password_file.as_deref())?;
            let mut listeners = certificates.bind(config).await?;
            let consul = mem::take(&mut listeners.consul);
            let away = Switch::default();
            let discovery = DiscoveryPorts::open(config, &tuning, consul, &away).await?;
            let client_addrs = listeners.client_addrs();
            let workers = start_workers(config, &tuning).map_err(StartError::System)?;
            let mut gates = Gates::new(config, &tuning, listeners, &workers);
            gates.clients.phases.away = away;
            Ok(Self {
                config,
                tuning,
                hooks,
                check_certificates: certificates.start_following(),
                certificates,
                root_password,
                gates,
                discovery,
                client_addrs,
            })
        })
    }

    /// The second half of [`start`].
    ///
    /// # Errors
    /// See [`StartError`].
    pub fn finish(
        mut self,
        disk: Arc<dyn Disk>,
    ) -> BoxFuture<'a, Result<RunningMember, StartError>> {
        Box::pin(async move {
            let auth = Auth::new(&self.config.auth)?;
            let opened = self.open(disk).await?;
            let participant = self.take_part(opened, auth).await?;
            self.serve(participant)
        })
    }

    async fn open(&mut self, disk: Arc<dyn Disk>) -> Result<Opened, StartError> {
        let outgoing = self.certificates.outgoing(self.config);
        opening::open(
            self.config,
            disk,
            &self.tuning,
            &self.hooks,
            &mut self.gates,
            outgoing,
            self.root_password.as_ref(),
        )
        .await
    }

    async fn take_part(&mut self, opened: Opened, auth: Auth) -> Result<Participant, StartError> {
        let Opened {
            admission,
            storage,
            identity,
            ..
        } = opened;
        let config = self.config;
        let on_fatal = &self.hooks.on_fatal;
        let unheard = check_return(config, &admission, &storage).await?;
        let recovered = Recovered {
            options: node_options(config, &self.tuning, &identity.owner),
            state: opened.state,
            cluster: opened.cluster,
            directory_id: identity.directory_id,
            peers: opened.peers,
            auth,
            certificates: self.certificates.ports(),
        };
        let started = recovery::start_node(config, recovered, &self.tuning, &storage, &self.hooks);
        let node = match started.await.map_err(io::Error::downcast) {
            Ok(node) => node,
            Err(Ok(divergence)) => {
                return Err(admission.record_divergence(divergence).await.into());
            }
            Err(Err(error)) => return Err(StartError::Restore(error)),
        };
        admission.record_forced(config.force_new_cluster).await?;
        admission
            .take_part(node.clone(), unheard, on_fatal.clone())
            .await;
        let services = opened.peer_services.at(Stage::TakingPart(node.clone()));
        let peer_port = self.gates.peers.serve(services);
        if let Some(election) = opened.election {
            task::spawn(election.hold(node.clone()));
        }
        admission.keep_repairable(&node, &storage.log);
        task::spawn(files::retire_when_replaced(
            opened.layout,
            config.wal_dir.clone(),
            node.clone(),
        ));
        Ok(Participant {
            admission,
            node,
            storage,
            attributes: attributes(config, &identity),
            peer_port,
            is_forced: opened.is_forced,
        })
    }

    fn serve(self, participant: Participant) -> Result<RunningMember, StartError> {
        let Self {
            config,
            tuning,
            mut gates,
            ..
        } = self;
        let Participant {
            admission,
            node,
            storage,
            ..
        } = participant;
        let end_streams = Signal::new();
        let times = Arc::new(RequestTimes::new(node.metrics().clone()));
        let calls = client_calls(config, &node, times.clone(), &end_streams);
        // All ports with data open together, when root has its password.
        let phases = PortSignals {
            stop: end_streams.clone(),
            ..gates.clients.phases.clone()
        };
        let discovery = self.discovery.serve(config, &tuning, &node, &phases)?;
        let tls = self.certificates.ports();
        let metrics = Metrics::new(config, node.clone(), calls, times, &storage, tls, discovery);
        let clients = gates
            .clients
            .serve(client_services(config, &metrics, &phases));
        let monitoring = gates.monitoring.serve(monitoring_services(metrics.clone()));
        task::spawn(watch_for_failure(node.clone(), self.hooks.on_fatal.clone()));
        if tuning.release_memory.is_some() {
            task::spawn(evict_old_entries(storage.log.clone()));
        }
        serve_when_ready(
            config,
            &node,
            participant.attributes,
            Safeguards::new(config, &tuning, admission.clone(), participant.is_forced),
            self.root_password,
            &clients,
            self.hooks.on_fatal,
        );
        Ok(RunningMember {
            admission,
            node,
            log: storage.log,
            peers: participant.peer_port,
            clients,
            monitoring,
            end_streams,
            client_addrs: self.client_addrs,
            metrics,
            check_certificates: self.check_certificates,
        })
    }
}

/// Checks with the other members that this one may participate with its data. Returns the members
/// that have not answered yet.
async fn check_return(
    config: &Config,
    admission: &Admission,
    storage: &Storage,
) -> Result<PendingPeers, StartError> {
    let progress = stored::progress(storage).map_err(StartError::Restore)?;
    let patience = config.election_timeout.mul_f64(RETURN_CHECK_ELECTIONS);
    Ok(admission.check_return(patience, progress).await?)
}

/// Returns a random number, for example as the first request id, which must not be near those of
/// other members or earlier runs.
fn random_id() -> io::Result<u64> {
    getrandom::u64().map_err(io::Error::other)
}
