//! Carries out the steps of the protocol as the server does, and checks each of them.
//!
//! The calls of one round reach all peers at the same moment. Other machines can move between a round and
//! the change that follows from it.

use std::collections::BTreeSet;

use quorate_founding::{
    InitialData, Origin, OriginState, RaftState,
    agreement::{Acceptor, Agreement, Attempt, Outcome},
    application::{self, Application, Holding},
    introduction::{Answer, Introduction, Peer, Reply},
    lineage::{self, Relation},
    takeover::{self, Halt, Status, Takeover},
};
use quorate_ids::DirectoryId;

use crate::world::{CLUSTER_ID, Change, MACHINES_MAX, Process, World, member_id};

/// What happens to a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Call {
    Answered,
    RequestLost,
    AnswerLost,
}

/// The calls of one round, by machine.
pub(crate) type Calls = [Call; MACHINES_MAX];

/// Why a member waits.
#[derive(Debug)]
pub(crate) enum Said {
    Takeover(takeover::Waiting),
    Application(application::Waiting),
}

/// The error is a broken invariant.
pub(crate) type Checked<T> = Result<T, &'static str>;

pub(crate) fn check(holds: bool, invariant: &'static str) -> Checked<()> {
    if holds { Ok(()) } else { Err(invariant) }
}

impl World {
    /// Starts Quorate, in place of whatever runs.
    pub(crate) fn start(&mut self, machine: usize) {
        self.stop(machine);
        let directory = self.machines[machine].directory;
        self.machines[machine].process = if directory.refusal.is_some() {
            Process::Failed
        } else if directory.etcd.is_some() && !directory.has_state {
            Process::TakingOver
        } else {
            self.claim(machine);
            self.enter(machine)
        };
    }

    pub(crate) fn stop(&mut self, machine: usize) {
        (self.machines[machine].process, self.machines[machine].round) = (Process::None, 0);
        self.leader = self
            .leader
            .filter(|leader| *leader != machine && self.has_majority(*leader));
    }

    fn claim(&mut self, machine: usize) -> DirectoryId {
        let id = DirectoryId(10 * member_id(machine).get() + self.machines[machine].generation);
        *self.machines[machine].directory.id.get_or_insert(id)
    }

    fn enter(&mut self, machine: usize) -> Process {
        let (id, directory) = (self.claim(machine), self.machines[machine].directory);
        if directory.has_joined {
            return Process::TakingPart;
        }
        let (own, members) = (directory.origin_state, self.members());
        Process::Applying(Application::new(member_id(machine), id, own, members, true))
    }

    /// Lets a member make one round of calls, or one change of its directory.
    pub(crate) fn step(&mut self, machine: usize, mut calls: Calls) -> Checked<Option<Said>> {
        calls[machine] = Call::RequestLost;
        if let Some(unreachable) = self.unreachable {
            calls[unreachable] = Call::RequestLost;
        }
        match self.machines[machine].process.clone() {
            Process::TakingOver => return self.survey(machine, calls),
            Process::Applying(application) => return self.apply(machine, application, calls),
            Process::Agreeing(attempt) => self.agree(machine, attempt, calls),
            Process::Storing(change) => self.store(machine, change),
            Process::TakingPart if self.leader.is_none() => {
                let directory = self.machines[machine].directory;
                let waiting = takeover::waits_for(directory.origin_state, directory.has_state);
                return Ok(waiting.map(Said::Takeover));
            }
            Process::None | Process::Etcd | Process::TakingPart | Process::Failed => {}
        }
        Ok(None)
    }

    fn survey(&mut self, machine: usize, calls: Calls) -> Checked<Option<Said>> {
        let directory = self.machines[machine].directory;
        let etcd = directory.etcd.expect("it takes over");
        let heard = self.all().filter(|peer| calls[*peer] == Call::Answered);
        let statuses: Vec<Status> = heard.filter_map(|peer| self.status(peer)).collect();
        let callers = statuses.iter().map(|it| it.member_id);
        let callers: BTreeSet<_> = callers
            .filter(|_| self.unreachable != Some(machine))
            .collect();
        let takeover = Takeover {
            member_id: member_id(machine),
            log: &self.log(etcd),
            statuses: &statuses,
        };
        let step = match directory.id {
            None => takeover.may_fence(&callers).map(|()| None),
            Some(id) => takeover.next(id, directory.origin_state).map(Some),
        };
        let is_new = |it: &Status| {
            it.log
                .as_ref()
                .is_some_and(|log| log.committed.revision > etcd.last.revision)
        };
        let knows_another = |it: &Status| it.directories.contains_key(&member_id(machine));
        self.machines[machine].process = match step {
            Ok(None) => {
                check(
                    !statuses.iter().any(knows_another),
                    "a member changes nothing while a peer objects",
                )?;
                check(
                    self.unreachable != Some(machine),
                    "an unreachable member changes nothing",
                )?;
                Process::Storing(Change::Fence)
            }
            Ok(Some(takeover::Step::Agree(agreement))) => {
                check(
                    !statuses.iter().any(is_new),
                    "no log is proposed against an answer with newer data",
                )?;
                self.attempt(machine, agreement)
            }
            Ok(Some(takeover::Step::StoreOrigin(origin))) => {
                Process::Storing(Change::OriginOfTakeover(origin))
            }
            Ok(Some(takeover::Step::Begin)) => Process::Storing(Change::Chosen(Some(etcd.last))),
            Ok(Some(takeover::Step::Join { chosen, .. })) => {
                Process::Storing(Change::Chosen(chosen))
            }
            Err(Halt::Wait(waiting)) => return Ok(Some(Said::Takeover(waiting))),
            Err(Halt::Removed { .. } | Halt::Ahead { .. }) => Process::Failed,
        };
        Ok(None)
    }

