//! A member introduces itself to its peers at each start. They answer with the directory ID that they have
//! recorded for it, and record one if it asks for that.

use quorate_ids::{DirectoryId, MemberId};

use crate::{
    OriginState, RaftState,
    lineage::{self, Relation},
};

/// What a member asks.
#[derive(Clone, Copy, Debug)]
pub struct Introduction {
    /// What it is to the peer.
    pub caller: Relation,
    /// The ID of its directory.
    pub directory_id: DirectoryId,
    /// Whether the peer is to record that, unless it has another one.
    pub wants_note: bool,
    /// Whether the directory has data of etcd, and nothing else yet.
    pub has_etcd_data: bool,
}

/// What the peer knows.
#[derive(Clone, Copy, Debug)]
pub struct Peer {
    /// The origin of its lineage.
    pub origin_state: OriginState,
    /// How far Raft is.
    pub raft: RaftState,
    /// Whether it has ever started Raft.
    pub has_joined: bool,
    /// The directory ID of the caller in its replicated state.
    pub in_state: Option<DirectoryId>,
    /// The directory ID of the caller in its identity file.
    pub in_identity: Option<DirectoryId>,
}

/// What the peer does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reply {
    /// It does not answer, because it has not read its state yet.
    Starting,
    /// It answers as a founder.
    AsFounder(Option<DirectoryId>),
    /// It answers for its cluster.
    AsCluster(Option<DirectoryId>),
    /// It records the directory ID in its identity file, unless that has one by then. When that is durable,
    /// it answers as a founder.
    NoteInIdentity,
    /// It proposes the directory ID, and then answers for its cluster with the one in its state.
    NoteInState,
}

/// The answer of a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Answer {
    /// The peer.
    pub peer_id: MemberId,
    /// The origin of its lineage.
    pub origin_state: OriginState,
    /// Whether it answers only for itself, and not for a cluster.
    pub is_founding: bool,
    /// The directory ID that it has recorded for the asking member. `None` if it has none, or cannot tell.
    pub known_directory: Option<DirectoryId>,
}

impl Answer {
    /// Whether the peer has recorded another directory of the asking member.
    pub fn knows_another_than(&self, directory_id: DirectoryId) -> bool {
        self.known_directory
            .is_some_and(|known| known != directory_id)
    }
}

impl Peer {
    /// Decides how to answer a member that has the same lineage, or none.
    pub fn reply(self, introduction: Introduction) -> Reply {
        if self.raft == RaftState::NotStarted && self.has_joined {
            return Reply::Starting;
        }
        let wants_note = match introduction.caller {
            Relation::Newcomer(data) if !lineage::may_join(data, self.origin_state) => false,
            _ => introduction.wants_note,
        };
        // The cluster may need the vote of a member of etcd that is switched late to elect a leader.
        let is_late_founder = introduction.has_etcd_data
            && self.raft == RaftState::Leaderless
            && self.in_state.is_none();
        if !self.raft.has_had_leader() || is_late_founder {
            return match wants_note {
                true => Reply::NoteInIdentity,
                false => Reply::AsFounder(self.in_identity),
            };
        }
        // A founder with another directory may have stopped before there was a leader.
        let another = self
            .in_identity
            .filter(|it| *it != introduction.directory_id);
        match self.in_state.or(another) {
            None if wants_note => Reply::NoteInState,
            known => Reply::AsCluster(known),
        }
    }
}
