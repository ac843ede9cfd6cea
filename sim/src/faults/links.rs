//! Network links that are cut, held or slow. Faults may overlap: a link works again when all faults
//! that affect it are over.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use madsim::{net::NetSim, task::NodeId};
use quorate_net::{set_link_bandwidth, set_link_delay, set_link_held, set_link_refused};

/// Source and destination.
type Link = (IpAddr, IpAddr);

/// State of the directed links between nodes. Clones share the same state.
#[derive(Clone, Default)]
pub struct Links(Arc<Mutex<Broken>>);

#[derive(Default)]
struct Broken {
    /// Number of faults that cut each link.
    cuts: BTreeMap<(NodeId, NodeId), u64>,
    /// Number of faults that hold back data on each link.
    holds: BTreeMap<Link, u64>,
    /// Number of faults that refuse connections on each link.
    refusals: BTreeMap<Link, u64>,
    /// Delays of each link, by fault number. The longest one applies.
    delays: BTreeMap<Link, BTreeMap<u64, Duration>>,
    /// Bandwidths of each link, by fault number. The lowest one applies.
    bandwidths: BTreeMap<Link, BTreeMap<u64, Option<u64>>>,
}

impl Links {
    fn broken(&self) -> MutexGuard<'_, Broken> {
        self.0
            .lock()
            .expect("no thread panics while it holds this lock")
    }

    /// Blocks the links.
    pub fn cut(&self, links: &[(NodeId, NodeId)]) {
        let mut broken = self.broken();
        for &(from, to) in links {
            *broken.cuts.entry((from, to)).or_default() += 1;
            NetSim::current().clog_link(from, to);
        }
    }

    /// Undoes one [`Self::cut`] of the same links.
    pub fn mend(&self, links: &[(NodeId, NodeId)]) {
        let mut broken = self.broken();
        for link in links {
            let cuts = broken
                .cuts
                .get_mut(link)
                .expect("a mended link was cut before");
            *cuts -= 1;
            if *cuts == 0 {
                NetSim::current().unclog_link(link.0, link.1);
            }
        }
    }

    /// Holds back data that is sent from now on.
    pub fn hold(&self, (from, to): Link) {
        *self.broken().holds.entry((from, to)).or_default() += 1;
        set_link_held(from, to, true);
    }

    /// Undoes one [`Self::hold`] of the same link.
    pub fn release(&self, (from, to): Link) {
        let mut broken = self.broken();
        let holds = broken.holds.get_mut(&(from, to));
        let holds = holds.expect("a released link was held before");
        *holds -= 1;
        if *holds == 0 {
            set_link_held(from, to, false);
        }
    }

    /// Refuses new connections, or undoes one such call.
    pub fn refuse(&self, (from, to): Link, begins: bool) {
        let mut broken = self.broken();
        let refusals = broken.refusals.entry((from, to)).or_default();
        *refusals = if begins { *refusals + 1 } else { *refusals - 1 };
        set_link_refused(from, to, *refusals > 0);
    }

    /// Delays links because of the fault with number `fault`.
    pub fn begin_delay(&self, fault: u64, links: &[Link], delay: Duration) {
        for link in links {
            self.change_delays(*link, |delays| delays.insert(fault, delay));
        }
    }

    /// Ends the delays of the fault with number `fault`.
    pub fn end_delay(&self, fault: u64, links: &[Link]) {
        for link in links {
            self.change_delays(*link, |delays| delays.remove(&fault));
        }
    }

    /// Sets or ends the bandwidth of the fault with number `fault`.
    pub fn throttle(&self, fault: u64, (from, to): Link, bytes_per_s: Option<u64>) {
        let mut broken = self.broken();
        let bandwidths = broken.bandwidths.entry((from, to)).or_default();
        bandwidths.insert(fault, bytes_per_s);
        set_link_bandwidth(from, to, bandwidths.values().flatten().min().copied());
    }

    fn change_delays<T>(
        &self,
        (from, to): Link,
        change: impl FnOnce(&mut BTreeMap<u64, Duration>) -> T,
    ) {
        let mut broken = self.broken();
        let delays = broken.delays.entry((from, to)).or_default();
        change(delays);
        let longest = delays.values().max().copied().unwrap_or_default();
        set_link_delay(from, to, longest);
    }
}
