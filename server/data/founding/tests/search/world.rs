//! The state of all machines, and what each one tells the others.

use std::{collections::BTreeMap, sync::LazyLock};

use quorate_core::members::{Member, MemberChange, Members, Role};
use quorate_founding::{
    InitialData, OriginState, RaftState,
    agreement::{Acceptor, Attempt},
    application::{Application, Refusal},
    takeover::{EtcdLog, Mark, Status},
};
use quorate_ids::{ClusterId, DirectoryId, MemberId};

pub(crate) const MACHINES_MAX: usize = 5;
pub(crate) const CLUSTER_ID: ClusterId = ClusterId(1);

/// A set of writes, one in each bit.
pub(crate) type Writes = u8;

/// The files of etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Etcd {
    pub(crate) writes: Writes,
    pub(crate) last: Mark,
    pub(crate) committed: Mark,
}

impl Etcd {
    /// These writes are all that the log has, and are committed.
    pub(crate) fn at(term: u64, index: u64, writes: Writes) -> Self {
        let revision = writes.count_ones().into();
        let last = Mark {
            term,
            index,
            revision,
        };
        Self {
            writes,
            last,
            committed: last,
        }
    }
}

/// All that survives a crash.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Directory {
    pub(crate) etcd: Option<Etcd>,
    /// With an ID, etcd refuses the directory.
    pub(crate) id: Option<DirectoryId>,
    pub(crate) origin_state: OriginState,
    pub(crate) acceptor: Acceptor,
    pub(crate) in_identity: [Option<DirectoryId>; MACHINES_MAX],
    pub(crate) in_state: [Option<DirectoryId>; MACHINES_MAX],
    pub(crate) chosen: Option<Mark>,
    pub(crate) has_state: bool,
    pub(crate) has_joined: bool,
    pub(crate) has_had_leader: bool,
    pub(crate) refusal: Option<Refusal>,
}

impl Directory {
    pub(crate) fn empty() -> Self {
        Self {
            etcd: None,
            id: None,
            origin_state: OriginState::Undecided(InitialData::Empty),
            acceptor: Acceptor::default(),
            in_identity: [None; MACHINES_MAX],
            in_state: [None; MACHINES_MAX],
            chosen: None,
            has_state: false,
            has_joined: false,
            has_had_leader: false,
            refusal: None,
        }
    }

    pub(crate) fn restored() -> Self {
        Self {
            origin_state: OriginState::Undecided(InitialData::Restored(1)),
            has_state: true,
            ..Self::empty()
        }
    }

    pub(crate) fn of(etcd: Etcd) -> Self {
        Self {
            etcd: Some(etcd),
            origin_state: OriginState::Undecided(InitialData::Etcd),
            ..Self::empty()
        }
    }
}

/// What runs on a machine.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Process {
    None,
    Etcd,
    TakingOver,
    Applying(Application),
    Agreeing(Attempt),
    /// It has decided, but a crash can still come before the change.
    Storing(Change),
    TakingPart,
    /// It has stopped with an error.
    Failed,
}

