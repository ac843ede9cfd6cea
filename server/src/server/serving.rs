//! Serves the ports for clients and for other members.

use std::{io, sync::Arc, time::Duration};

use quorate_net::{
    ConnectionLimit, GrpcServices, Listener, PortSignals, Security, ServeOptions, Services,
};
use quorate_runtime::{
    Signal, clock,
    task::{self, JoinHandle, Workers},
};

use super::options::Tuning;
use crate::{
    admission::Admission, api, config::Config, http, metrics::Metrics, node::Node, peer_service,
    slow_requests::SlowRequests, traces::Traces,
};

/// How long client calls may continue after their port is closed.
pub(super) const CALLS_TIMEOUT: Duration = Duration::from_secs(5);

/// After that, calls are refused. This is how long clients have to receive the refusals.
const REFUSALS_TIMEOUT: Duration = Duration::from_secs(1);

/// See [`Tuning::release_memory`].
const RELEASE_INTERVAL: Duration = Duration::from_secs(2);

/// Starts the threads that serve clients.
pub(super) fn start_workers(tuning: &Tuning) -> io::Result<Workers> {
    let workers = Workers::start_per_core()?;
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

/// The running listeners for clients, or those for other members.
pub(super) struct Port {
    pub(super) phases: PortSignals,
    serving: Vec<JoinHandle<()>>,
}

impl Port {
    pub(super) fn serve(
        listeners: Vec<(Listener, Security)>,
        services: Services,
        workers: &Workers,
        options: ServeOptions,
    ) -> Self {
        let (services, phases) = (Arc::new(services), PortSignals::default());
        let serve = |(listener, security)| {
            let (services, workers) = (services.clone(), workers.clone());
            let options = ServeOptions {
                security,
                ..options.clone()
            };
            let serving = quorate_net::serve(listener, services, workers, phases.clone(), options);
            task::spawn(serving)
        };
        Self {
            serving: listeners.into_iter().map(serve).collect(),
            phases,
        }
    }

    /// Waits until all connections are closed. May be canceled and called again.
    pub(super) async fn closed(&mut self) {
        while let Some(serving) = self.serving.last_mut() {
            let _ = serving.await;
            self.serving.pop();
        }
    }
}

pub(super) fn client_serve_options(config: &Config, tuning: &Tuning) -> ServeOptions {
    ServeOptions {
        keep_alive_interval: config.keep_alive.interval,
        keep_alive_timeout: config.keep_alive.timeout,
        keep_alive_min_time: Some(config.keep_alive.min_time),
        concurrent_streams_max: config.concurrent_streams_max,
        connections: tuning.client_connections.clone(),
        grace: CALLS_TIMEOUT + REFUSALS_TIMEOUT,
        ..ServeOptions::default()
    }
}

/// Maximum number of connections to `--listen-metrics-urls`. They use the files that clients cannot.
const MONITORING_CONNECTIONS_MAX: usize = 50;

/// Serves other members, or health checks: from the beginning, and without waiting for open requests
/// when the port is stopped. Members keep streams open permanently and can handle broken connections.
fn serve_at_once(
    listeners: Vec<(Listener, Security)>,
    services: Services,
    workers: &Workers,
    options: ServeOptions,
) -> Port {
    let options = ServeOptions {
        grace: Duration::ZERO,
        ..options
    };
    let port = Port::serve(listeners, services, workers, options);
    port.phases.ready.raise();
    port
}

/// The gRPC services for clients.
pub(super) fn client_calls(
    config: &Config,
    node: &Arc<Node>,
    end_streams: &Signal,
) -> GrpcServices {
    let calls = api::services(
        node.clone(),
        end_streams.clone(),
        config.metrics_level,
        config.member_rules,
    );
    let calls = calls.with_observer(Arc::new(SlowRequests::new(config.slow_requests)));
    match &config.traces {
        Some(traces) => calls.with_observer(Arc::new(Traces::start(traces))),
        None => calls,
    }
}

pub(super) fn client_services(config: &Config, metrics: &Arc<Metrics>) -> Services {
    Services::new(metrics.calls.clone(), http::pages(config, metrics))
}

pub(super) fn serve_monitoring(
    listeners: Vec<(Listener, Security)>,
    workers: &Workers,
    metrics: Arc<Metrics>,
) -> Port {
    let services = Services::new(Arc::default(), http::monitoring_pages(metrics));
    let options = ServeOptions {
        connections: ConnectionLimit::new(MONITORING_CONNECTIONS_MAX),
        ..ServeOptions::default()
    };
    serve_at_once(listeners, services, workers, options)
}

/// Serves other members on the caller's thread, which also runs Raft. Their messages therefore stay
/// on one thread and do not wait behind client requests. TLS handshakes run on `workers`, so that
/// unauthenticated callers cannot delay Raft with them.
pub(super) fn serve_peers(
    listeners: Vec<(Listener, Security)>,
    workers: &Workers,
    cluster_id: u64,
    admission: &Arc<Admission>,
) -> Port {
    let service = peer_service::service(cluster_id, admission.clone());
    let services = Arc::new(GrpcServices::default().with(service));
    let services = Services::new(services, http::peer_pages(admission.clone()));
    let options = ServeOptions {
        handshakes: Some(workers.clone()),
        ..ServeOptions::default()
    };
    serve_at_once(listeners, services, &Workers::current(), options)
}

/// Warns if authentication suggests a protection that the open peer port does not have.
pub(super) fn warn_of_open_peer_port(node: &Node) {
    if node.with_state(|state| state.auth_enabled()) {
        tracing::warn!(
            "authentication is enabled, but other hosts can reach the peer port without a client \
             certificate, and can use it to join the cluster and read all data; use https peer URLs with \
             --peer-trusted-ca-file and --peer-client-cert-auth, or a firewall"
        );
    }
}
