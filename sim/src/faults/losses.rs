//! Faults that last until the end of the run.

use std::{sync::Arc, time::Duration};

use madsim::{
    task::NodeId,
    time::{TimeHandle, sleep},
};
use quorate_core::alarm::AlarmKind;
use quorate_net::{OpenConnections, swallow_link};
use tokio::sync::Mutex;

use super::{
    Links, Setup,
    disks::Disks,
    network::{Network, both_ways},
    operations::{LATE_ALARM, Operations},
    roster::Roster,
};
use crate::{
    cluster::{Cluster, Member, member_ip},
    history::{ConnectionFault, DiskFault, Incident, ProcessEvent},
    plan::{AlarmName, Loss, LossKind, Plan},
    recorder::Recorder,
    workload::Session,
};

/// Longer than any run.
const FOR_EVER: Duration = Duration::from_secs(1_000_000);

/// Breaks members for good.
#[derive(Clone)]
pub struct Losses {
    cluster: Arc<Cluster>,
    links: Links,
    clients_node: NodeId,
    recorder: Recorder,
    election: Duration,
    network: Network,
    disks: Disks,
    roster: Roster,
    operations: Operations,
}

impl Losses {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            links: setup.links.clone(),
            clients_node: setup.clients_node,
            recorder: setup.recorder.clone(),
            election: setup.election,
            network: Network::new(setup),
            disks: Disks::new(setup),
            roster: Roster::new(setup),
            operations: Operations::new(setup),
        }
    }

    /// Breaks the members in `plan.schedule.lost` for good, and records it.
    pub fn give_up(&self, plan: &Plan) {
        for &Loss { member, how } in &plan.schedule.lost {
            match how {
                LossKind::Down => {
                    self.cluster.member(member).crash();
                    self.recorder.process(member, ProcessEvent::Fails);
                }
                LossKind::CutOff => {
                    let mut others = self.network.others(&[member]);
                    others.push(self.clients_node);
                    self.links
                        .cut(&both_ways(&[self.network.node(member)], &others));
                    self.recorder.fault(Incident::CutForGood { member });
                }
                LossKind::StalledDisk => {
                    let disk = self.cluster.member(member).disk();
                    disk.stall_until(TimeHandle::current().elapsed() + FOR_EVER);
                    self.disks.disk_breaks(member, DiskFault::StallsForGood);
                }
                LossKind::RefusesPeers => {
                    for other in (1..=self.cluster.len()).filter(|other| *other != member) {
                        let (from, to) = (member_ip(other), member_ip(member));
                        self.links.refuse((from, to), true);
                        OpenConnections::between(from, to).reset();
                    }
                    let refuses = ConnectionFault::Refuses(member);
                    self.recorder.fault(Incident::ConnectionFails(refuses));
                }
                LossKind::Deaf => {
                    for from in (1..=self.cluster.len()).filter(|other| *other != member) {
                        swallow_link(member_ip(from), member_ip(member));
                        self.recorder.fault(Incident::Held { from, to: member });
                    }
                }
            }
        }
    }

    /// Returns the members that cannot clear a NOSPACE alarm themselves: those that the plan loses at its
    /// end, and those whose machines have failed with a raised alarm, unless they were removed. The leader
    /// must clear those.
    pub fn lost_members(&self, plan: &Plan) -> Vec<u64> {
        let view = self
            .roster
            .newest_server()
            .map(|server| server.with_state(|state| state.view()));
        let has_alarm = |member: &Member| {
            let is_removed = |id| view.as_ref().is_some_and(|it| it.members().is_removed(id));
            let alarms = view.iter().flat_map(|it| it.alarms());
            let mut alarms = alarms.filter(|it| !is_removed(it.member_id));
            alarms
                .any(|it| it.kind == AlarmKind::NoSpace && Some(it.member_id) == member.member_id())
        };
        let members = self.cluster.current_members();
        let failed = members.filter(|(_, it)| it.has_failed() && has_alarm(it));
        let planned = plan.schedule.lost.iter().map(|it| it.member);
        planned.chain(failed.map(|(number, _)| number)).collect()
    }

    /// Disarms the NOSPACE alarms of these members. Repeats this when no earlier request of such a member
    /// can arrive any more.
    pub async fn disarm_the_lost(&self, lost: &[u64], operator: &Mutex<Session>) {
        if lost.is_empty() {
            return;
        }
        for again in [false, true] {
            if again {
                sleep(LATE_ALARM + 2 * self.election).await;
            }
            for &number in lost {
                if let Some(member_id) = self.cluster.member(number).member_id() {
                    self.operations
                        .disarm(AlarmName::NoSpace, member_id, operator)
                        .await;
                }
            }
        }
    }
}
