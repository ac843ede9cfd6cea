//! The beginnings and ends of faults, and the actions of the operator.

use crate::plan::{AlarmName, FileKind};

/// What a `fault` record reports. Oracles and reports match on this type, never on its text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Incident {
    /// The process of a member ends, stops or starts.
    Process {
        /// The member.
        member: u64,
        /// What happens to it.
        event: ProcessEvent,
    },
    /// A disk breaks.
    DiskBreaks {
        /// The member.
        member: u64,
        /// How it breaks.
        fault: DiskFault,
    },
    /// A broken disk works again.
    DiskMended {
        /// The member.
        member: u64,
    },
    /// The syncs of a disk become slow.
    SyncsSlow {
        /// The member.
        member: u64,
        /// Minimum duration of a sync, in microseconds.
        min_us: u64,
        /// Maximum duration.
        max_us: u64,
    },
    /// They have their usual speed again.
    SyncsMended {
        /// The member.
        member: u64,
    },
    /// The syncs of all disks become equally slow.
    AllSyncsSlow,
    /// They have their usual speed again.
    AllSyncsMended,
    /// A proxy resets the connections between a follower and its leader.
    Reset {
        /// The follower.
        member: u64,
    },
    /// It refuses new ones.
    Refused {
        /// The follower.
        member: u64,
    },
    /// It accepts them again.
    Accepted {
        /// The follower.
        member: u64,
    },
    /// Links are cut.
    Cut(Partition),
    /// These links work again.
    Mended(Partition),
    /// A member is cut off from members and clients until the end of the run.
    CutForGood {
        /// The member.
        member: u64,
    },
    /// Data on a link is held back.
    Held {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// This data arrives.
    Released {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// Data on some links arrives late.
    Delayed {
        /// The additional latency, in milliseconds.
        delay_ms: u64,
        /// The links.
        links: SlowLinks,
    },
    /// These links have their usual latency again.
    DelayEnds(SlowLinks),
    /// Single connections or a port fail.
    ConnectionFails(ConnectionFault),
    /// This fault is over.
    ConnectionMended(ConnectionFault),
    /// The open connections of a member break. New ones work.
    ConnectionsBreak {
        /// The member.
        member: u64,
    },
    /// The monotonic clock of a member jumps ahead.
    ClockSkips {
        /// The member.
        member: u64,
        /// By how much, in milliseconds.
        by_ms: u64,
    },
    /// The wall clock of a member jumps.
    WallClockJumps {
        /// The member.
        member: u64,
        /// By how much, in milliseconds.
        by_ms: i64,
    },
    /// A request to the store of backups fails.
    BackupStoreFails,
    /// Another cluster writes backups, the members have separate stores, or a wall clock jumps.
    BackupsMisled,
    /// A bit flips in the running hash of a member.
    HashFlips {
        /// The member.
        member: u64,
    },
    /// The operator raises an alarm.
    AlarmRaised {
        /// The kind of alarm.
        alarm: AlarmName,
        /// The member to which it belongs.
        member: u64,
    },
    /// The operator has disarmed it.
    AlarmDisarmed {
        /// The kind of alarm.
        alarm: AlarmName,
        /// The member to which it belongs.
        member: u64,
    },
    /// The operator's request to change the members was refused.
    ChangeRefused {
        /// The error.
        reason: String,
    },
    /// A cluster of etcd acknowledges [a put](super::etcd_write).
    EtcdAcknowledges {
        /// The lineage that takes the cluster over.
        lineage: u64,
        /// The revision of the put.
        revision: i64,
        /// The term of its entry.
        term: u64,
    },
    /// The links between a member and the others get a bandwidth.
    Throttled {
        /// The member.
        member: u64,
        /// The bandwidth of each link.
        kbit_per_s: u64,
    },
    /// They are fast again.
    Unthrottled {
        /// The member.
        member: u64,
    },
    /// The operator asks for a leader transfer.
    HandOver {
        /// The leader.
        from: u64,
        /// Its successor.
        to: u64,
    },
    /// Another event, such as a step of the operator. An unknown fault in a trace is parsed as this variant.
    Note(String),
}

/// What happens to the process of a member.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ProcessEvent {
    /// It loses its power.
    LosesPower,
    /// It loses its power at the point in the code with this name.
    LosesPowerAt(String),
    /// It loses its power, and no fault starts it again.
    Fails,
    /// It is killed, while its host keeps running.
    IsKilled,
    /// It is asked to stop gracefully.
    IsToldToStop,
    /// It has done that.
    HasStopped,
    /// It has exited by itself, for this reason.
    Halts(String),
    /// It is started again.
    StartsAgain,
    /// It is paused, while its clocks run.
    IsPaused,
    /// It is paused together with its clocks.
    IsSuspended,
    /// It continues after either.
    Resumes,
}

