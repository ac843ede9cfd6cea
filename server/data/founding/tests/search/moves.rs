//! Everything that can happen next: the steps of members, faults, the operator, etcd, and Raft.

use quorate_core::members::majority;

use crate::{
    protocol::{Call, Calls, Checked},
    world::{Directory, Etcd, MACHINES_MAX, Process, World},
};

/// The files of etcd before any write.
pub(crate) fn first_files() -> Etcd {
    Etcd::at(2, 5, 0)
}

/// A set of machines, one in each bit.
type Group = u8;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Move {
    Step(usize, Calls),
    /// After a crash, or in place of etcd.
    StartQuorate(usize),
    GoBackToEtcd(usize),
    Empty(usize),
    /// The directory is replaced by a copy from before all writes.
    SetBack(usize),
    /// These members of etcd elect a leader, which appends one write. If the write is committed, the
    /// followers have it, but only the leader knows that it is committed.
    Write {
        group: Group,
        is_committed: bool,
    },
    /// These members of Quorate elect a leader, and catch up.
    Elect(Group),
    LoseLeader,
}

impl World {
    fn in_group(&self, group: Group) -> impl Iterator<Item = usize> + Clone + use<> {
        self.all().filter(move |machine| group >> machine & 1 == 1)
    }

    /// The majorities whose machines all have this process.
    fn majorities(&self, process: &Process) -> Vec<Group> {
        let is_wanted = |group: &Group| {
            let mut machines = self.in_group(*group);
            machines.clone().count() >= majority(self.machines.len())
                && machines.all(|it| self.machines[it].process == *process)
        };
        (0..1 << self.machines.len()).filter(is_wanted).collect()
    }

    /// Whether a majority takes part in the lineage of this machine.
    pub(crate) fn has_majority(&self, machine: usize) -> bool {
        let own = self.machines[machine].directory.origin_state;
        let peers = self
            .machines
            .iter()
            .filter(|it| it.directory.origin_state == own);
        peers.filter(|it| it.process == Process::TakingPart).count()
            >= majority(self.machines.len())
    }

    /// The elections that are possible, the largest last.
    pub(crate) fn elections(&self) -> Vec<Move> {
        let can_elect = |group: &Group| {
            let mut directories = self.in_group(*group).map(|it| &self.machines[it].directory);
            let origin = directories.clone().next().map(|it| it.origin_state);
            self.in_group(*group).all(|it| self.unreachable != Some(it))
                && directories.clone().any(|it| it.has_state)
                && directories.all(|it| Some(it.origin_state) == origin)
        };
        let groups = self.majorities(&Process::TakingPart).into_iter();
        groups.filter(can_elect).map(Move::Elect).collect()
    }

    /// All ways in which the next calls of a machine can end.
    fn rounds(&self, machine: usize) -> Vec<Calls> {
        let ends: &[Call] = match &self.machines[machine].process {
            Process::None | Process::Etcd | Process::TakingPart | Process::Failed => {
                return Vec::new();
            }
            Process::Agreeing(it) if it.request().ballot.round > self.round_max => {
                return Vec::new();
            }
            Process::Agreeing(_) if machine >= self.proposers_max => return Vec::new(),
            Process::Storing(_) => &[Call::Answered],
            Process::TakingOver => &[Call::Answered, Call::RequestLost],
            Process::Applying(it) if !it.wants_note() => &[Call::Answered, Call::RequestLost],
            Process::Applying(_) | Process::Agreeing(_) => {
                &[Call::Answered, Call::RequestLost, Call::AnswerLost]
            }
        };
        let mut rounds = vec![[Call::Answered; MACHINES_MAX]];
        for peer in self.all().filter(|peer| *peer != machine) {
            let with = |mut calls: Calls, end: &Call| {
                calls[peer] = *end;
                calls
            };
            rounds = rounds
                .iter()
                .flat_map(|calls| ends.iter().map(|end| with(*calls, end)))
                .collect();
        }
        rounds
    }

    pub(crate) fn moves(&self) -> Vec<Move> {
        let mut moves = self.elections();
        moves.extend(self.leader.map(|_| Move::LoseLeader));
        for machine in self.all() {
            let directory = &self.machines[machine].directory;
            moves.extend(
                self.rounds(machine)
                    .into_iter()
                    .map(|it| Move::Step(machine, it)),
            );
            moves.push(Move::StartQuorate(machine));
            if directory.etcd.is_some() && directory.id.is_none() {
                moves.push(Move::GoBackToEtcd(machine));
            }
            if self.losses_left > 0 {
                moves.push(Move::Empty(machine));
                moves.extend(directory.etcd.map(|_| Move::SetBack(machine)));
            }
        }
        if self.writes_left != 0 {
            for group in self.majorities(&Process::Etcd) {
                moves.extend([true, false].map(|is_committed| Move::Write {
                    group,
                    is_committed,
                }));
            }
        }
        moves
    }

    pub(crate) fn make(&mut self, next: Move) -> Checked<()> {
        match next {
            Move::Step(machine, calls) => drop(self.step(machine, calls)?),
            Move::StartQuorate(machine) => self.start(machine),
            Move::GoBackToEtcd(machine) => self.machines[machine].process = Process::Etcd,
            Move::Empty(machine) => self.lose(machine, Directory::empty()),
            Move::SetBack(machine) => self.lose(machine, Directory::of(first_files())),
            Move::Write {
                group,
                is_committed,
            } => self.write(group, is_committed),
            Move::Elect(group) => self.elect(group),
            Move::LoseLeader => self.leader = None,
        }
        self.check()
    }

    fn lose(&mut self, machine: usize, directory: Directory) {
        (self.losses_left, self.has_lost_data) = (self.losses_left - 1, true);
        self.give(machine, directory);
    }

    /// Starts Quorate with another directory.
    pub(crate) fn give(&mut self, machine: usize, directory: Directory) {
        self.stop(machine);
        self.machines[machine].directory = directory;
        self.machines[machine].generation += 1;
        self.start(machine);
    }

    fn write(&mut self, group: Group, is_committed: bool) {
        let files = |it: usize| self.machines[it].directory.etcd.expect("etcd runs");
        let leader = self
            .in_group(group)
            .max_by_key(|it| files(*it).last.position());
        let leader = leader.expect("a majority");
        let (before, write) = (files(leader), 1 << self.writes_left.trailing_zeros());
        // Each write has a term of its own.
        let term = first_files().last.term + 1 + u64::from(self.writes_left.trailing_zeros());
        let known = Etcd::at(term, before.last.index + 1, before.writes | write);
        let unsure = Etcd {
            committed: before.committed,
            ..known
        };
        self.writes_left ^= write;
        if is_committed {
            self.acknowledged |= known.writes;
            for machine in self.in_group(group) {
                self.machines[machine].directory.etcd = Some(unsure);
            }
        }
        self.machines[leader].directory.etcd = Some(if is_committed { known } else { unsure });
    }

    fn elect(&mut self, group: Group) {
        self.leader = self
            .in_group(group)
            .find(|it| self.machines[*it].directory.has_state);
        let mut in_state = [None; MACHINES_MAX];
        for (other, known) in self.all().zip(&mut in_state) {
            *known = self
                .in_group(group)
                .find_map(|it| self.machines[it].directory.in_state[other]);
        }
        for machine in self.in_group(group) {
            let directory = &mut self.machines[machine].directory;
            (
                directory.has_state,
                directory.has_had_leader,
                directory.in_state,
            ) = (true, true, in_state);
        }
        for machine in self.in_group(group) {
            self.commit_directory(machine);
        }
    }
}
