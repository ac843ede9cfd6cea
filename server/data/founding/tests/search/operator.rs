//! When the faults end, an operator who follows the messages must get a cluster.

use std::collections::HashSet;

use quorate_founding::{
    application::{self, Refusal},
    takeover,
};
use quorate_ids::MemberId;

use crate::{
    fingerprint,
    protocol::{Call, Checked, Said, check},
    world::{Directory, MACHINES_MAX, Process, World, member_id},
};

/// Limit on the steps of one member in a row, and on the turns of all members.
const STEPS_MAX: usize = 50;

/// Remembers the states from which a way out is known.
#[derive(Default)]
pub(crate) struct Operator(HashSet<u64>);

impl Operator {
    /// Switches all machines to Quorate, and follows the messages. Then does the same with each machine lost
    /// for good, unless data was lost already.
    pub(crate) fn check(&mut self, world: &World) -> Checked<()> {
        let mut world = World {
            writes_left: 0,
            losses_left: 0,
            ..world.clone()
        };
        for machine in world.all() {
            if world.machines[machine].process == Process::Etcd {
                world.start(machine);
            }
        }
        self.follow(world.clone())?;
        let is_intact = !world.has_lost_data && world.unreachable.is_none();
        for machine in world.all().filter(|_| is_intact) {
            let mut world = world.clone();
            world.stop(machine);
            self.follow(world)?;
        }
        Ok(())
    }

    fn follow(&mut self, mut world: World) -> Checked<()> {
        let (mut seen, mut said) = (Vec::new(), Vec::new());
        for turn in 0..STEPS_MAX {
            let state = fingerprint(&world);
            if self.0.contains(&state) {
                self.0.extend(seen);
                return Ok(());
            }
            let count = world.machines.len();
            if seen.len() >= count && seen[seen.len() - count..].iter().all(|it| *it == state) {
                self.judge(&world, &said[said.len() - count..])?;
                self.0.extend(seen);
                return Ok(());
            }
            seen.push(state);
            said.push(world.run(turn % count)?);
        }
        Err("the members come to rest")
    }

    /// Nothing changes any more by itself.
    fn judge(&mut self, world: &World, said: &[Option<Said>]) -> Checked<()> {
        let is_lost = |it: usize| world.machines[it].process == Process::None;
        let is_done = |it: usize| {
            world.machines[it].process == Process::TakingPart
                || is_lost(it)
                || world.unreachable == Some(it)
        };
        let is_intact = !world.has_lost_data && !world.all().any(is_lost);
        if is_intact || world.leader.is_some() {
            let has_ended = world.leader.is_some() && (!is_intact || world.all().all(is_done));
            return check(has_ended, "intact members form a cluster without help");
        }
        if let Some(corrected) = world.with_correct_directories(said) {
            return self.follow(corrected);
        }
        for peer_id in said.iter().flatten().flat_map(to_stop) {
            let (mut world, peer) = (world.clone(), peer_id.get() as usize - 1);
            if !world.all().contains(&peer) || !world.runs_quorate(peer) {
                continue;
            }
            world.stop(peer);
            if self.follow(world).is_ok() {
                return Ok(());
            }
        }
        // The message of this refusal names the flag.
        let is_replaced = |it: usize| {
            matches!(
                world.machines[it].directory.refusal,
                Some(Refusal::Replaced(_))
            )
        };
        let may_force = world.all().any(is_replaced) || said.iter().flatten().any(advises_force);
        check(
            may_force && !world.forbids_force,
            "a message names a step that works",
        )
    }
}

/// The members that a message advises to stop.
fn to_stop(said: &Said) -> Vec<MemberId> {
    use takeover::Waiting::{Contradiction, NoLeader, Objection, OtherLineage};
    match said {
        Said::Takeover(Objection(peer_id) | OtherLineage(peer_id) | NoLeader { peer_id, .. })
        | Said::Application(application::Waiting::PeerHasData(peer_id)) => vec![*peer_id],
        Said::Takeover(Contradiction { newer_id, older_id }) => vec![*older_id, *newer_id],
        Said::Application(application::Waiting::SeveralLineages) => {
            (0..MACHINES_MAX).map(member_id).collect()
        }
        Said::Takeover(_) | Said::Application(_) => Vec::new(),
    }
}

fn advises_force(said: &Said) -> bool {
    let text = match said {
        Said::Takeover(waiting) => waiting.to_string(),
        Said::Application(waiting) => waiting.to_string(),
    };
    // While members are missing, a message names only the section of the manual that has the flag.
    let ways = [
        "--force-new-cluster",
        "lost-quorum.md",
        "When a majority does not come",
    ];
    ways.iter().any(|it| text.contains(it))
}

impl World {
    /// Lets one member go on until it waits, and Raft after it.
    pub(crate) fn run(&mut self, machine: usize) -> Checked<Option<Said>> {
        let mut said = None;
        for _ in 0..STEPS_MAX {
            let before = self.machines[machine].process.clone();
            said = self.step(machine, [Call::Answered; MACHINES_MAX])?;
            self.check()?;
            if said.is_some() || self.machines[machine].process == before {
                break;
            }
        }
        if let Some(election) = self.elections().pop() {
            self.make(election)?;
        }
        Ok(said)
    }

    /// Gives each refused member the directory of etcd that it has overlooked, if there is any, and restores
    /// or empties members if their messages ask for that.
    fn with_correct_directories(&self, said: &[Option<Said>]) -> Option<Self> {
        let mut world = self.clone();
        let asks =
            |it: &Said| matches!(it, Said::Application(application::Waiting::OthersRestored));
        for machine in self.all().filter(|_| said.iter().flatten().any(asks)) {
            if self.runs_quorate(machine) && !self.machines[machine].directory.has_state {
                world.give(machine, Directory::restored());
            }
        }
        for machine in self
            .all()
            .filter(|it| self.machines[*it].process == Process::Failed)
        {
            if let Some(etcd) = world.machines[machine].overlooked.take() {
                world.give(machine, Directory::of(etcd));
            }
        }
        // The message of this refusal says to empty all directories if the cluster was never formed.
        let mut directories = self.machines.iter().map(|it| &it.directory);
        let is_replaced = |it: &Directory| matches!(it.refusal, Some(Refusal::Replaced(_)));
        if directories.clone().any(is_replaced)
            && directories.all(|it| it.etcd.is_none() && !it.has_had_leader)
        {
            self.all()
                .for_each(|machine| world.give(machine, Directory::empty()));
        }
        (world != *self).then_some(world)
    }
}
