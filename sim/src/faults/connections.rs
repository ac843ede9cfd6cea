//! Faults of single connections and ports.

use std::{sync::Arc, time::Duration};

use madsim::time::sleep;
use quorate_net::{self as net, OpenConnections};

use super::{Links, Setup};
use crate::{
    cluster::{Cluster, member_ip, peer_addr},
    history::{ConnectionFault, Incident},
    plan::{Side, Target},
    recorder::Recorder,
};

/// One side of the open connections from one member to another.
pub(super) struct Ends {
    caller: u64,
    callee: u64,
    /// The member at that side.
    at: u64,
    side: net::Side,
    open: OpenConnections,
}

#[derive(Clone)]
pub(super) struct Connections {
    cluster: Arc<Cluster>,
    links: Links,
    recorder: Recorder,
}

impl Connections {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            links: setup.links.clone(),
            recorder: setup.recorder.clone(),
        }
    }

    pub(super) fn ends(&self, caller: Target, callee: Target, side: Side) -> Ends {
        let (caller, callee) = (self.cluster.resolve(caller), self.cluster.resolve(callee));
        let (at, side) = match side {
            Side::Caller => (caller, net::Side::Caller),
            Side::Callee => (callee, net::Side::Callee),
        };
        let open = OpenConnections::between(member_ip(caller), member_ip(callee));
        Ends {
            caller,
            callee,
            at,
            side,
            open,
        }
    }

    pub(super) async fn hold_connection(&self, ends: Ends, time: Duration) {
        let Ends {
            caller, callee, at, ..
        } = ends;
        ends.open.hold(ends.side);
        self.last(ConnectionFault::Hangs { caller, callee, at }, time)
            .await;
        ends.open.release(ends.side);
    }

    pub(super) async fn end_connection(&self, ends: Ends, time: Duration) {
        let Ends {
            caller, callee, at, ..
        } = ends;
        ends.open.reset_only(ends.side);
        self.last(ConnectionFault::Ends { caller, callee, at }, time)
            .await;
        ends.open.reset();
    }

    pub(super) async fn refuse_peers(&self, target: Target, time: Duration) {
        let victim = self.cluster.resolve(target);
        let refuse = |begins| {
            for other in (1..=self.cluster.len()).filter(|other| *other != victim) {
                self.links
                    .refuse((member_ip(other), member_ip(victim)), begins);
            }
        };
        refuse(true);
        self.last(ConnectionFault::Refuses(victim), time).await;
        refuse(false);
    }

    pub(super) async fn fail_new_ones(&self, time: Duration) {
        let callers = || (1..=self.cluster.len()).map(member_ip);
        callers().for_each(|it| net::set_cannot_dial(it, true));
        self.last(ConnectionFault::NoNewOnes, time).await;
        callers().for_each(|it| net::set_cannot_dial(it, false));
    }

    pub(super) async fn misdirect(&self, target: Target, to: Target, time: Duration) {
        let (meant, reached) = (self.cluster.resolve(target), self.cluster.resolve(to));
        net::set_misdirected(peer_addr(meant), Some(peer_addr(reached)));
        for other in (1..=self.cluster.len()).filter(|other| *other != meant) {
            OpenConnections::between(member_ip(other), member_ip(meant)).reset();
        }
        self.last(ConnectionFault::Misdirected { meant, reached }, time)
            .await;
        net::set_misdirected(peer_addr(meant), None);
    }

    /// Records a fault that has just begun, and waits for its end.
    async fn last(&self, fault: ConnectionFault, time: Duration) {
        self.recorder.fault(Incident::ConnectionFails(fault));
        sleep(time).await;
        self.recorder.fault(Incident::ConnectionMended(fault));
    }
}
