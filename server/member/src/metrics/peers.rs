//! Communication with the other members.

use quorate_node::Node;
use quorate_replication::peers::PeerMetrics;
use quorate_runtime::metrics::{Counter, Kind, Operations, Page, label};

/// Returns one of the counters of a peer.
type Value = fn(&PeerMetrics) -> &Counter;

/// Name, label for the peer, help and value of each counter.
#[rustfmt::skip]
const COUNTERS: [(&str, &str, &str, Value); 7] = [
    ("etcd_network_peer_sent_bytes_total", "To",
     "Size of the Raft messages to each member, in bytes.", |peer| &peer.sent_bytes),
    ("etcd_network_peer_received_bytes_total", "From",
     "Size of the Raft messages from each member, in bytes.", |peer| &peer.received_bytes),
    ("etcd_network_peer_sent_failures_total", "To",
     "Number of Raft messages that a member did not answer.", |peer| &peer.sent_failures),
    ("etcd_network_snapshot_send_success", "To",
     "Number of snapshots that a member has installed.", |peer| &peer.snapshots_sent.successes),
    ("etcd_network_snapshot_send_failures", "To",
     "Number of interrupted snapshot transfers. They are resumed.", |peer| &peer.snapshots_sent.failures),
    ("etcd_network_snapshot_receive_success", "From",
     "Number of snapshots that were received from a member.", |peer| &peer.snapshots_received.successes),
    ("etcd_network_snapshot_receive_failures", "From",
     "Number of interrupted snapshot transfers. They are resumed.", |peer| &peer.snapshots_received.failures),
];

/// Returns the transfers of snapshots in one direction.
type Transfers = fn(&PeerMetrics) -> &Operations;

/// Names for the transfers in progress and for their times, and the label for the peer.
#[rustfmt::skip]
const TRANSFERS: [(&str, &str, &str, Transfers); 2] = [
    ("etcd_network_snapshot_send_inflights_total", "etcd_network_snapshot_send_total_duration_seconds",
     "To", |peer| &peer.snapshots_sent),
    ("etcd_network_snapshot_receive_inflights_total", "etcd_network_snapshot_receive_total_duration_seconds",
     "From", |peer| &peer.snapshots_received),
];

fn add_connections(page: &mut Page, node: &Node) {
    let (own_id, ids) = (node.member_id(), node.peers().ids());
    let labels = |id| format!("Local=\"{own_id:x}\",Remote=\"{id:x}\"");
    let help = "The members of the cluster, each with the value 1.";
    let mut known = page.family("etcd_network_known_peers", Kind::Gauge, help);
    for id in &ids {
        known.sample(&labels(id), 1);
    }
    let help = "Whether this member has a connection to each other one: 1 or 0.";
    let mut active = page.family("etcd_network_active_peers", Kind::Gauge, help);
    for id in ids.iter().filter(|id| **id != own_id) {
        let is_up = node.peers().get(*id).is_some_and(|peer| peer.is_up());
        active.sample(&labels(id), u8::from(is_up));
    }
}

pub(super) fn add(page: &mut Page, node: &Node) {
    add_connections(page, node);
    let peers = node.peers().metrics().all();
    let member = |name, id| label(name, format_args!("{id:x}"));
    for (name, direction, help, value) in COUNTERS {
        let mut family = page.family(name, Kind::Counter, help);
        for (id, peer) in &peers {
            family.sample(&member(direction, id), value(peer).get());
        }
    }
    for (running, times, direction, transfers) in TRANSFERS {
        let mut family = page.family(running, Kind::Gauge, "Number of snapshots in transfer.");
        for (id, peer) in &peers {
            family.sample(&member(direction, id), transfers(peer).running());
        }
        let help = "Time of a successful transfer of a snapshot, in seconds.";
        let mut family = page.family(times, Kind::Histogram, help);
        for (id, peer) in &peers {
            family.histogram(&member(direction, id), &transfers(peer).times);
        }
    }
    let mut round_trips = page.family(
        "etcd_network_peer_round_trip_time_seconds",
        Kind::Histogram,
        "Time between a heartbeat and its answer, in seconds. Only the leader sends heartbeats.",
    );
    for (id, peer) in &peers {
        round_trips.histogram(&member("To", id), &peer.round_trips);
    }
}
