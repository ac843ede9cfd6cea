//! Procedures and mistakes after which there is a new lineage.

use std::{
    io::Cursor,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use madsim::time::{TimeHandle, sleep};
use quorate_core::{
    Import, StateMachine, View,
    members::{Members, Role},
};
use quorate_member::RestoredMember;
use quorate_offline::stopped;
use quorate_snapshot::{Export, Snapshot};

use super::machines::Machines;
use crate::{
    cluster::{BUMP_REVISION, Cluster, Flags, Lineage, SEGMENT_BYTES, Start, with_all_values},
    faults::{
        NewestClients, Setup,
        disks::Disks,
        roster::{POLL, Roster, numbers},
    },
    history::{DiskFault, Procedure, ProcessEvent, What},
    plan::{Founder, Plan, Target},
    recorder::Recorder,
    workload::{Clients, Users},
};

/// Time between the earlier snapshot and the one that is restored.
const EARLIER: Duration = Duration::from_millis(500);

/// The log index of the entry that founds a cluster.
pub(super) const FOUNDING_INDEX: u64 = 1;

/// What a restore does to the revision.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Bump {
    /// `--bump-revision 0`.
    None,
    /// That flag with [`BUMP_REVISION`].
    Fixed,
    /// The first leader raises the revision.
    ByDefault,
}

/// The data of a restore.
#[derive(Clone)]
pub(super) struct Source {
    pub(super) data: Import,
    /// What a founder gets by mistake.
    pub(super) earlier: Import,
    /// The lineage that both are from.
    pub(super) parent: u64,
}

#[derive(Clone)]
pub(super) struct Beginnings {
    plan: Arc<Plan>,
    cluster: Arc<Cluster>,
    clients: NewestClients,
    recorder: Recorder,
    patience: Duration,
    backup: Arc<Mutex<Option<Import>>>,
    last_source: Arc<Mutex<Option<Source>>>,
    roster: Roster,
    machines: Machines,
    disks: Disks,
}

