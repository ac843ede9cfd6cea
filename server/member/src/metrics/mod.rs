//! The page `/metrics` for Prometheus, with the names of etcd (docs/etcd/metrics.md).
//!
//! Counters and histograms are updated by the parts of the server that own them. Everything else is
//! read when the page is requested, in constant time: the page must not delay clients.

mod backups;
mod calls;
mod discovery;
mod disk;
mod maintenance;
mod peers;
mod process;
mod raft;
mod sharing;
mod state;
mod unused;

use std::sync::Arc;

use quorate_config::{Config, cli::FeatureGates};
use quorate_discovery::Servers;
use quorate_net::GrpcServices;
use quorate_node::Node;
use quorate_runtime::metrics::{Counter, Kind, Page, label};
use quorate_storage::{Checkpoints, Log, Storage};
use quorate_tls::Tls;

use crate::request_times::RequestTimes;

/// Everything that is measured.
pub struct Metrics {
    pub(crate) node: Arc<Node>,
    pub(crate) calls: Arc<GrpcServices>,
    times: Arc<RequestTimes>,
    feature_gates: FeatureGates,
    has_names: bool,
    log: Log,
    checkpoints: Checkpoints,
    /// The TLS configuration of each port that has one.
    certificates: Vec<(&'static str, Arc<Tls>)>,
    discovery: Servers,
    /// Number of pages so far.
    pages: Counter,
}

impl Metrics {
    pub(crate) fn new(
        config: &Config,
        node: Arc<Node>,
        calls: GrpcServices,
        times: Arc<RequestTimes>,
        storage: &Storage,
        certificates: Vec<(&'static str, Arc<Tls>)>,
        discovery: Servers,
    ) -> Arc<Self> {
        Arc::new(Self {
            node,
            calls: Arc::new(calls),
            times,
            feature_gates: config.feature_gates.clone(),
            has_names: config.has_names_in_metrics,
            log: storage.log.clone(),
            checkpoints: storage.checkpoints.clone(),
            certificates,
            discovery,
            pages: Counter::new(),
        })
    }

    /// Returns the page.
    pub fn render(&self) -> String {
        let mut page = Page::default();
        calls::add(&mut page, self.calls.metrics());
        self.times.add_to(&mut page);
        raft::add(&mut page, &self.node);
        raft::add_feature_gates(&mut page, &self.feature_gates);
        state::add(&mut page, &self.node);
        sharing::add(&mut page, &self.node, self.has_names);
        peers::add(&mut page, &self.node);
        maintenance::add(&mut page, &self.node);
        backups::add(&mut page, &self.node);
        disk::add(&mut page, &self.node, &self.log, &self.checkpoints);
        process::add(&mut page, &self.certificates);
        discovery::add(&mut page, &self.discovery);
        if let Some(log) = &self.node.replica().audit_log {
            let help = "Number of lines that the audit log has lost.";
            page.counter("quorate_audit_dropped_total", help, log.dropped());
        }
        self.count_page(&mut page);
        unused::add(&mut page);
        page.render()
    }

    /// The metrics that Prometheus' library has about the page itself.
    fn count_page(&self, page: &mut Page) {
        let help = "Number of requests for this page, by HTTP status.";
        let mut requests = page.family(
            "promhttp_metric_handler_requests_total",
            Kind::Counter,
            help,
        );
        for (code, count) in [(200, self.pages.get()), (500, 0), (503, 0)] {
            requests.sample(&label("code", code), count);
        }
        self.pages.increment();
    }
}
