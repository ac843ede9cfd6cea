//! Faults after which a leader must be replaced at once, and similar ones that it must survive.

use std::{sync::Arc, time::Duration};

use madsim::time::{Instant, sleep};
use quorate_net::reset_connections;

use super::{Applies, Links, Setup, disks::Disks};
use crate::{
    cluster::{Cluster, member_ip},
    history::{Incident, ProcessEvent},
    plan::{Span, Target},
    recorder::Recorder,
};

/// How often to check which member leads.
const LEADER_POLL: Duration = Duration::from_millis(20);

/// Time in which a leader with a slow disk must be replaced.
const HAND_OVER_LIMIT: Duration = Duration::from_secs(8);

/// A smaller cluster needs its leader for a majority.
const MEMBERS_MIN: u64 = 3;

#[derive(Clone)]
pub(super) struct Leaders {
    cluster: Arc<Cluster>,
    links: Links,
    recorder: Recorder,
    election: Duration,
    disks: Disks,
}

impl Leaders {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            links: setup.links.clone(),
            recorder: setup.recorder.clone(),
            election: setup.election,
            disks: Disks::new(setup),
        }
    }

    pub(super) async fn kill(&self, target: Target, down: Duration, checked: Applies<'_>) {
        let number = self.cluster.resolve(target);
        let was_leader = self.cluster.leader() == Some(number);
        if !self.cluster.member(number).kill() {
            return;
        }
        self.recorder.process(number, ProcessEvent::IsKilled);
        let restart = async {
            sleep(down).await;
            self.recorder.process(number, ProcessEvent::StartsAgain);
            self.cluster.member(number).restart();
        };
        let check = async {
            if checked() && was_leader && self.cluster.len() >= MEMBERS_MIN {
                sleep(self.election / 2).await;
                assert!(
                    !checked() || self.cluster.leader().is_some(),
                    "n{number} was killed, but the others wait for the election timeout"
                );
            }
        };
        tokio::join!(biased; restart, check);
    }

    pub(super) async fn forge_reset(&self, target: Target, refused: Duration) {
        let (number, Some(leader)) = (self.cluster.resolve(target), self.cluster.leader()) else {
            return;
        };
        let mut followers: Vec<u64> = (1..=self.cluster.len()).collect();
        followers.retain(|member| *member != leader && [*member, leader].contains(&number));
        for &member in &followers {
            self.recorder.fault(Incident::Reset { member });
            reset_connections(member_ip(member), member_ip(leader));
        }
        if !refused.is_zero() {
            self.refuse(leader, &followers, true);
            sleep(refused).await;
            self.refuse(leader, &followers, false);
        }
    }

    fn refuse(&self, leader: u64, followers: &[u64], begins: bool) {
        for &member in followers {
            self.recorder.fault(match begins {
                true => Incident::Refused { member },
                false => Incident::Accepted { member },
            });
            let (a, b) = (member_ip(member), member_ip(leader));
            self.links.refuse((a, b), begins);
            self.links.refuse((b, a), begins);
        }
    }

    pub(super) async fn slow_leader(
        &self,
        fault: u64,
        fsync_us: Span,
        time: Duration,
        checked: Applies<'_>,
    ) {
        let Some(number) = self.cluster.leader() else {
            return;
        };
        let check = async {
            let began = Instant::now();
            while checked() && self.cluster.len() >= MEMBERS_MIN && began.elapsed() < time {
                assert!(
                    began.elapsed() < HAND_OVER_LIMIT || self.cluster.leader() != Some(number),
                    "n{number} still leads with a slow disk"
                );
                sleep(LEADER_POLL).await;
            }
        };
        let slow = self
            .disks
            .slow_fsync(fault, Target::Member(number), fsync_us, time);
        tokio::join!(biased; slow, check);
    }

    pub(super) async fn slow_disks(&self, fault: u64, fsync_us: Span, time: Duration) {
        let disks = || self.cluster.members().map(|(_, member)| member.disk());
        self.recorder.fault(Incident::AllSyncsSlow);
        disks().for_each(|disk| disk.begin_slow(fault, fsync_us));
        sleep(time).await;
        disks().for_each(|disk| disk.end_slow(fault));
        self.recorder.fault(Incident::AllSyncsMended);
    }
}
