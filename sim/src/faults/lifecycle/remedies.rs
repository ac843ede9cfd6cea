//! The operator of a plan without a budget. A supervisor starts each member that exits. After the last
//! fault, the operator does what the errors of these members say, and nothing else.

use std::{io, mem, path::PathBuf, sync::Arc, time::Duration};

use madsim::time::{TimeHandle, sleep};
use quorate_core::{StateMachine, alarm::AlarmKind, members::Members};
use quorate_offline::stopped::{self, Losses, SalvageError, Salvaged};
use quorate_runtime::disk::Disk;
use quorate_snapshot::Export;

use super::{
    beginnings::{Beginnings, Bump, Source, read_back},
    machines::Machines,
    members::Joins,
};
use crate::{
    cluster::{Cluster, Flags, Remedy, SEGMENT_BYTES, Start},
    faults::{
        NewestClients, Setup,
        operations::Operations,
        roster::{POLL, Roster, numbers},
    },
    history::{Procedure, ProcessEvent, What},
    plan::{AlarmName, Founder, Plan},
    recorder::Recorder,
};

/// Pause before the supervisor starts a member again.
const SUPERVISOR_PAUSE: Duration = Duration::from_millis(500);

/// How long a cluster must work before the operator leaves. A member may learn only from its leader that
/// it has to stop. A disarmed alarm may come back with the next comparison, which is due every 3 s by the
/// leader's clock. So the time begins again with each new leader.
const WATCH_TIME: Duration = Duration::from_secs(6);

/// How long the operator waits for a majority that is in doubt, in election timeouts, and at least. Members
/// that repair themselves wait for each other.
const PATIENCE_ELECTIONS: u32 = 15;
const PATIENCE_MIN: Duration = Duration::from_secs(15);

/// The operator gives up after this many times that long.
const STEPS_MAX: u32 = 8;

/// How often the operator disarms the CORRUPT alarm before other steps.
const DISARMS_MAX: u32 = 3;

#[derive(Clone)]
pub(in crate::faults) struct Remedies {
    plan: Arc<Plan>,
    cluster: Arc<Cluster>,
    clients: NewestClients,
    recorder: Recorder,
    election: Duration,
    beginnings: Beginnings,
    roster: Roster,
    machines: Machines,
    joins: Joins,
    operations: Operations,
}

impl Remedies {
    pub(in crate::faults) fn new(setup: &Setup) -> Self {
        Self {
            plan: setup.plan.clone(),
            cluster: setup.cluster.clone(),
            clients: setup.clients.clone(),
            recorder: setup.recorder.clone(),
            election: setup.election,
            beginnings: Beginnings::new(setup),
            roster: Roster::new(setup),
            machines: Machines::new(setup),
            joins: Joins::new(setup),
            operations: Operations::new(setup),
        }
    }

    /// Starts members again that have exited. Makes backups until the first fault.
    pub(in crate::faults) async fn supervise_all(self) {
        self.cluster.members().for_each(|(_, it)| it.excuse());
        self.beginnings.keep_backup(&StateMachine::new());
        let first_ms = self.plan.schedule.faults.first().map_or(0, |it| it.at_ms);
        loop {
            sleep(SUPERVISOR_PAUSE).await;
            if TimeHandle::current().elapsed() < Duration::from_millis(first_ms)
                && let Some(snapshot) = self.beginnings.snapshot()
            {
                *self.beginnings.backup() = Some(snapshot);
            }
            for (number, member) in self.cluster.current_members() {
                if !member.has_failed() && !member.may_join() && member.restart_halted() {
                    self.recorder.process(number, ProcessEvent::StartsAgain);
                }
            }
        }
    }

