//! Members that join, fail or are removed, as `docs/operate/members.md` describes it.

use std::{sync::Arc, time::Duration};

use madsim::{
    runtime::Handle,
    task::spawn,
    time::{TimeHandle, sleep},
};
use quorate_core::members::{MemberChange, Members, Rules};
use quorate_ids::MemberId;

use super::machines::Machines;
use crate::{
    cluster::{Cluster, Flags, Start, member_number, peer_url},
    faults::{
        Setup,
        roster::{POLL, Roster, numbers},
    },
    history::{ConnectionFault, Incident, ProcessEvent},
    plan::Target,
    recorder::Recorder,
};

/// The default checks of a server.
const STRICT: Rules = Rules {
    is_strict: true,
    learners_max: 1,
};

/// Pause before a supervisor starts a member again that could not join.
const SUPERVISOR_PAUSE: Duration = Duration::from_millis(500);

/// The operator retries a refused removal, because members count as connected only after 5 s.
const REMOVAL_ATTEMPTS: usize = 8;
const REMOVAL_PAUSE: Duration = Duration::from_secs(1);

#[derive(Clone)]
pub(super) struct Joins {
    cluster: Arc<Cluster>,
    recorder: Recorder,
    election: Duration,
    patience: Duration,
    roster: Roster,
    machines: Machines,
}

