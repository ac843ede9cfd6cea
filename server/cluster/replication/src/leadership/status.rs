//! The status that health checks and changes of the members read.

use std::{
    collections::{BTreeMap, VecDeque},
    time::Duration,
};

use quorate_ids::{MemberId, Term};
use quorate_runtime::clock::Instant;

use super::{DiskTrouble, Stalls};

/// The current term and its leader, as seen by this member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current term.
    pub term: Term,
    /// The leader of that term. There is none if it had no contact with this member for an election timeout, or with a
    /// majority if this member leads, or if its process is gone.
    pub leader: Option<MemberId>,
}

/// What a member knows about leadership. A change of the leader shows at once, and the rest within 200 ms.
#[derive(Clone, Debug, Default)]
pub struct LeadershipStatus {
    pub(crate) leadership: Leadership,
    /// When the leader counts as lost without a newer status, so that a blocked driver cannot keep it alive.
    pub(crate) leader_expiry: Option<Instant>,
    /// How often this member has seen a new leader, or the same one again after it was lost.
    pub leader_changes: u64,
    /// When the latest of these changes were, newest first. The first leader does not count.
    pub elections: VecDeque<Instant>,
    /// Whether there was a leader within the last election timeout, which may have been this member.
    pub has_just_had_leader: bool,
    /// Whether this member cannot call its leader, although it gets its messages.
    pub is_cut_off: bool,
    /// How long entries have made no progress.
    pub stalls: Stalls,
    pub(crate) disk_slowness: Option<DiskTrouble>,
    /// The latest sync time of this member or of a majority, whichever is longer.
    pub(crate) sync: Duration,
    /// `--leader-priority`.
    pub priority: u32,
    /// What this member knows about the others as their leader.
    pub followers: BTreeMap<MemberId, FollowerStatus>,
    /// The member that should take over from this leader before it stops or is removed.
    pub successor: Option<MemberId>,
}

impl LeadershipStatus {
    pub(crate) fn leadership_at(&self, now: Instant) -> Leadership {
        let is_current = self.leader_expiry.is_none_or(|expiry| now < expiry);
        let leader = self.leadership.leader.filter(|_| is_current);
        Leadership {
            leader,
            ..self.leadership
        }
    }

    /// Whether a follower answers this leader, and can call it.
    pub fn is_reached_by(&self, id: MemberId) -> bool {
        self.followers.get(&id).is_some_and(|it| it.reaches_leader)
    }
}

/// A member as its leader sees it.
#[derive(Clone, Copy, Debug)]
pub struct FollowerStatus {
    /// When the leader has sent the newest request that the member has accepted.
    pub acknowledged_at: Option<Instant>,
    /// Since when the member has answered without a break; `None` if it does not answer now. In etcd, each member
    /// measures this for its own connections. Here, only the leader has connections to all others.
    pub connected_since: Option<Instant>,
    /// Whether the member answers, and can call the leader.
    pub reaches_leader: bool,
}