/// How a disk breaks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DiskFault {
    /// The next sync fails.
    SyncFails,
    /// The next write fails.
    WriteFails,
    /// No sync completes for this time, in milliseconds.
    Stalls(u64),
    /// No sync completes until the end of the run.
    StallsForGood,
    /// No sync of these files completes.
    FilesStall(FileKind),
    /// Files can grow by only this many bytes.
    IsFull(u64),
    /// A bit flips.
    Rots {
        /// The name of the file.
        file: String,
        /// The position of the byte.
        offset: u64,
    },
    /// Reads of values are slow, and this many percent of them fail.
    ReadsFail(u64),
    /// Bits flip in this many values.
    ValuesRot(u64),
    /// The value file with this name is gone.
    LosesFile(String),
    /// A sector of the value file with this name cannot be read.
    HasBadSector(String),
    /// The data directory is gone.
    IsWiped,
    /// The data directory was replaced by an older copy.
    HasOldCopy,
    /// A sector becomes zero.
    IsZeroed {
        /// The name of the file.
        file: String,
        /// The position of a byte in the sector.
        offset: u64,
    },
    /// Reads of a sector fail until it is written again.
    IsUnreadable {
        /// The name of the file.
        file: String,
        /// The position of a byte in the sector.
        offset: u64,
    },
    /// The data directory was replaced by an older copy for good, which nobody may be able to notice.
    IsSetBack,
    /// Syncs complete, but the next power failure loses their data.
    Lies,
}

/// Links that are cut.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Partition {
    /// Between this member and all others.
    Member(u64),
    /// Between this member and all others, including clients.
    MemberAndClients(u64),
    /// Between these members and the others.
    Group(Vec<u64>),
    /// Between all members that are no neighbours in this order.
    Ring(Vec<u64>),
    /// One direction of a link.
    OneWay {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// Others, with their description in a trace that the simulator has not written.
    Other(String),
}

/// How connections between members fail.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConnectionFault {
    /// One side receives nothing.
    Hangs {
        /// The member that has dialed.
        caller: u64,
        /// The member that has accepted.
        callee: u64,
        /// One of the two.
        at: u64,
    },
    /// They end for one side.
    Ends {
        /// The member that has dialed.
        caller: u64,
        /// The member that has accepted.
        callee: u64,
        /// One of the two.
        at: u64,
    },
    /// The peer port of this member refuses new ones.
    Refuses(u64),
    /// No member can open a connection to another one.
    NoNewOnes,
    /// They reach another member.
    Misdirected {
        /// The member that is called.
        meant: u64,
        /// The member that gets the calls.
        reached: u64,
    },
}

/// Links that are slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SlowLinks {
    /// One direction of a link.
    Between {
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
    },
    /// All links of this member.
    Around(u64),
}

impl Incident {
    /// Whether this begins a fault that lasts until [its end](Self::ends), or for good.
    pub fn lasts(&self) -> bool {
        match self {
            Self::Process { event, .. } => event.end().is_some(),
            // The end of bit rot is not recorded, since the member can use an older file instead.
            Self::DiskBreaks { fault, .. } => !matches!(
                fault,
                DiskFault::Rots { .. }
                    | DiskFault::IsZeroed { .. }
                    | DiskFault::IsUnreadable { .. }
                    | DiskFault::IsSetBack
            ),
            Self::SyncsSlow { .. }
            | Self::AllSyncsSlow
            | Self::Refused { .. }
            | Self::Cut(_)
            | Self::CutForGood { .. }
            | Self::Held { .. }
            | Self::Throttled { .. }
            | Self::Delayed { .. }
            | Self::ConnectionFails(_)
            | Self::AlarmRaised { .. } => true,
            _ => false,
        }
    }

    /// Whether this incident ends the fault that began with `begin`.
    pub fn ends(&self, begin: &Self) -> bool {
        match (begin, self) {
            (
                Self::Process { member, event },
                Self::Process {
                    member: same,
                    event: end,
                },
            ) => member == same && event.end().as_ref() == Some(end),
            (Self::DiskBreaks { member, .. }, Self::DiskMended { member: same })
            | (Self::SyncsSlow { member, .. }, Self::SyncsMended { member: same }) => {
                member == same
            }
            (Self::AllSyncsSlow, Self::AllSyncsMended) => true,
            (&Self::Throttled { member, .. }, end) => *end == Self::Unthrottled { member },
            (&Self::Refused { member }, end) => *end == Self::Accepted { member },
            (Self::Cut(partition), Self::Mended(same)) => partition == same,
            (&Self::Held { from, to }, end) => *end == Self::Released { from, to },
            (Self::ConnectionFails(fault), Self::ConnectionMended(same)) => fault == same,
            (Self::Delayed { links, .. }, Self::DelayEnds(same)) => links == same,
            (&Self::AlarmRaised { alarm, member }, end) => {
                *end == Self::AlarmDisarmed { alarm, member }
            }
            _ => false,
        }
    }
}

impl ProcessEvent {
    /// The event that ends the state after this one. `None` if there is nothing to end.
    pub fn end(&self) -> Option<Self> {
        match self {
            Self::LosesPower
            | Self::LosesPowerAt(_)
            | Self::Fails
            | Self::IsKilled
            | Self::HasStopped
            | Self::Halts(_) => Some(Self::StartsAgain),
            Self::IsPaused | Self::IsSuspended => Some(Self::Resumes),
            Self::IsToldToStop | Self::StartsAgain | Self::Resumes => None,
        }
    }
}