impl Beginnings {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            plan: setup.plan.clone(),
            cluster: setup.cluster.clone(),
            clients: setup.clients.clone(),
            recorder: setup.recorder.clone(),
            patience: setup.patience,
            backup: setup.backup.clone(),
            last_source: Arc::default(),
            roster: Roster::new(setup),
            machines: Machines::new(setup),
            disks: Disks::new(setup),
        }
    }

    /// Reads the data for a restore from the present cluster.
    async fn source(&self, from_backup: bool) -> Option<Source> {
        let parent = self.cluster.lineage();
        let earlier = self.snapshot();
        sleep(EARLIER).await;
        let backup = parent.backups.newest().await.filter(|_| from_backup);
        Some(Source {
            earlier: earlier?,
            data: backup.or_else(|| self.snapshot())?,
            parent: parent.number(),
        })
    }

    /// With `again`, the source of the last restore is used, if there was one.
    pub(super) async fn restore_cluster(
        &self,
        (from_backup, again): (bool, bool),
        bump: Bump,
        founders: &[Founder],
        leaves_others: bool,
    ) {
        let repeated = self.last_source().clone().filter(|_| again);
        let is_repeated = repeated.is_some();
        let Some(source) = (match repeated {
            None => self.source(from_backup).await,
            repeated => repeated,
        }) else {
            return;
        };
        *self.last_source() = Some(source.clone());
        // With the same data, a founder could rightly join the old cluster as a late one.
        let inherited = self.cluster.lineage().recorder.inherited_revision();
        let may_stay = !is_repeated && source.data.revision != inherited;
        for (number, _) in self.cluster.members() {
            let founder = founders.get(number as usize - 1);
            let stays = founder.map_or(leaves_others, |founder| *founder == Founder::Old);
            if !(stays && may_stay && self.roster.runs(number)) {
                self.machines.switch_off(number);
            }
        }
        let how = match bump {
            Bump::ByDefault => Procedure::RestoredByDefault,
            Bump::Fixed | Bump::None => Procedure::Restored,
        };
        self.found_restored(source, how, bump, founders).await;
    }

    fn last_source(&self) -> MutexGuard<'_, Option<Source>> {
        self.last_source.lock().expect("lock is not poisoned")
    }

    /// Starts the first machines as a new cluster, with a snapshot or an earlier one.
    pub(super) async fn found_restored(
        &self,
        source: Source,
        how: Procedure,
        bump: Bump,
        founders: &[Founder],
    ) {
        let Source {
            data,
            earlier,
            parent,
        } = source;
        let flags = Flags::new(Start::New((1..=founders.len() as u64).collect()));
        let state = self.restored(1, &flags, &data, bump).state().clone();
        let lineage = Lineage::new(&self.plan, self.new_recorder(), FOUNDING_INDEX);
        lineage.begins(how, parent, data.revision, &state);
        let voters = numbers(state.members());
        let recorder = &lineage.recorder;
        recorder.members_changed(FOUNDING_INDEX, voters, Vec::new());
        self.take_over(&lineage, &state);
        for (number, founder) in (1..).zip(founders) {
            let restored = match founder {
                Founder::Absent | Founder::Old => continue,
                Founder::Empty => None,
                Founder::Restored => Some(self.restored(number, &flags, &data, bump)),
                Founder::Earlier => Some(self.restored(number, &flags, &earlier, bump)),
            };
            // After a bump, the cluster ID does not follow from the flags.
            let is_same =
                |member: &RestoredMember| member.state().state_hash() == state.state_hash();
            let belongs = restored.as_ref().map_or(bump == Bump::None, is_same);
            let member = self.cluster.member(number);
            self.machines.empty_directory(number);
            member.move_to(if belongs {
                lineage.clone()
            } else {
                self.stray()
            });
            if let Some(restored) = restored {
                member.disk().power_on();
                let disk = Arc::new(member.disk().clone());
                let written = restored.write(disk, SEGMENT_BYTES).await;
                written.expect("no fault of these plans makes a write fail");
            }
            self.machines.start_machine(number, flags.clone());
        }
    }

    /// Saves a snapshot of the member that has applied most, and reads it again.
    pub(super) fn snapshot(&self) -> Option<Import> {
        let server = self.roster.newest_server()?;
        let view = server.replica().try_view()?;
        if view.revision() < self.cluster.lineage().recorder.inherited_revision() {
            return None;
        }
        let export = Export::new(&view).expect("names of users and roles are short");
        Some(read_back(
            export.with_values(Arc::new(server.values().reader())),
        ))
    }

    /// Builds a founder as `quorate restore` does.
    fn restored(&self, number: u64, flags: &Flags, data: &Import, bump: Bump) -> RestoredMember {
        let config = flags.config(&self.plan, number, self.cluster.lineage().number());
        let mut data = data.clone();
        data.needs_raise = bump == Bump::ByDefault;
        if bump == Bump::Fixed {
            data.bump_revision(BUMP_REVISION);
        }
        let member = RestoredMember::new(&config, data);
        let mut member = member.expect("the data of a cluster is valid");
        if bump != Bump::None {
            member.bind_cluster_to_data();
        }
        member
    }

    pub(super) async fn force(
        &self,
        members: &Members,
        target: Target,
        others_return: bool,
        others_empty_ms: Option<u64>,
    ) {
        let Some(number) = self.roster.select(members, target) else {
            return;
        };
        let member = self.cluster.member(number);
        // The flag has an effect only once.
        if member.flags().is_none_or(|it| it.is_forced || it.is_closed) {
            return;
        }
        let mut others: Vec<u64> = (1..=self.cluster.len()).collect();
        others.retain(|other| *other != number && self.roster.runs(*other));
        let is_voter = |id| members.get(id).is_some_and(|it| it.role == Role::Voter);
        // Such a member has the entry that adds it, so it can be forced afterwards.
        let is_founder = member.member_id().is_some_and(is_voter) && self.lists(number, number);
        self.machines.switch_all_off();
        if let Some(for_ms) = others_empty_ms.filter(|_| is_founder) {
            let founders: Vec<u64> =
                (others.extract_if(.., |it| self.lists(*it, number))).collect();
            self.run_empty(&founders, for_ms).await;
        }
        if !self.force_member(number).await {
            return self.start_all();
        }
        for other in others.into_iter().filter(|_| others_return) {
            self.recorder.process(other, ProcessEvent::StartsAgain);
            self.cluster.member(other).start_again();
        }
    }

    /// Whether the flags of a machine let it found a cluster with this `founder`.
    fn lists(&self, number: u64, founder: u64) -> bool {
        let start = self.cluster.member(number).flags().map(|it| it.start);
        matches!(start, Some(Start::New(founders)) if founders.contains(&founder))
    }

    /// Lets founders run for a while with empty directories and their old flags. They must wait for the missing one.
    async fn run_empty(&self, founders: &[u64], for_ms: u64) {
        let stray = self.stray();
        for &number in founders {
            let member = self.cluster.member(number);
            self.machines.empty_directory(number);
            self.disks.disk_breaks(number, DiskFault::IsWiped);
            self.disks.disk_is_well(number);
            member.move_to(stray.clone());
            if let Some(flags) = member.flags() {
                self.machines.start_machine(number, flags);
            }
        }
        sleep(Duration::from_millis(for_ms)).await;
        self.machines.switch_all_off();
    }

    /// Starts a machine with `--force-new-cluster`, while all are switched off. Returns `false` if it has
    /// not received the entry that adds it, and so has nothing to continue with.
    pub(super) async fn force_member(&self, number: u64) -> bool {
        let member = self.cluster.member(number);
        member.disk().power_on();
        let disk = Arc::new(member.disk().clone());
        let state = stopped::stored_state("".into(), disk, &[], SEGMENT_BYTES).await;
        let (found, state, values) = state.expect("the directory has been read before");
        let state = with_all_values(&state, &values);
        let (Some(flags), Some(_)) = (member.flags(), state.members().get(found.member_id.get()))
        else {
            return false;
        };
        let promised = state.revision();
        let lineage = self.begin(Procedure::Forced, promised, &state, state.applied_index());
        self.take_over(&lineage, &state);
        lineage.recorder.push(What::Directories(vec![number]));
        lineage.continues(&member.lineage());
        member.move_to(lineage);
        let is_forced = true;
        self.machines
            .start_machine(number, Flags { is_forced, ..flags });
        // The flag is refused while another member answers.
        while member.server().is_none() && TimeHandle::current().elapsed() < self.patience {
            sleep(POLL).await;
        }
        true
    }

    /// Starts all members of the newest cluster again.
    fn start_all(&self) {
        for (number, member) in self.cluster.current_members() {
            self.recorder.process(number, ProcessEvent::StartsAgain);
            member.start_again();
        }
    }

    pub(super) async fn lose_directory(
        &self,
        members: &Members,
        target: Target,
        for_ms: Option<u64>,
    ) {
        let Some(number) = self.roster.select(members, target) else {
            return;
        };
        let member = self.cluster.member(number);
        let own = member.member_id().and_then(|id| members.get(id));
        let (Some(flags), Some(own)) = (member.flags(), own) else {
            return;
        };
        let is_total_loss = members.len() == 1 && flags.founds_alone();
        let is_spare = own.role != Role::Voter || self.roster.can_lose_a_voter(members);
        // A member whose directory the cluster does not know yet may rightly get another one.
        if own.instance == 0 || !(is_total_loss || is_spare) || self.roster.has_waiting_founder() {
            return;
        }
        // These could rightly join the member, or form a cluster with it.
        for (other, machine) in self.cluster.members() {
            if !self.cluster.is_current(other) || machine.member_id().is_none() {
                self.machines.switch_off(other);
            }
        }
        self.machines.empty_directory(number);
        self.disks.disk_breaks(number, DiskFault::IsWiped);
        self.disks.disk_is_well(number);
        member.move_to(match flags.founds_alone() {
            true => self.found_again(number, is_total_loss),
            false => self.stray(),
        });
        self.machines.start_machine(number, flags);
        if let Some(for_ms) = for_ms.filter(|_| !is_total_loss) {
            sleep(Duration::from_millis(for_ms)).await;
            self.machines.switch_off(number);
        }
    }

    /// Returns the lineage that a founder begins with its empty directory. It has clients, as a
    /// restored one does.
    fn found_again(&self, number: u64, is_total_loss: bool) -> Arc<Lineage> {
        let state = StateMachine::new();
        let lineage = self.begin(Procedure::Founded(number), state.revision(), &state, 0);
        if is_total_loss {
            self.take_over(&lineage, &state);
        } else {
            lineage.recorder.push(What::Abandoned);
            Clients::start(&self.plan, Users::of(&self.plan), &lineage.recorder);
        }
        lineage
    }

    /// Records the beginning of a lineage with this state.
    fn begin(&self, how: Procedure, promised: i64, state: &View, first_index: u64) -> Arc<Lineage> {
        let lineage = Lineage::new(&self.plan, self.new_recorder(), first_index);
        lineage.begins(how, self.cluster.lineage().number(), promised, state);
        lineage
    }

    /// Returns the recorder of a further lineage.
    pub(super) fn new_recorder(&self) -> Recorder {
        let recorder = self.recorder.new_lineage();
        recorder.push(What::Cluster {
            members: (1..=self.cluster.len()).collect(),
        });
        recorder
    }

    /// Makes a lineage that begins with this state the newest cluster, and starts its clients.
    pub(super) fn take_over(&self, lineage: &Arc<Lineage>, state: &View) {
        if self.plan.needs_remedies() {
            self.keep_backup(state);
        }
        let parent = self.cluster.replace_lineage(lineage.clone());
        parent.recorder.push(What::Abandoned);
        let mut members = self.cluster.members();
        if !members.any(|(_, member)| member.server().is_some()) {
            parent.recorder.close();
        }
        let users = self.clients.get().users.inherited(state, &lineage.recorder);
        self.clients
            .replace(Clients::start(&self.plan, users, &lineage.recorder));
    }

    /// Returns a lineage for a member that must not take part in any cluster.
    fn stray(&self) -> Arc<Lineage> {
        let recorder = self.recorder.new_lineage();
        recorder.push(What::Abandoned);
        Lineage::new(&self.plan, recorder, FOUNDING_INDEX)
    }

    /// Makes a state without value files the backup.
    pub(super) fn keep_backup(&self, state: &View) {
        let export = Export::new(state).expect("names of users and roles are short");
        *self.backup() = Some(read_back(export));
    }

    pub(super) fn backup(&self) -> MutexGuard<'_, Option<Import>> {
        self.backup.lock().expect("lock is not poisoned")
    }
}

/// Writes a snapshot, and reads it again.
pub(super) fn read_back(export: Export) -> Import {
    let snapshot = Snapshot::read(Cursor::new(content(export)));
    snapshot.expect("a snapshot can be read").data
}

/// Returns the whole file.
pub(super) fn content(export: Export) -> Vec<u8> {
    export
        .flat_map(|part| part.expect("no fault of these plans damages a value"))
        .collect()
}