    /// Returns when all members of the newest cluster work, or when no remedy helps.
    pub(in crate::faults) async fn apply_remedies(&self) {
        let now = || TimeHandle::current().elapsed();
        (self.cluster.members()).for_each(|(_, it)| it.set_flips_hash(false));
        let patience = PATIENCE_MIN.max(PATIENCE_ELECTIONS * self.election);
        let (deadline, mut worked_at, mut sound_since) =
            (now() + STEPS_MAX * patience, now(), now());
        let mut values_due = self.plan.may_lose_values().then(|| now() + 2 * patience);
        let (mut disarmed, mut term) = (0, None);
        let has_alarm = || !self.corrupt_members().is_empty();
        while now() < deadline && (now() < sound_since + WATCH_TIME || has_alarm()) {
            let members = self.roster.written_members().await;
            let is_sound = |it: &Members| numbers(it).into_iter().all(|it| self.is_sound(it));
            let was_sound = members.as_ref().is_some_and(is_sound);
            if was_sound {
                self.operations
                    .disarm_left(&self.clients.get().operator)
                    .await;
            }
            if was_sound && has_alarm() {
                // This may use --force-new-cluster, after which `members` is outdated.
                self.end_corruption(&mut disarmed).await;
                (worked_at, sound_since) = (now(), now());
                sleep(5 * POLL).await;
                continue;
            }
            if !was_sound && values_due.take_if(|due| now() > *due).is_some() {
                self.salvage(&self.stop_survivors()).await;
                worked_at = now();
                continue;
            }
            match members {
                Some(members) => {
                    self.replace_one(&members);
                    worked_at = now();
                }
                None if now() > worked_at + patience && self.has_lost_majority() => {
                    self.recover_majority().await;
                    worked_at = now();
                }
                None => {}
            }
            let last_term =
                mem::replace(&mut term, self.roster.newest_server().map(|it| it.term()));
            if !was_sound || term != last_term {
                sound_since = now();
            }
            sleep(5 * POLL).await;
        }
    }

    /// Whether a member runs, and has all of its values.
    fn is_sound(&self, number: u64) -> bool {
        let server = self.cluster.member(number).server();
        self.roster.runs(number) && server.is_some_and(|it| it.values().usage().damaged == 0)
    }

    /// What the manual says about a member of the newest cluster that does not run.
    fn remedy(&self, number: u64) -> Option<Remedy> {
        match self.roster.is_dead(number) {
            true => Some(Remedy::Replace),
            false => self.cluster.member(number).remedy(),
        }
    }

    /// Disarms the alarms. If they keep coming back although all members run, one of them goes on alone.
    async fn end_corruption(&self, disarmed: &mut u32) {
        if *disarmed == DISARMS_MAX {
            *disarmed = 0;
            return self.recover_majority().await;
        }
        let operator = self.clients.get().operator.clone();
        let mut operator = operator.lock().await;
        for member_id in self.corrupt_members() {
            let disarm = operator.alarm(false, AlarmName::Corrupt, member_id);
            if disarm.await.is_err() {
                return operator.go_on();
            }
        }
        *disarmed += 1;
    }

    /// Returns the member IDs of all CORRUPT alarms. An alarm has the ID 0 if no majority had the same hash.
    fn corrupt_members(&self) -> Vec<u64> {
        let view = self
            .roster
            .newest_server()
            .map(|server| server.with_state(|state| state.view()));
        let alarms = view.iter().flat_map(|it| it.alarms());
        let corrupt = alarms.filter(|alarm| alarm.kind == AlarmKind::Corrupt);
        corrupt.map(|alarm| alarm.member_id).collect()
    }

    /// Replaces a member whose error says so, unless a replacement is under way.
    fn replace_one(&self, members: &Members) {
        let mut spares = self.plan.cluster.members + 1..=self.cluster.len();
        // A member that is only added has to wait for the replacement.
        let is_joining = |it: u64| {
            let member = self.cluster.member(it);
            let start = member.flags().map(|flags| flags.start);
            let replaces = matches!(
                start,
                Some(Start::Join {
                    replaced: Some(_),
                    ..
                })
            );
            replaces && !self.roster.is_dead(it) && member.member_id().is_none()
        };
        let stuck = numbers(members)
            .into_iter()
            .find(|it| self.remedy(*it) == Some(Remedy::Replace));
        let Some(stuck) = stuck.filter(|_| !spares.clone().any(is_joining)) else {
            return;
        };
        self.machines.switch_off(stuck);
        match spares.find(|it| !self.cluster.member(*it).was_invited()) {
            Some(spare) => self.joins.join(members, spare, true, 0),
            // The plan has no further machine, so the cluster goes on with fewer members.
            None => {
                let id = self.cluster.member(stuck).member_id();
                let joins = self.joins.clone();
                madsim::task::spawn(async move { joins.remove_by_id(id).await });
            }
        }
    }