    fn apply(
        &mut self,
        machine: usize,
        mut application: Application,
        calls: Calls,
    ) -> Checked<Option<Said>> {
        let (mut answers, mut holdings) = (Vec::new(), Vec::new());
        for peer in self.all().filter(|peer| calls[*peer] != Call::RequestLost) {
            let answer = self.introduce(machine, peer, application.wants_note());
            match answer {
                _ if calls[peer] == Call::AnswerLost => {}
                Some(answer) => answers.push(answer),
                None if application.needs_holdings() => {
                    holdings.extend(self.holding(peer).map(|it| (member_id(peer), it)))
                }
                None => {}
            }
        }
        let own = self.machines[machine].directory;
        let has_data = |peer: usize| {
            let directory = &self.machines[peer].directory;
            let is_running =
                !matches!(self.machines[peer].process, Process::None | Process::Failed);
            is_running
                && calls[peer] == Call::Answered
                && (directory.etcd.is_some() || directory.has_state)
        };
        let is_beside_data = self.all().any(has_data);
        let mut said = None;
        self.machines[machine].process = match application.answered(&answers, &holdings) {
            application::Step::AskAgain => Process::Applying(application),
            application::Step::Wait(waiting) => {
                said = Some(Said::Application(waiting));
                Process::Applying(application)
            }
            application::Step::Agree(agreement) => {
                check(
                    own.has_state || !is_beside_data,
                    "no empty cluster is founded against an answer with data",
                )?;
                check(
                    own.has_state || answers.len() + 1 == self.machines.len(),
                    "no empty cluster is founded while a founder is silent",
                )?;
                self.attempt(machine, agreement)
            }
            application::Step::Admitted(origin_state) => {
                let objects = |it: &Answer| {
                    it.origin_state == origin_state
                        && it.known_directory.is_some_and(|it| Some(it) != own.id)
                };
                check(
                    !answers.iter().any(objects),
                    "no member is admitted against an objection",
                )?;
                Process::Storing(Change::Admitted(origin_state))
            }
            application::Step::Refused(refusal) => Process::Storing(Change::Refused(refusal)),
            application::Step::FoundAlone(_) => {
                return Err("no member of several founds a cluster alone");
            }
        };
        Ok(said)
    }

    fn holding(&self, peer: usize) -> Option<Holding> {
        match self.machines[peer].process {
            Process::Etcd => Some(Holding::EtcdData),
            _ => self.status(peer)?.holding(CLUSTER_ID, &[]),
        }
    }

    fn introduce(&mut self, machine: usize, peer: usize, wants_note: bool) -> Option<Answer> {
        let (own, theirs) = (
            self.machines[machine].directory,
            self.machines[peer].directory,
        );
        let (caller, raft) = (
            lineage::judge(theirs.origin_state, own.origin_state),
            self.raft(peer),
        );
        if !self.runs_quorate(peer)
            || theirs.id.is_none()
            || !matches!(caller, Relation::Same | Relation::Newcomer(_))
        {
            return None;
        }
        let knowledge = Peer {
            origin_state: theirs.origin_state,
            raft,
            has_joined: theirs.has_joined,
            in_state: theirs.in_state[machine].filter(|_| raft != RaftState::NotStarted),
            in_identity: theirs.in_identity[machine],
        };
        let directory_id = own.id.expect("it was claimed");
        let has_etcd_data = own.etcd.is_some();
        let (is_founding, known_directory) = match knowledge.reply(Introduction {
            caller,
            directory_id,
            wants_note,
            has_etcd_data,
        }) {
            Reply::Starting => return None,
            Reply::AsFounder(known) => (true, known),
            Reply::AsCluster(known) => (false, known),
            Reply::NoteInIdentity => {
                let noted = &mut self.machines[peer].directory.in_identity[machine];
                (true, Some(*noted.get_or_insert(directory_id)))
            }
            Reply::NoteInState => {
                if raft != RaftState::Leaderless {
                    self.commit_directory(machine);
                }
                (false, self.machines[peer].directory.in_state[machine])
            }
        };
        Some(Answer {
            peer_id: member_id(peer),
            origin_state: theirs.origin_state,
            is_founding,
            known_directory,
        })
    }

