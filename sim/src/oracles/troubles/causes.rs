//! The kinds of trouble, and whom each incident affects.

use super::Scope;
use crate::{
    history::{ConnectionFault, DiskFault, Incident, Partition, ProcessEvent, SlowLinks},
    plan::{AlarmName, ring_gaps},
};

/// How long a fault has effects after its end: members pause for up to a second before they dial again, and then
/// work through what has waited.
const ECHO_NS: u64 = 2_000_000_000;

/// A broken link needs another second, until data is sent again or an attempt to connect is given up.
const LINK_ECHO_NS: u64 = 3_000_000_000;

/// The leader repeats refused expiries of leases every 3 seconds by its own clock.
const CORRUPT_ECHO_NS: u64 = 4_000_000_000;

/// A kind of trouble.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::oracles) enum Cause {
    /// The member has not taken part in this lineage yet.
    Start,
    PowerLoss,
    /// Its process has ended in another way.
    Stop,
    Pause,
    ClockSkip,
    Network,
    /// Its links have little bandwidth.
    Throttle,
    /// Connections break, but new ones work.
    Reset,
    FailedWrite,
    FailedSync,
    Stall,
    SlowDisk,
    /// All disks are equally slow.
    SlowDisks,
    FullDisk,
    /// Files other than those of values are damaged.
    Damage,
    /// The directory is gone, or is an older copy.
    OldDirectory,
    ValueDamage,
    WrongHash,
    Alarm(AlarmName),
    BackupStore,
    /// The operator changes the members or the leader.
    Operator,
    /// The operator has given up the lineage.
    Abandoned,
    /// One trouble has ended a term, and the next one has not settled.
    Election,
}

impl Cause {
    /// The reason in a [`Tally`](crate::oracles::Tally).
    pub(in crate::oracles) fn name(self) -> &'static str {
        match self {
            Self::Start => "start",
            Self::PowerLoss | Self::Stop => "down",
            Self::Pause | Self::ClockSkip => "pause",
            Self::Network | Self::Throttle | Self::Reset | Self::BackupStore => "network",
            Self::FailedWrite
            | Self::FailedSync
            | Self::Stall
            | Self::SlowDisk
            | Self::SlowDisks
            | Self::FullDisk => "disk",
            Self::Damage | Self::OldDirectory | Self::ValueDamage | Self::WrongHash => "damage",
            Self::Alarm(_) | Self::Operator | Self::Abandoned => "operator",
            Self::Election => "election",
        }
    }

    /// How long its effects may last after its end.
    pub(in crate::oracles) fn echo_ns(self) -> u64 {
        match self {
            Self::Network => LINK_ECHO_NS,
            Self::Alarm(AlarmName::Corrupt) => CORRUPT_ECHO_NS,
            _ => ECHO_NS,
        }
    }

    pub(in crate::oracles) fn can_slow(self) -> bool {
        !matches!(
            self,
            Self::BackupStore | Self::Abandoned | Self::Alarm(AlarmName::NoSpace)
        )
    }

    pub(super) fn can_depose(self) -> bool {
        !matches!(
            self,
            Self::Throttle | Self::Reset | Self::SlowDisks | Self::Alarm(_) | Self::BackupStore
        )
    }

    /// Whether members may need new connections afterwards.
    pub(super) fn can_disconnect(self) -> bool {
        use Cause::{ClockSkip, Network, Operator, Pause, Reset, Throttle};
        self.ends_process()
            || [Pause, ClockSkip, Network, Throttle, Reset, Operator].contains(&self)
    }

    pub(super) fn ends_process(self) -> bool {
        matches!(self, Self::Start | Self::PowerLoss | Self::Stop)
    }
}

