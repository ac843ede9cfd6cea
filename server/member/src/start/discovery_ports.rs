//! The ports of `--listen-dns` and `--listen-consul`.

use std::{num::NonZeroUsize, sync::Arc, time::Duration};

use quorate_config::Config;
use quorate_discovery::{
    Servers,
    consul::{self, ConsulServer},
    dns::NameServer,
};
use quorate_net::{PortSignals, ServeOptions, Services, dns};
use quorate_node::Node;
use quorate_runtime::{
    Switch,
    task::{self, Workers},
};

use super::{StartError, options::Tuning};
use crate::port::{Gate, Listeners};

/// Maximum number of requests on one HTTP/2 connection to Consul's API. Clients open another one for more.
const CONSUL_STREAMS_MAX: u32 = 100;

/// How long readers have to receive their last responses. Blocking queries end at once.
const CONSUL_GRACE: Duration = Duration::from_millis(200);

/// The ports until the member has a state.
pub(super) struct DiscoveryPorts {
    dns: Vec<dns::Port>,
    consul: Option<(Gate, Workers)>,
}

impl DiscoveryPorts {
    /// `consul` are the listeners of `--listen-consul`. `away` is the switch of the client port.
    pub(super) async fn open(
        config: &Config,
        tuning: &Tuning,
        consul: Listeners,
        away: &Switch,
    ) -> Result<Self, StartError> {
        let mut dns = Vec::new();
        for &addr in config.dns.iter().flat_map(|it| &it.listen) {
            let port = dns::Port::bind(addr).await;
            dns.push(port.map_err(|it| StartError::listen("--listen-dns", &addr.into(), it))?);
        }
        if consul.is_empty() {
            return Ok(Self { dns, consul: None });
        }
        for (listener, _) in &consul {
            tracing::info!(addr = %listener.local_addr(), "serving Consul's API");
        }
        let thread = Workers::start(NonZeroUsize::MIN).map_err(StartError::System)?;
        let options = ServeOptions {
            concurrent_streams_max: Some(CONSUL_STREAMS_MAX),
            connections: tuning.client_connections.clone(),
            grace: CONSUL_GRACE,
            ..ServeOptions::default()
        };
        let mut gate = Gate::new(consul, thread.clone(), options);
        gate.phases.away = away.clone();
        gate.serve_meanwhile(Services::new(Arc::default(), consul::starting_pages()));
        let consul = Some((gate, thread));
        Ok(Self { dns, consul })
    }

    /// Serves the ports until the stop. They answer without data until the member is ready.
    pub(super) fn serve(
        self,
        config: &Config,
        tuning: &Tuning,
        node: &Arc<Node>,
        phases: &PortSignals,
    ) -> Result<Servers, StartError> {
        let start = |it| NameServer::start(it, node, self.dns, &tuning.client_connections, phases);
        let dns = config.dns.as_ref().map(start).transpose();
        let dns = dns.map_err(StartError::System)?;
        let start = |((mut gate, thread), consul): ((Gate, Workers), _)| {
            let server = ConsulServer::start(config, consul, node, &thread, phases);
            let mut port = gate.serve(Services::new(Arc::default(), server.pages()));
            let stop = phases.stop.clone();
            task::spawn(async move {
                stop.raised().await;
                port.phases.stop.raise();
                port.closed().await;
            });
            server
        };
        let consul = self.consul.zip(config.consul.as_ref()).map(start);
        Ok(Servers { dns, consul })
    }
}
