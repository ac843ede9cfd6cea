//! Faults of the nodes that run programs.

use std::{sync::Arc, time::Duration};

use madsim::time::{Instant, sleep, timeout};
use quorate_net::reset_connections;
use quorate_runtime::clock::set_node_clock;

use super::{
    Links, Setup,
    network::{Network, both_ways},
};
use crate::{
    cluster::{Cluster, member_ip},
    history::NodeEvent,
    plan::NodeFault,
    programs::{Host, Hosts},
    recorder::Recorder,
};

#[derive(Clone)]
pub(super) struct Nodes {
    cluster: Arc<Cluster>,
    links: Links,
    hosts: Arc<Hosts>,
    recorder: Recorder,
    network: Network,
}

impl Nodes {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            links: setup.links.clone(),
            hosts: setup.hosts.clone(),
            recorder: setup.recorder.clone(),
            network: Network::new(setup),
        }
    }

    pub(super) async fn disturb_node(&self, name: &str, fault: NodeFault, time: Duration) {
        let host = self.hosts.named(name);
        match fault {
            NodeFault::Crash => host.crash(time).await,
            NodeFault::Pause => host.pause(time).await,
            NodeFault::Isolate => self.isolate_node(host, time).await,
            NodeFault::LoseResponses => self.lose_responses(host, time).await,
            NodeFault::LoseAcknowledgement => {
                let began = Instant::now();
                if timeout(time, self.recorder.next_write()).await.is_ok() {
                    self.lose_responses(host, time.saturating_sub(began.elapsed()))
                        .await;
                }
            }
            NodeFault::ClockRate(ppm) => skew(host, ppm, 0, time).await,
            NodeFault::ClockJump(wall_ms) => skew(host, 0, wall_ms, time).await,
        }
    }

    async fn isolate_node(&self, host: &Host, time: Duration) {
        let links = both_ways(&[host.id], &self.network.others(&[]));
        host.record(NodeEvent::IsCutOff);
        self.links.cut(&links);
        sleep(time).await;
        self.links.mend(&links);
        host.record(NodeEvent::IsConnected);
    }

    async fn lose_responses(&self, host: &Host, time: Duration) {
        let members = (1..=self.cluster.len()).map(member_ip);
        host.record(NodeEvent::LosesResponses);
        members
            .clone()
            .for_each(|member| self.links.hold((member, host.ip)));
        sleep(time).await;
        for member in members {
            reset_connections(member, host.ip);
            self.links.release((member, host.ip));
        }
        host.record(NodeEvent::GetsResponses);
    }
}

/// Replaces any other fault of the node's clocks.
async fn skew(host: &Host, rate_ppm: i64, wall_ms: i64, time: Duration) {
    let set = |rate_ppm, wall_ms| {
        host.record(NodeEvent::Clock { rate_ppm, wall_ms });
        set_node_clock(host.id, rate_ppm, wall_ms);
    };
    set(rate_ppm, wall_ms);
    sleep(time).await;
    set(0, 0);
}
