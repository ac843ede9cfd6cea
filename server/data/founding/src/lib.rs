//! The protocol by which a member gets into a cluster: it founds one, joins one, begins one with restored
//! data, takes over one of etcd, waits, or is refused.
//!
//! Nothing here does I/O, or reads a clock or a random number. The server passes in what the member has
//! stored and what its peers have answered, and gets a step back. Each step says what must be durable
//! before the member sends or answers anything else.
//!
//! * [`start`]: a member with data returns to its cluster, or is forced to leave it.
//! * [`takeover`]: a member with the data of etcd gets an origin.
//! * [`application`]: a member is admitted to its cluster, and gets an origin if it has none.
//! * [`introduction`]: what its peers answer.
//! * [`agreement`]: the founders agree on one origin.
//! * [`lineage`]: members with different origins stay apart.
//! * [`joining`]: a new member finds its place among those of a running cluster.
//! * [`auto_join`]: a member without data chooses between founding, joining and replacing.
//! * [`generation`]: members replace their cluster by a restored one, and never return to the old one.

pub mod agreement;
pub mod application;
pub mod auto_join;
pub mod generation;
pub mod introduction;
pub mod joining;
pub mod lineage;
mod origin;
pub mod start;
pub mod takeover;

pub use origin::{InitialData, NotAnOrigin, Origin, OriginState};

/// How far Raft is on a member.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RaftState {
    /// It does not run.
    NotStarted,
    /// It runs, and has never had a leader. A member also reports this if it has stored the origin of an
    /// empty cluster, but has never started Raft.
    Founding,
    /// It had a leader, but knows none now.
    Leaderless,
    /// Another member leads.
    Follows,
    /// This member leads.
    Leads,
}

impl RaftState {
    /// Whether the member is known to have received something from a leader.
    pub fn has_had_leader(self) -> bool {
        matches!(self, Self::Leaderless | Self::Follows | Self::Leads)
    }
}
