//! The condition of a member, as a pure function of [`Facts`]. The health pages, the streams that require a leader,
//! the choice of the leader, `quorate doctor` and the console all read it.

mod facts;
#[cfg(test)]
mod tests;

use std::time::Duration;

use quorate_replication::leadership::{DiskTrouble, Fitness, Reason, Stalls, stall_limit};

use crate::space::DiskSpace;

/// A member with more committed entries to apply is not preferred as the leader.
const UNAPPLIED_MAX: u64 = 5_000;

/// What a member knows about itself without asking others.
#[derive(Clone, Debug)]
struct Facts {
    election_timeout: Duration,
    has_leader: bool,
    is_cut_off: bool,
    /// What helps, if the others do not call it.
    unreachability: Option<String>,
    stalls: Stalls,
    unapplied: u64,
    disk: Option<DiskTrouble>,
    space: DiskSpace,
    /// The number of damaged values, if they are many.
    missing_values: Option<usize>,
    outgrows_memory: bool,
    has_own_alarm: bool,
}

/// Something that is wrong with a member.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Trouble {
    /// Its disk is full, and the others go on without it.
    #[error("the disk is full")]
    DiskFull,
    /// Its log waits for space.
    #[error("the disk is full, and the log waits for space")]
    LogFull,
    /// Its log is stalled or slow for another reason.
    #[error(transparent)]
    Disk(DiskTrouble),
    /// It has no leader.
    #[error("there is no leader")]
    NoLeader,
    /// See [`Stalls::apply`].
    #[error(
        "committed entries have not been applied for {0:.0?}; check the disk of this member, and its log"
    )]
    NoApply(Duration),
    /// See [`Stalls::receive`].
    #[error(
        "the leader's entries have not reached the log for {0:.0?}; check the disk of this member, and its link to the leader"
    )]
    Behind(Duration),
    /// See [`Stalls::commit`].
    #[error(
        "no majority has stored the pending entries for {0:.0?}; start the members that are down, and check the disks of those that run"
    )]
    NoCommit(Duration),
    /// It gets the messages of its leader, but cannot call it.
    #[error("the peer port of the leader cannot be reached")]
    CutOff,
    /// The others cannot call it. The text says what helps.
    #[error("{0}")]
    Unreachable(String),
    /// Many values wait for their repair.
    #[error("{0} values are missing")]
    ValuesMissing(usize),
    /// It is a serving learner without enough memory.
    #[error("the state outgrows --memory-limit")]
    OutOfMemory,
}

/// The checks of `/readyz` that etcd does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Aspect {
    /// The log is not stalled, and neither much slower nor fuller than those of a majority.
    Disk,
    /// Pending entries make progress.
    Progress,
    /// Few values wait for their repair.
    Values,
    /// Other members can call this one.
    PeerPort,
    /// The state fits in the memory of a serving learner.
    Memory,
}

impl Trouble {
    /// The check that fails. Without one, the linearizable read of `/readyz` does.
    pub fn aspect(&self) -> Option<Aspect> {
        match self {
            Self::DiskFull | Self::LogFull | Self::Disk(_) => Some(Aspect::Disk),
            Self::NoApply(_) | Self::Behind(_) | Self::NoCommit(_) => Some(Aspect::Progress),
            Self::ValuesMissing(_) => Some(Aspect::Values),
            Self::Unreachable(_) => Some(Aspect::PeerPort),
            Self::OutOfMemory => Some(Aspect::Memory),
            Self::NoLeader | Self::CutOff => None,
        }
    }

    fn blocks_reads(&self) -> bool {
        matches!(
            self,
            Self::LogFull
                | Self::Disk(DiskTrouble::Stalled(_))
                | Self::NoApply(_)
                | Self::Behind(_)
        )
    }
}

/// All troubles of a member, causes before their effects.
#[derive(Clone, Debug)]
pub struct Condition {
    troubles: Vec<Trouble>,
    is_fit: bool,
}