    /// The leader and its followers record the directory of a machine, unless the leader has another one.
    pub(crate) fn commit_directory(&mut self, machine: usize) {
        let leader = self.leader.expect("there is a leader");
        let first = self.machines[leader].directory.in_state[machine]
            .or(self.machines[machine].directory.id);
        for peer in self.all() {
            if matches!(self.raft(peer), RaftState::Leads | RaftState::Follows) {
                self.machines[peer].directory.in_state[machine] = first;
            }
        }
    }

    /// The nonce is the directory ID, also where the server takes a random one.
    fn attempt(&mut self, machine: usize, agreement: Agreement) -> Process {
        let promised = self.machines[machine].directory.acceptor.promised.round;
        let round = promised.max(self.machines[machine].round);
        Process::Agreeing(agreement.attempt(self.claim(machine).get(), round))
    }

    fn agree(&mut self, machine: usize, attempt: Attempt, calls: Calls) {
        let request = attempt.request();
        let ask = |world: &mut Self, peer: usize| {
            let is_running = world.runs_quorate(peer);
            let directory = &mut world.machines[peer].directory;
            let noted = directory
                .in_identity
                .into_iter()
                .flatten()
                .chain(directory.id);
            let answer = request.answer(directory.origin_state, noted, directory.acceptor);
            directory.acceptor = answer.filter(|_| is_running && directory.id.is_some())?;
            Some((member_id(peer), directory.acceptor))
        };
        let mut answers = Vec::from_iter(ask(self, machine));
        for peer in self
            .all()
            .filter(|it| attempt.others().contains(&member_id(*it)))
        {
            match calls[peer] {
                Call::Answered => answers.extend(ask(self, peer)),
                Call::AnswerLost => drop(ask(self, peer)),
                Call::RequestLost => {}
            }
        }
        let is_takeover = request.data == InitialData::Etcd;
        self.machines[machine].process = match attempt.answered(&answers) {
            Outcome::Continue(attempt) => Process::Agreeing(attempt),
            Outcome::Chosen(origin) if is_takeover => {
                Process::Storing(Change::OriginOfTakeover(origin))
            }
            Outcome::Chosen(origin) => Process::Storing(Change::Admitted(origin)),
            Outcome::Failed { round } => {
                self.machines[machine].round = round;
                if is_takeover {
                    Process::TakingOver
                } else {
                    self.enter(machine)
                }
            }
        };
    }

    fn store(&mut self, machine: usize, change: Change) {
        let id = self.claim(machine);
        let directory = &mut self.machines[machine].directory;
        self.machines[machine].process = match change {
            Change::Fence => Process::TakingOver,
            Change::OriginOfTakeover(origin) => {
                (directory.origin_state, directory.acceptor) = (origin, Acceptor::default());
                Process::TakingOver
            }
            Change::Chosen(chosen) => {
                directory.chosen = chosen.or(directory.chosen);
                self.enter(machine)
            }
            Change::Admitted(origin) => {
                (directory.origin_state, directory.acceptor) = (origin, Acceptor::default());
                directory.has_joined = true;
                directory.has_state |=
                    origin == takeover::origin_of(id) || lineage::began_empty(origin, 0);
                Process::TakingPart
            }
            Change::Refused(refusal) => {
                directory.refusal = Some(refusal);
                Process::Failed
            }
        };
    }

    /// Checks what must hold in every state.
    pub(crate) fn check(&self) -> Checked<()> {
        let directories = || self.machines.iter().map(|it| &it.directory);
        let mut origins = directories()
            .map(|it| it.origin_state)
            .filter(|it| it.has_lineage());
        let first = origins.next();
        check(
            self.has_lost_data || origins.all(|it| Some(it) == first),
            "there is one lineage",
        )?;
        for directory in directories() {
            let (
                OriginState::Known(Origin {
                    data: InitialData::Etcd,
                    nonce,
                }),
                Some(own),
            ) = (directory.origin_state, directory.etcd)
            else {
                continue;
            };
            let chosen = directories().find(|it| it.id == Some(DirectoryId(nonce)));
            let Some(chosen) = chosen.and_then(|it| it.etcd) else {
                continue;
            };
            let is_complete = self.acknowledged & !chosen.writes == 0;
            check(
                self.has_lost_data || is_complete,
                "the chosen log has all acknowledged writes",
            )?;
            let has_more = own.committed.revision > chosen.last.revision;
            check(
                !(has_more && directory.has_joined),
                "a member with more committed writes stays out",
            )?;
        }
        Ok(())
    }
}
