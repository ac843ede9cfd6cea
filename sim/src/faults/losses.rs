//! Faults that last until the end of the run.

use std::time::Duration;

use madsim::time::{TimeHandle, sleep};
use quorate_net::{OpenConnections, swallow_link};
use tokio::sync::Mutex;

use super::{Injector, network::both_ways, operations::LATE_ALARM};
use crate::{
    cluster::member_ip,
    history::{ConnectionFault, DiskFault, Incident, ProcessEvent},
    plan::{AlarmName, Loss, LossKind, Plan},
    workload::Session,
};

/// Longer than any run.
const FOR_EVER: Duration = Duration::from_secs(1_000_000);

impl Injector {
    /// Breaks the members in `plan.schedule.lost` for good, and records it.
    pub fn give_up(&self, plan: &Plan) {
        for &Loss { member, how } in &plan.schedule.lost {
            match how {
                LossKind::Down => {
                    self.cluster.member(member).crash();
                    self.recorder.process(member, ProcessEvent::Fails);
                }
                LossKind::CutOff => {
                    let mut others = self.others(&[member]);
                    others.push(self.clients_node);
                    self.links.cut(&both_ways(&[self.node(member)], &others));
                    self.recorder.fault(Incident::CutForGood { member });
                }
                LossKind::StalledDisk => {
                    let disk = self.cluster.member(member).disk();
                    disk.stall_until(TimeHandle::current().elapsed() + FOR_EVER);
                    self.disk_breaks(member, DiskFault::StallsForGood);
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

    /// Disarms the NOSPACE alarms of lost members, since a lost member cannot do so itself. Repeats
    /// this when no earlier request of such a member can arrive any more.
    pub async fn disarm_the_lost(&self, plan: &Plan, operator: &Mutex<Session>) {
        for again in [false, true] {
            if again {
                sleep(LATE_ALARM + 2 * self.election).await;
            }
            for loss in &plan.schedule.lost {
                if let Some(member_id) = self.cluster.member(loss.member).member_id() {
                    self.disarm(AlarmName::NoSpace, member_id, operator).await;
                }
            }
        }
    }
}