    /// Whether the members that have reported no damage are no majority.
    fn has_lost_majority(&self) -> bool {
        let is_damaged =
            |it| matches!(self.remedy(it), Some(Remedy::StartOthers | Remedy::Replace));
        let voters = numbers(&self.roster.newest_members());
        if voters.is_empty() {
            return self.cluster.current_members().any(|(it, _)| is_damaged(it));
        }
        let has_not_joined =
            |it| it > self.plan.cluster.members && self.cluster.member(it).member_id().is_none();
        let is_lost = |voters: &[u64]| {
            let stuck = voters
                .iter()
                .filter(|it| is_damaged(**it) || has_not_joined(**it));
            !voters.is_empty() && 2 * stuck.count() >= voters.len()
        };
        // The members that run may not have applied the operator's last change.
        is_lost(&voters) || is_lost(&self.cluster.lineage().recorder.last_voters())
    }

    /// Switches all machines off, and returns those that were not lost before.
    fn stop_survivors(&self) -> Vec<u64> {
        let machines = (1..=self.cluster.len()).filter(|it| !self.roster.is_dead(*it));
        let machines = machines.collect();
        self.machines.switch_all_off();
        machines
    }

    /// Goes on with the newest directory that can be read, or else with what is left of all.
    async fn recover_majority(&self) {
        let (machines, mut survivors) = (self.stop_survivors(), Vec::new());
        // A directory cannot be read without the values that its log needs.
        for &number in machines.iter().filter(|_| !self.plan.may_lose_values()) {
            let member = self.cluster.member(number);
            member.disk().power_on();
            let disk = Arc::new(member.disk().clone());
            if let Ok((found, state, _)) =
                stopped::stored_state("".into(), disk, &[], SEGMENT_BYTES).await
                && state.members().get(found.member_id.get()).is_some()
            {
                survivors.push((found.last, number));
            }
        }
        let Some((_, number)) = survivors.into_iter().max() else {
            return self.salvage(&machines).await;
        };
        // After a start without the flag, it has an effect again.
        if let Some(flags) = self
            .cluster
            .member(number)
            .flags()
            .filter(|it| it.is_forced)
        {
            let is_forced = false;
            self.machines
                .start_machine(number, Flags { is_forced, ..flags });
            sleep(WATCH_TIME).await;
            self.machines.switch_off(number);
        }
        self.beginnings.force_member(number).await;
    }

    /// Restores what is left in the directories, or the backup if that is nothing.
    async fn salvage(&self, machines: &[u64]) {
        let mut directories: Vec<(PathBuf, Arc<dyn Disk>)> = Vec::new();
        for &number in machines {
            let disk = self.cluster.member(number).disk().clone();
            disk.power_on();
            if disk.has_file("member/log-") {
                directories.push((number.to_string().into(), Arc::new(disk)));
            }
        }
        let salvaged = loop {
            match stopped::salvage(directories.clone()).await {
                Err(SalvageError::Unrelated { directory, .. }) => {
                    directories.retain(|(path, _)| *path != directory);
                }
                Err(SalvageError::NothingLeft) => break None,
                salvaged => break Some(salvaged.expect("the disks work again")),
            }
        };
        let missing = salvaged.iter().flat_map(|it| &it.losses.keys);
        let missing = What::Lacks(missing.map(|(key, _)| key.clone()).collect());
        let (how, data) = match salvaged {
            None => (Procedure::Restored, self.beginnings.backup().clone()),
            Some(Salvaged {
                state,
                values,
                losses,
            }) => {
                let export = Export::new(&state).expect("names of users and roles are short");
                let read = move |reference| values.read(reference).map_err(io::Error::other);
                let data = read_back(export.with_values(Arc::new(read)));
                match losses == Losses::default() {
                    true => (Procedure::SalvagedWhole, Some(data)),
                    false => (Procedure::Salvaged, Some(data)),
                }
            }
        };
        let data = data.expect("each lineage has a backup");
        let source = Source {
            earlier: data.clone(),
            data,
            parent: self.cluster.lineage().number(),
        };
        self.beginnings
            .found_restored(source, how, Bump::None, &[Founder::Restored])
            .await;
        let used = directories
            .iter()
            .filter_map(|(path, _)| path.to_str()?.parse().ok());
        let recorder = &self.cluster.lineage().recorder;
        recorder.push(What::Directories(used.collect()));
        recorder.push(missing);
    }
}