/// Returns the trouble that begins with an incident, in a cluster of these members.
pub(super) fn of(incident: &Incident, members: &[u64]) -> Option<(Cause, Vec<Scope>)> {
    use Scope::{All, Link, Member};
    let (cause, scope) = match incident {
        Incident::Process { member, event } => (of_process(event)?, Member(*member)),
        Incident::DiskBreaks { member, fault } => (of_disk(fault), Member(*member)),
        Incident::SyncsSlow { member, .. } => (Cause::SlowDisk, Member(*member)),
        Incident::AllSyncsSlow => (Cause::SlowDisks, All),
        Incident::Reset { member } | Incident::ConnectionsBreak { member } => {
            (Cause::Reset, Member(*member))
        }
        Incident::Refused { member } | Incident::CutForGood { member } => {
            (Cause::Network, Member(*member))
        }
        Incident::Cut(partition) => return Some((Cause::Network, cut(partition, members))),
        Incident::Throttled { member, .. } => (Cause::Throttle, Member(*member)),
        Incident::Held { from, to } => (Cause::Network, Link(*from, *to)),
        Incident::Delayed { links, .. } => match *links {
            SlowLinks::Between { from, to } => (Cause::Network, Link(from, to)),
            SlowLinks::Around(member) => (Cause::Network, Member(member)),
        },
        Incident::ConnectionFails(fault) => match *fault {
            ConnectionFault::Hangs { caller, callee, .. }
            | ConnectionFault::Ends { caller, callee, .. } => {
                (Cause::Network, Link(caller, callee))
            }
            // By itself, this is no trouble; see `faults::prolong_broken_connections`.
            ConnectionFault::NoNewOnes => return None,
            ConnectionFault::Refuses(meant) | ConnectionFault::Misdirected { meant, .. } => {
                (Cause::Network, Member(meant))
            }
        },
        Incident::ClockSkips { member, .. } => (Cause::ClockSkip, Member(*member)),
        Incident::HashFlips { member } => (Cause::WrongHash, Member(*member)),
        Incident::AlarmRaised { alarm, .. } => (Cause::Alarm(*alarm), All),
        Incident::BackupStoreFails => (Cause::BackupStore, All),
        Incident::HandOver { .. } | Incident::Note(_) => (Cause::Operator, All),
        _ => return None,
    };
    Some((cause, vec![scope]))
}

fn of_process(event: &ProcessEvent) -> Option<Cause> {
    use ProcessEvent as Event;
    match event {
        Event::LosesPower | Event::LosesPowerAt(_) | Event::Fails => Some(Cause::PowerLoss),
        Event::IsKilled
        | Event::IsToldToStop
        | Event::HasStopped
        | Event::Halts(_)
        | Event::StartsAgain => Some(Cause::Stop),
        Event::IsPaused | Event::IsSuspended => Some(Cause::Pause),
        Event::Resumes => None,
    }
}

fn of_disk(fault: &DiskFault) -> Cause {
    match fault {
        DiskFault::WriteFails => Cause::FailedWrite,
        DiskFault::SyncFails => Cause::FailedSync,
        DiskFault::Stalls(_) | DiskFault::StallsForGood | DiskFault::FilesStall(_) => Cause::Stall,
        DiskFault::IsFull(_) => Cause::FullDisk,
        DiskFault::Rots { .. } | DiskFault::IsZeroed { .. } | DiskFault::IsUnreadable { .. } => {
            Cause::Damage
        }
        DiskFault::IsWiped | DiskFault::HasOldCopy | DiskFault::IsSetBack => Cause::OldDirectory,
        DiskFault::ReadsFail(_)
        | DiskFault::ValuesRot(_)
        | DiskFault::HasBadSector(_)
        | DiskFault::LosesFile(_) => Cause::ValueDamage,
    }
}

fn cut(partition: &Partition, members: &[u64]) -> Vec<Scope> {
    match partition {
        Partition::Member(member) | Partition::MemberAndClients(member) => {
            vec![Scope::Member(*member)]
        }
        Partition::Group(group) => {
            let others = members.iter().filter(|it| !group.contains(it));
            others
                .flat_map(|other| group.iter().map(|it| Scope::Link(*it, *other)))
                .collect()
        }
        Partition::Ring(order) => {
            let gaps = ring_gaps(order).into_iter();
            gaps.map(|(one, other)| Scope::Link(one, other)).collect()
        }
        Partition::OneWay { from, to } => vec![Scope::Link(*from, *to)],
        Partition::Other(_) => vec![Scope::All],
    }
}
