//! Copies of the members that run beside them, as after a namespace was restored under another name.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
    time::Duration,
};

use madsim::{
    runtime::Handle,
    task::NodeId,
    time::{Instant, sleep},
};
use quorate_config::Config;

use super::{Cluster, Member, options};
use crate::disk::SimDisk;

/// How often to look at the addresses that the originals know.
const POLL: Duration = Duration::from_millis(20);

impl Cluster {
    /// Runs a copy of each running member for this time.
    pub async fn run_copies(&self, fault: u64, time: Duration) {
        let has_peers = |member: &Member| member.server().is_some_and(|it| it.members().len() > 1);
        let originals = self.members().filter(|(_, member)| has_peers(member));
        let copies: Vec<NodeId> = originals
            .map(|(number, _)| self.start_copy(fault, number))
            .collect();
        self.lineage()
            .recorder
            .note(format!("copies of {} members start", copies.len()));
        let started = Instant::now();
        while started.elapsed() < time {
            sleep(POLL).await;
            // Only the copies have an address to announce.
            for (number, member) in self.members() {
                let is_misled = member
                    .server()
                    .is_some_and(|it| !it.peers().addresses().is_empty());
                assert!(!is_misled, "n{number} dials a copy in place of a member");
            }
        }
        for copy in copies {
            Handle::current().kill(copy);
        }
    }

    fn start_copy(&self, fault: u64, number: u64) -> NodeId {
        let [low, high, ..] = fault.to_le_bytes();
        let ip = IpAddr::from(Ipv4Addr::new(100, high, low, number as u8));
        let flags = format!(
            "--name=n{number} --listen-client-urls=http://{ip}:2379 --advertise-client-urls=http://{ip}:2379 \
             --listen-peer-urls=http://{ip}:2380 --initial-advertise-peer-urls=http://{ip}:2380 --advertise-peer-address={ip}"
        );
        let config = Config::from_flags(flags.split(' ')).expect("the flags are valid");
        let disk = SimDisk::new(self.plan.seed, number, self.plan.cluster.fsync_us);
        disk.restore_files(self.member(number).disk().copy());
        let tuning = options::tuning(&self.plan, number);
        let node = Handle::current().create_node().ip(ip).build();
        node.spawn(async move {
            disk.power_on();
            let started =
                quorate_member::start(&config, Arc::new(disk), tuning, options::unobserved(drop))
                    .await;
            assert!(
                started.is_err(),
                "a copy of n{number} takes part in the cluster"
            );
        });
        node.id()
    }
}