impl Joins {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            cluster: setup.cluster.clone(),
            recorder: setup.recorder.clone(),
            election: setup.election,
            patience: setup.patience,
            roster: Roster::new(setup),
            machines: Machines::new(setup),
        }
    }

    /// Does nothing if the machine was used in this lineage: the oracles identify members by it.
    pub(super) fn join(&self, members: &Members, number: u64, replaces: bool, closed_ms: u64) {
        if self.cluster.lineage().recorder.has_had(number) {
            return;
        }
        let is_dead =
            |urls: &[String]| member_number(urls).is_some_and(|it| self.roster.is_dead(it));
        let dead = members.iter().find(|member| is_dead(&member.peer_urls));
        let own = members
            .iter()
            .find(|it| member_number(&it.peer_urls) == Some(number));
        // Its flags have only one peer URL.
        if own.is_some_and(|own| !own.is_voter() || own.peer_urls.len() > 1) {
            return;
        }
        // A member that is listed, but has never started, needs no change of the members.
        let replaced = dead.filter(|_| replaces && own.is_none());
        let replaced = replaced.map(|member| member.id);
        self.machines.empty_directory(number);
        self.cluster.member(number).move_to(self.cluster.lineage());
        let opens_at = TimeHandle::current().elapsed() + Duration::from_millis(closed_ms);
        self.recorder
            .note(format!("n{number} is started with --join"));
        self.start_joining(number, replaced, closed_ms > 0);
        drop(spawn(self.clone().supervise(number, replaced, opens_at)));
    }

    fn start_joining(&self, number: u64, replaced: Option<u64>, is_closed: bool) {
        let mut via = numbers(&self.roster.newest_members());
        via.retain(|other| *other != number && !self.roster.is_dead(*other));
        // The flag needs a value, even while all members are down.
        via.extend(via.is_empty().then_some(number));
        self.recorder.process(number, ProcessEvent::StartsAgain);
        self.cluster.member(number).start_with(Flags {
            is_closed,
            ..Flags::new(Start::Join { via, replaced })
        });
    }

    /// Starts a new member again whenever it could not join. The operator corrects its peer port at
    /// `opens_at`.
    async fn supervise(self, number: u64, replaced: Option<u64>, opens_at: Duration) {
        let member = self.cluster.member(number);
        let lineage = member.lineage().number();
        let has_closed_port = || member.flags().is_some_and(|flags| flags.is_closed);
        let mut fault = has_closed_port().then_some(ConnectionFault::Refuses(number));
        if let Some(fault) = fault {
            self.recorder.fault(Incident::ConnectionFails(fault));
        }
        loop {
            sleep(SUPERVISOR_PAUSE).await;
            let is_gone = member.lineage().number() != lineage || self.roster.is_dead(number);
            let was_closed = has_closed_port();
            if let Some(fault) = fault.take_if(|_| is_gone || !was_closed) {
                self.recorder.fault(Incident::ConnectionMended(fault));
            }
            if is_gone {
                return;
            }
            let is_closed = TimeHandle::current().elapsed() < opens_at;
            if member.may_join() {
                self.start_joining(number, replaced, is_closed);
            } else if was_closed && !is_closed && !member.is_down() {
                member.crash();
                self.recorder.process(number, ProcessEvent::LosesPower);
                self.start_joining(number, replaced, false);
            }
        }
    }

    pub(super) async fn add_absent_learner(&self, members: &Members, number: u64) {
        let is_used = self.cluster.lineage().recorder.has_had(number);
        if is_used || numbers(members).contains(&number) {
            return;
        }
        self.recorder
            .note(format!("n{number} is added, but not started"));
        self.change_strictly(MemberChange::Add {
            id: number,
            peer_urls: vec![peer_url(number)],
            is_learner: true,
        })
        .await;
    }

    pub(super) fn lose(&self, members: &Members, target: Target) {
        if let Some(number) = self.roster.select(members, target)
            && self.roster.can_lose_a_voter(members)
        {
            self.machines.switch_off(number);
        }
    }

    pub(super) async fn remove(&self, members: &Members, target: Target) {
        let member = self.roster.select(members, target);
        let id = member.and_then(|number| self.cluster.member(number).member_id());
        let (Some(number), Some(id)) = (member, id) else {
            return;
        };
        for _ in 0..REMOVAL_ATTEMPTS {
            // No check can know of a failure in the last moment.
            while !self.has_noticed_the_dead(members) {
                if TimeHandle::current().elapsed() > self.patience {
                    return;
                }
                sleep(POLL).await;
            }
            if self.roster.has_waiting_founder() || TimeHandle::current().elapsed() > self.patience
            {
                return;
            }
            self.recorder.note(format!("n{number} is removed"));
            if self.change_strictly(MemberChange::Remove { id }).await {
                return;
            }
            sleep(REMOVAL_PAUSE).await;
        }
    }

    /// Removes a member that is switched off, if the leader agrees.
    pub(super) async fn remove_by_id(&self, id: Option<u64>) {
        if let Some(id) = id {
            self.change_strictly(MemberChange::Remove { id }).await;
        }
    }

    /// Whether the leader has not heard from any dead member for an election timeout.
    fn has_noticed_the_dead(&self, members: &Members) -> bool {
        let Some(leader) = self.roster.leading() else {
            return false;
        };
        let leader = self.cluster.member(leader);
        let is_dead =
            |urls: &[String]| member_number(urls).is_some_and(|it| self.roster.is_dead(it));
        let mut dead = members.iter().filter(|member| is_dead(&member.peer_urls));
        leader.server().is_some_and(|server| {
            let silences = server.consensus().status.silences();
            dead.all(|it| {
                silences
                    .get(&MemberId(it.id))
                    .is_none_or(|time| *time > 2 * self.election)
            })
        })
    }

    /// Sends a change to the leader, and records a refusal. Returns whether it is known to be made.
    async fn change_strictly(&self, change: MemberChange) -> bool {
        let Some(leader) = self
            .roster
            .leading()
            .map(|number| self.cluster.member(number))
        else {
            return false;
        };
        let (Some(node), Some(server)) =
            (Handle::current().get_node(leader.node()), leader.server())
        else {
            return false;
        };
        let changed = node.spawn(async move { server.change_members(&change, STRICT).await });
        // Fails if the member stops.
        let changed = changed.await;
        if let Ok(Err(error)) = &changed {
            let reason = error.to_string();
            self.recorder.fault(Incident::ChangeRefused { reason });
        }
        matches!(changed, Ok(Ok(_)))
    }
}