/// A change of the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Change {
    Fence,
    OriginOfTakeover(OriginState),
    Chosen(Option<Mark>),
    Admitted(OriginState),
    Refused(Refusal),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Machine {
    pub(crate) directory: Directory,
    pub(crate) process: Process,
    /// The highest round that the process has seen.
    pub(crate) round: u64,
    /// The number of directories created so far, which gives each one a unique ID.
    pub(crate) generation: u64,
    /// The files of etcd in another directory than `--data-dir`.
    pub(crate) overlooked: Option<Etcd>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct World {
    pub(crate) machines: Vec<Machine>,
    pub(crate) leader: Option<usize>,
    /// No call reaches this machine, but its own calls succeed.
    pub(crate) unreachable: Option<usize>,
    /// What etcd has acknowledged.
    pub(crate) acknowledged: Writes,
    /// Whether a directory was emptied, set back or overlooked.
    pub(crate) has_lost_data: bool,
    /// Whether each member must end up in a cluster without `--force-new-cluster`.
    pub(crate) forbids_force: bool,
    /// The writes that etcd can still get.
    pub(crate) writes_left: Writes,
    /// How many directories can still be emptied or set back.
    pub(crate) losses_left: u8,
    /// No attempt to agree has a higher round.
    pub(crate) round_max: u64,
    /// Only the attempts of the first machines are followed, up to this number.
    pub(crate) proposers_max: usize,
}

pub(crate) fn member_id(machine: usize) -> MemberId {
    MemberId(machine as u64 + 1)
}

impl World {
    /// A machine begins with etcd if it has the data of etcd, and otherwise with Quorate.
    pub(crate) fn new(directories: &[Directory]) -> Self {
        let machine = |directory: &Directory| Machine {
            directory: *directory,
            process: Process::Etcd,
            round: 0,
            generation: 0,
            overlooked: None,
        };
        let mut world = Self {
            machines: directories.iter().map(machine).collect(),
            leader: None,
            unreachable: None,
            acknowledged: 0,
            has_lost_data: false,
            forbids_force: false,
            writes_left: 0,
            losses_left: 0,
            round_max: 1,
            proposers_max: MACHINES_MAX,
        };
        for (machine, directory) in directories.iter().enumerate() {
            if directory.etcd.is_none() {
                world.start(machine);
            }
        }
        world
    }

    pub(crate) fn all(&self) -> std::ops::Range<usize> {
        0..self.machines.len()
    }

    pub(crate) fn members(&self) -> &'static Members {
        static BY_COUNT: LazyLock<Vec<Members>> = LazyLock::new(|| {
            let member = |id| Member {
                id,
                role: Role::Voter,
                peer_urls: vec![format!("http://m{id}")],
                name: format!("m{id}"),
                client_urls: Vec::new(),
                instance: 0,
            };
            let found = |count| MemberChange::Found {
                members: (1..=count).map(member).collect(),
            };
            let cluster = |count| {
                Members::default()
                    .with(&found(count))
                    .expect("a new cluster")
            };
            (0..=MACHINES_MAX as u64).map(cluster).collect()
        });
        &BY_COUNT[self.machines.len()]
    }

    pub(crate) fn log(&self, etcd: Etcd) -> EtcdLog {
        EtcdLog {
            last: etcd.last,
            committed: etcd.committed,
            before: self.members().clone(),
            after: self.members().clone(),
        }
    }

    pub(crate) fn runs_quorate(&self, machine: usize) -> bool {
        let process = &self.machines[machine].process;
        !matches!(process, Process::None | Process::Etcd | Process::Failed)
    }

    pub(crate) fn raft(&self, machine: usize) -> RaftState {
        let Machine {
            directory, process, ..
        } = &self.machines[machine];
        let is_own = |it: usize| self.machines[it].directory.origin_state == directory.origin_state;
        match self.leader.filter(|leader| is_own(*leader)) {
            _ if *process != Process::TakingPart => RaftState::NotStarted,
            _ if !directory.has_had_leader => RaftState::Founding,
            None => RaftState::Leaderless,
            Some(leader) if leader == machine => RaftState::Leads,
            Some(_) => RaftState::Follows,
        }
    }

    pub(crate) fn status(&self, machine: usize) -> Option<Status> {
        let (directory, raft) = (&self.machines[machine].directory, self.raft(machine));
        let has_node = raft != RaftState::NotStarted;
        let known = |other: usize| {
            let in_state = directory.in_state[other].filter(|_| has_node);
            Some((member_id(other), in_state.or(directory.in_identity[other])?))
        };
        self.runs_quorate(machine).then(|| Status {
            cluster_id: CLUSTER_ID,
            member_id: member_id(machine),
            origin_state: directory.origin_state,
            directory_id: directory.id,
            directories: self.all().filter_map(known).collect::<BTreeMap<_, _>>(),
            log: directory
                .etcd
                .filter(|_| !directory.has_state)
                .map(|it| self.log(it)),
            members: (has_node && directory.has_state).then(|| self.members().clone()),
            chosen: directory.chosen,
            raft,
        })
    }
}
