//! Serves the ports for clients and for other members.

use std::{io, sync::Arc, time::Duration};

use quorate_admission::Admission;
use quorate_config::Config;
use quorate_core::Version;
use quorate_founding::takeover::EtcdLog;
use quorate_ids::ClusterId;
use quorate_net::{ConnectionLimit, GrpcServices, Meter, PortSignals, ServeOptions, Services};
use quorate_node::{
    Node,
    slow_requests::{SlowRequestLimits, SlowRequests},
};
use quorate_runtime::{
    Signal, clock,
    task::{self, Workers},
};
use quorate_storage::Log;

use super::{certificates::Bound, notices::OwnNotice, options::Tuning, takeover::TakeoverStatus};
use crate::{
    http::{self, Activity},
    metrics::Metrics,
    peer_service,
    port::{CALLS_TIMEOUT, Gate},
    request_times::RequestTimes,
    stage::Stage,
    traces::Traces,
};

/// After [`CALLS_TIMEOUT`], calls are refused. This is how long clients have to receive the refusals.
const REFUSALS_TIMEOUT: Duration = Duration::from_secs(1);

/// See [`Tuning::release_memory`].
const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

/// How long the log keeps an entry in memory if there is room. Healthy members have read it by then.
const ENTRY_AGE_MIN: Duration = Duration::from_secs(5);

/// Keeps the cache of the log from staying full after a burst of writes.
pub(super) async fn evict_old_entries(log: Log) {
    loop {
        clock::sleep(ENTRY_AGE_MIN).await;
        log.evict_old();
    }
}

/// Starts the threads that serve clients.
pub(super) fn start_workers(config: &Config, tuning: &Tuning) -> io::Result<Workers> {
    let workers = Workers::start(config.workers)?;
    if let Some(release) = tuning.release_memory {
        let repeat = || async move {
            loop {
                clock::sleep(RELEASE_INTERVAL).await;
                release();
            }
        };
        task::spawn(repeat());
        workers.spawn_on_each(repeat);
    }
    Ok(workers)
}

/// The ports of a starting member.
pub(super) struct Gates {
    pub(super) clients: Gate,
    pub(super) peers: Gate,
    pub(super) monitoring: Gate,
    /// Counts what arrives at the peer port.
    pub(super) inflow: Meter,
    pub(super) notices: OwnNotice,
}

impl Gates {
    pub(super) fn new(config: &Config, tuning: &Tuning, bound: Bound, workers: &Workers) -> Self {
        // Members keep streams open permanently and can handle broken connections, so these ports do
        // not wait for open requests when they are stopped.
        let impatient = ServeOptions {
            grace: Duration::ZERO,
            ..ServeOptions::default()
        };
        let inflow = Meter::default();
        // Other members are served on the caller's thread, which also runs Raft. Their messages therefore
        // stay on one thread and do not wait behind client requests. TLS handshakes run on `workers`, so
        // that unauthenticated callers cannot delay Raft with them.
        let for_peers = ServeOptions {
            handshakes: Some(workers.clone()),
            meter: Some(inflow.clone()),
            ..impatient.clone()
        };
        let for_monitoring = ServeOptions {
            connections: ConnectionLimit::for_probes(MONITORING_CONNECTIONS_MAX),
            ..impatient
        };
        let for_clients = client_serve_options(config, tuning);
        Self {
            clients: Gate::new(bound.clients, workers.clone(), for_clients).closed_until_ready(),
            peers: Gate::new(bound.peers, Workers::current(), for_peers),
            monitoring: Gate::new(bound.metrics, workers.clone(), for_monitoring),
            inflow,
            notices: OwnNotice::default(),
        }
    }

    /// Serves the pages of a member that has no state yet, and its `status` for other members.
    pub(super) fn serve_starting(&mut self, status: TakeoverStatus, activity: &Arc<Activity>) {
        self.serve_pages(activity);
        self.serve_status(status, activity);
    }

    /// Serves only those pages.
    pub(super) fn serve_pages(&mut self, activity: &Arc<Activity>) {
        let pages = || http::starting_pages(activity.clone());
        for gate in [&mut self.clients, &mut self.monitoring] {
            gate.serve_meanwhile(Services::new(Arc::default(), pages()));
        }
    }

