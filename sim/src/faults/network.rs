//! Network faults: partitions, delays and broken connections.

use std::{net::IpAddr, sync::Arc, time::Duration};

use madsim::{
    task::NodeId,
    time::{sleep, timeout},
};
use quorate_net::reset_connections;
use quorate_replication::raft::RaftState;

use super::{Links, Setup};
use crate::{
    cluster::{Cluster, member_ip},
    history::{Incident, Partition, SlowLinks},
    plan::{Target, ring_gaps},
    programs::Hosts,
    recorder::Recorder,
    run::CLIENTS_IP,
};

/// How often to check whether a member has fallen behind.
const BEHIND_POLL: Duration = Duration::from_millis(20);

#[derive(Clone)]
pub(super) struct Network {
    cluster: Arc<Cluster>,
    links: Links,
    clients_node: NodeId,
    hosts: Arc<Hosts>,
    recorder: Recorder,
}

impl Network {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            links: setup.links.clone(),
            clients_node: setup.clients_node,
            hosts: setup.hosts.clone(),
            recorder: setup.recorder.clone(),
        }
    }

    pub(super) async fn isolate(
        &self,
        target: Target,
        clients: bool,
        until_behind: bool,
        time: Duration,
    ) {
        let victim = self.cluster.resolve(target);
        let mut others = self.others(&[victim]);
        let mut partition = Partition::Member(victim);
        if clients {
            others.push(self.clients_node);
            others.extend(self.hosts.all().map(|host| host.id));
            partition = Partition::MemberAndClients(victim);
        }
        let links = both_ways(&[self.node(victim)], &others);
        if until_behind {
            let behind = timeout(time, self.falls_behind(victim));
            self.cut_links_until(&links, partition, behind).await;
        } else {
            self.cut_links(&links, partition, time).await;
        }
    }

    /// Returns when another member has purged log entries that this one needs.
    async fn falls_behind(&self, victim: u64) {
        loop {
            sleep(BEHIND_POLL).await;
            let Some(held) = self.raft_state(victim).await else {
                continue;
            };
            for member in (1..=self.cluster.len()).filter(|member| *member != victim) {
                let other = self.raft_state(member).await;
                if other.is_some_and(|other| other.purged > held.committed) {
                    return;
                }
            }
        }
    }

    async fn raft_state(&self, member: u64) -> Option<RaftState> {
        let server = self.cluster.member(member).server()?;
        server.consensus().state().await
    }

    pub(super) async fn split(&self, group: &[u64], time: Duration) {
        let nodes: Vec<NodeId> = group.iter().map(|member| self.node(*member)).collect();
        let links = both_ways(&nodes, &self.others(group));
        let partition = Partition::Group(group.to_vec());
        self.cut_links(&links, partition, time).await;
    }

    pub(super) async fn ring(&self, order: &[u64], time: Duration) {
        let gaps = ring_gaps(order).into_iter();
        let links: Vec<_> = gaps
            .flat_map(|(a, b)| both_ways(&[self.node(a)], &[self.node(b)]))
            .collect();
        let partition = Partition::Ring(order.to_vec());
        self.cut_links(&links, partition, time).await;
    }

    pub(super) async fn one_way(&self, from: Target, to: Target, time: Duration) {
        let (from, to) = (self.cluster.resolve(from), self.cluster.resolve(to));
        let links = [(self.node(from), self.node(to))];
        let partition = Partition::OneWay { from, to };
        self.cut_links(&links, partition, time).await;
    }

    async fn cut_links(&self, links: &[(NodeId, NodeId)], partition: Partition, time: Duration) {
        self.cut_links_until(links, partition, sleep(time)).await;
    }

    async fn cut_links_until<T>(
        &self,
        links: &[(NodeId, NodeId)],
        partition: Partition,
        end: impl Future<Output = T>,
    ) {
        self.recorder.fault(Incident::Cut(partition.clone()));
        self.links.cut(links);
        end.await;
        self.links.mend(links);
        self.recorder.fault(Incident::Mended(partition));
    }

    pub(super) async fn hold(&self, from: Target, to: Target, time: Duration) {
        let (from, to) = (self.cluster.resolve(from), self.cluster.resolve(to));
        let link = (member_ip(from), member_ip(to));
        self.recorder.fault(Incident::Held { from, to });
        self.links.hold(link);
        sleep(time).await;
        self.recorder.fault(Incident::Released { from, to });
        self.links.release(link);
    }

    pub(super) async fn delay(
        &self,
        fault: u64,
        (from, to): (Target, Target),
        delay_ms: u64,
        time: Duration,
    ) {
        let (from, to) = (self.cluster.resolve(from), self.cluster.resolve(to));
        let slow = SlowLinks::Between { from, to };
        let links = [(member_ip(from), member_ip(to))];
        self.delay_links(fault, &links, slow, delay_ms, time).await;
    }

    pub(super) async fn slow_link(
        &self,
        fault: u64,
        target: Target,
        delay_ms: u64,
        time: Duration,
    ) {
        let victim = self.cluster.resolve(target);
        let (ip, slow) = (member_ip(victim), SlowLinks::Around(victim));
        let links: Vec<_> = self
            .neighbours(victim, true)
            .into_iter()
            .flat_map(|other| [(ip, other), (other, ip)])
            .collect();
        self.delay_links(fault, &links, slow, delay_ms, time).await;
    }

    async fn delay_links(
        &self,
        fault: u64,
        links: &[(IpAddr, IpAddr)],
        slow: SlowLinks,
        delay_ms: u64,
        time: Duration,
    ) {
        self.recorder.fault(Incident::Delayed {
            delay_ms,
            links: slow,
        });
        let delay = Duration::from_millis(delay_ms);
        self.links.begin_delay(fault, links, delay);
        sleep(time).await;
        self.links.end_delay(fault, links);
        self.recorder.fault(Incident::DelayEnds(slow));
    }

    pub(super) async fn throttle(
        &self,
        fault: u64,
        target: Target,
        kbit_per_s: u64,
        time: Duration,
    ) {
        let member = self.cluster.resolve(target);
        let limit = |bytes_per_s: Option<u64>| {
            for other in self.neighbours(member, false) {
                self.links
                    .throttle(fault, (member_ip(member), other), bytes_per_s);
                self.links
                    .throttle(fault, (other, member_ip(member)), bytes_per_s);
            }
        };
        self.recorder
            .fault(Incident::Throttled { member, kbit_per_s });
        limit(Some(kbit_per_s.saturating_mul(1_000 / 8)));
        sleep(time).await;
        limit(None);
        self.recorder.fault(Incident::Unthrottled { member });
    }

    pub(super) fn cut(&self, target: Target, clients: bool) {
        let victim = self.cluster.resolve(target);
        self.recorder
            .fault(Incident::ConnectionsBreak { member: victim });
        if clients {
            self.recorder
                .note(format!("connections of n{victim} with clients break"));
        }
        for other in self.neighbours(victim, clients) {
            reset_connections(member_ip(victim), other);
        }
    }

    /// Returns the addresses of the other members, and with `clients` those of the clients.
    fn neighbours(&self, victim: u64, clients: bool) -> Vec<IpAddr> {
        let members = self.cluster.members().map(|(number, _)| number);
        let others = members.filter(|number| *number != victim);
        let programs = self.hosts.all().map(|host| host.ip);
        let clients = programs.chain([CLIENTS_IP.into()]).filter(|_| clients);
        others.map(member_ip).chain(clients).collect()
    }

    pub(super) fn node(&self, member: u64) -> NodeId {
        self.cluster.member(member).node()
    }

    pub(super) fn others(&self, group: &[u64]) -> Vec<NodeId> {
        let rest = self
            .cluster
            .members()
            .filter(|(number, _)| !group.contains(number));
        rest.map(|(_, member)| member.node()).collect()
    }
}

/// Returns all links between the two groups, in both directions.
pub(super) fn both_ways(one: &[NodeId], other: &[NodeId]) -> Vec<(NodeId, NodeId)> {
    let pairs = one.iter().flat_map(|a| other.iter().map(move |b| (*a, *b)));
    pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}