impl Condition {
    fn of(facts: Facts) -> Self {
        let limit = stall_limit(facts.election_timeout);
        let Stalls {
            commit,
            receive,
            apply,
        } = facts.stalls;
        let is_log_stalled = matches!(facts.disk, Some(DiskTrouble::Stalled(_)));
        // With a known cause, clients need not wait for the whole limit.
        let receive_limit = match is_log_stalled || facts.space == DiskSpace::FailsAlone {
            true => facts.election_timeout,
            false => limit,
        };
        let troubles = [
            (facts.space == DiskSpace::FailsAlone).then_some(Trouble::DiskFull),
            match facts.space {
                DiskSpace::Free => facts.disk.map(Trouble::Disk),
                _ => facts.disk.and(Some(Trouble::LogFull)),
            },
            (!facts.has_leader).then_some(Trouble::NoLeader),
            (apply >= limit).then_some(Trouble::NoApply(apply)),
            (receive >= receive_limit).then_some(Trouble::Behind(receive)),
            (commit >= limit).then_some(Trouble::NoCommit(commit)),
            facts.is_cut_off.then_some(Trouble::CutOff),
            facts.unreachability.map(Trouble::Unreachable),
            facts.missing_values.map(Trouble::ValuesMissing),
            facts.outgrows_memory.then_some(Trouble::OutOfMemory),
        ];
        let troubles: Vec<Trouble> = troubles.into_iter().flatten().collect();
        // Members that stall at the same entry are unfit before the first of them looks for a successor.
        let is_fit = apply < limit / 2
            && facts.unapplied <= UNAPPLIED_MAX
            && !facts.has_own_alarm
            && troubles.iter().all(|it| match it {
                // A leader that commits nothing cannot tell its followers what its predecessors have committed.
                Trouble::Behind(_) => commit >= limit,
                _ => matches!(it, Trouble::NoLeader | Trouble::NoCommit(_)),
            });
        Self { troubles, is_fit }
    }

    fn find(&self, fits: impl Fn(&Trouble) -> bool) -> Option<&Trouble> {
        self.troubles.iter().find(|it| fits(it))
    }

    /// Why a check of `/readyz` fails.
    pub fn trouble_with(&self, aspect: Aspect) -> Option<&Trouble> {
        self.find(|it| it.aspect() == Some(aspect))
    }

    /// Why a linearizable read may wait in vain, even with a leader.
    pub fn blocks_reads(&self) -> Option<&Trouble> {
        self.find(Trouble::blocks_reads)
    }

    /// Why `/health` fails, apart from alarms and its read.
    pub fn unhealthy(&self) -> Option<&Trouble> {
        self.find(|it| {
            it.blocks_reads()
                || matches!(
                    it,
                    Trouble::DiskFull | Trouble::NoLeader | Trouble::NoCommit(_)
                )
        })
    }

    /// Whether the member has a leader.
    pub fn has_leader(&self) -> bool {
        !self.troubles.contains(&Trouble::NoLeader)
    }

    /// Whether committed entries do not reach its state. Clients that require a leader are then sent away.
    pub fn cannot_follow(&self) -> bool {
        let is_stuck = |it: &Trouble| matches!(it, Trouble::NoApply(_) | Trouble::Behind(_));
        self.find(is_stuck).is_some()
    }

    /// Whether what it shows may be old.
    pub fn is_outdated(&self) -> bool {
        !self.has_leader() || self.cannot_follow() || self.has(&Trouble::CutOff)
    }

    pub(crate) fn has(&self, trouble: &Trouble) -> bool {
        self.troubles.contains(trouble)
    }

    pub(crate) fn fitness(&self) -> Fitness {
        Fitness {
            is_fit: self.is_fit(),
            reasons_to_hand_over: self.reasons_to_hand_over(),
        }
    }

    /// Whether nothing speaks against it as the leader.
    pub(crate) fn is_fit(&self) -> bool {
        self.is_fit
    }

    /// Why it should hand over if it leads.
    pub(crate) fn reasons_to_hand_over(&self) -> Vec<Reason> {
        let reasons = self.troubles.iter().filter_map(|it| match it {
            Trouble::DiskFull => Some(Reason::Disk),
            Trouble::NoApply(_) => Some(Reason::NoApply),
            Trouble::NoCommit(_) => Some(Reason::NoCommit),
            _ => None,
        });
        reasons.collect()
    }
}