    /// Replaces that status.
    pub(super) fn serve_status(&mut self, status: TakeoverStatus, activity: &Arc<Activity>) {
        let pages = http::starting_peer_pages(activity.clone());
        let services = Services::new(
            Arc::new(status.services().with(self.notices.service())),
            pages,
        );
        self.peers.serve_meanwhile(services);
    }
}

fn client_serve_options(config: &Config, tuning: &Tuning) -> ServeOptions {
    ServeOptions {
        keep_alive_interval: config.keep_alive.interval,
        keep_alive_timeout: config.keep_alive.timeout,
        keep_alive_min_time: Some(config.keep_alive.min_time),
        concurrent_streams_max: config.concurrent_streams_max,
        stream_window_bytes: quorate_net::CLIENT_STREAM_WINDOW_BYTES,
        connections: tuning.client_connections.clone(),
        grace: CALLS_TIMEOUT + REFUSALS_TIMEOUT,
        ..ServeOptions::default()
    }
}

/// Maximum number of connections to `--listen-metrics-urls`. They use the files that clients cannot.
const MONITORING_CONNECTIONS_MAX: usize = 50;

/// The gRPC services for clients.
pub(super) fn client_calls(
    config: &Config,
    node: &Arc<Node>,
    times: Arc<RequestTimes>,
    end_streams: &Signal,
) -> GrpcServices {
    let calls = quorate_api::services(
        node.clone(),
        end_streams.clone(),
        config.metrics_level,
        (!config.has_fixed_members).then_some(config.member_rules),
    );
    let metrics = node.metrics().clone();
    let calls = calls.with_observer(times);
    let keep = move |request| metrics.requests.add_slow(request);
    let quorate_config::SlowRequestLimits { apply, total } = config.slow_requests;
    let slow_requests = SlowRequests::new(SlowRequestLimits { apply, total }, keep);
    let calls = calls.with_observer(Arc::new(slow_requests));
    match &config.traces {
        Some(traces) => calls.with_observer(Arc::new(Traces::start(traces))),
        None => calls,
    }
}

pub(super) fn client_services(
    config: &Config,
    metrics: &Arc<Metrics>,
    phases: &PortSignals,
) -> Services {
    Services::new(metrics.calls.clone(), http::pages(config, metrics, phases))
}

pub(super) fn monitoring_services(metrics: Arc<Metrics>) -> Services {
    Services::new(Arc::default(), http::monitoring_pages(metrics))
}

/// Creates the services of the peer port for each stage of the start.
pub(super) struct PeerServices {
    pub(super) cluster_id: ClusterId,
    /// The log of etcd that this member reports.
    pub(super) etcd_log: Option<EtcdLog>,
    /// The newest cluster version that this member supports.
    pub(super) version: Version,
    /// See [`Config::trusts_applicants`].
    pub(super) trusts_applicants: bool,
    pub(super) admission: Arc<Admission>,
    pub(super) notices: OwnNotice,
}

impl PeerServices {
    pub(super) fn at(&self, stage: Stage) -> Services {
        let status = TakeoverStatus::Identified {
            log: self.etcd_log.clone(),
            admission: self.admission.clone(),
            stage: stage.clone(),
        };
        let (cluster_id, admission) = (self.cluster_id, self.admission.clone());
        let service = peer_service::service(
            cluster_id,
            self.version,
            self.trusts_applicants,
            admission,
            stage.clone(),
        );
        Services::new(
            Arc::new(status.services().with(service).with(self.notices.service())),
            http::peer_pages(stage),
        )
    }
}

/// Warns if authentication suggests a protection that the open peer port does not have.
pub(super) fn warn_of_open_peer_port(node: &Node) {
    if node.with_state(|state| state.auth_enabled()) {
        tracing::warn!(
            code = "peer-port-open",
            "authentication is enabled, but other hosts can reach the peer port without a client \
             certificate, and can use it to pose as a member and read all data; use https peer URLs with \
             --peer-trusted-ca-file and --peer-client-cert-auth, or a firewall"
        );
    }
}
