//! The [`Status`] of this member, and its form in messages.

use std::{collections::BTreeMap, sync::Arc};

use quorate_core::members::Members;
use quorate_founding::{
    InitialData, RaftState,
    takeover::{EtcdLog, Mark, Status},
};
use quorate_ids::{ClusterId, DirectoryId, Index, MemberId};
use quorate_node::{Changed, Node, members_from_wire, members_to_wire};
use quorate_proto::peer::{self, StandingResponse, standing_response::Raft};

use super::Admission;

impl Admission {
    /// Returns the status of this member. `log` is that of etcd, if the members choose one of their logs.
    pub fn status(&self, node: Option<&Arc<Node>>, log: Option<EtcdLog>) -> Status {
        let members = node.map(|node| node.members()).filter(|it| !it.is_empty());
        let stored = self.stored();
        let origin_state = self.origin_state();
        // A founder that has stored its origin but never started Raft waits for its peers to admit it.
        // If it reported `NotStarted`, peers with `--auto-join` would wait for it too: a deadlock.
        let has_only_origin = !self.is_member
            && origin_state.has_lineage()
            && origin_state.data() == Some(InitialData::Empty);
        let raft = match raft_state(node) {
            RaftState::NotStarted if has_only_origin => RaftState::Founding,
            raft => raft,
        };
        let mut directories = stored.founders.clone();
        let listed = members.iter().flat_map(Members::iter);
        directories.extend(
            listed.filter_map(|it| Some((MemberId(it.id), DirectoryId::unless_zero(it.instance)?))),
        );
        Status {
            cluster_id: self.cluster_id,
            member_id: self.member_id,
            origin_state,
            directory_id: Some(self.directory_id),
            directories,
            log,
            members,
            chosen: stored.chosen,
            raft,
        }
    }
}

pub(super) fn raft_state(node: Option<&Arc<Node>>) -> RaftState {
    match node.map(|node| (node, node.leader())) {
        None => RaftState::NotStarted,
        Some((node, _)) if !node.consensus().log.has_had_leader() => RaftState::Founding,
        Some((_, None)) => RaftState::Leaderless,
        Some((node, Some(leader))) if leader == node.member_id() => RaftState::Leads,
        Some((_, Some(_))) => RaftState::Follows,
    }
}

/// Returns the message with this status.
pub fn status_to_wire(status: &Status) -> StandingResponse {
    let directories = status
        .directories
        .iter()
        .map(|(id, directory_id)| peer::KnownInstance {
            member_id: id.get(),
            instance: directory_id.get(),
        });
    let raft = match status.raft {
        RaftState::NotStarted => Raft::Untold,
        RaftState::Founding => Raft::Founding,
        RaftState::Leaderless => Raft::Leaderless,
        RaftState::Follows => Raft::Follows,
        RaftState::Leads => Raft::Leads,
    };
    StandingResponse {
        cluster_id: status.cluster_id.get(),
        member_id: status.member_id.get(),
        origin: status.origin_state.to_string(),
        log: status.log.as_ref().map(log_to_wire),
        instance: DirectoryId::or_zero(status.directory_id),
        members: status.members().map(to_wire),
        known_instances: directories.collect(),
        chosen: status.chosen.map(mark_to_wire),
        raft: raft.into(),
    }
}

/// Reads the message. Returns `None` if it is malformed.
pub fn status_from_wire(wire: StandingResponse) -> Option<Status> {
    let known = wire
        .known_instances
        .iter()
        .map(|it| (MemberId(it.member_id), it.instance));
    let directories: BTreeMap<_, _> = known
        .filter_map(|(id, it)| Some((id, DirectoryId::unless_zero(it)?)))
        .collect();
    let raft = match wire.raft() {
        Raft::Untold => RaftState::NotStarted,
        Raft::Founding => RaftState::Founding,
        Raft::Leaderless => RaftState::Leaderless,
        Raft::Follows => RaftState::Follows,
        Raft::Leads => RaftState::Leads,
    };
    Some(Status {
        cluster_id: ClusterId(wire.cluster_id),
        member_id: MemberId(wire.member_id),
        origin_state: wire.origin.parse().ok()?,
        directory_id: DirectoryId::unless_zero(wire.instance),
        directories,
        log: wire.log.and_then(log_from_wire),
        members: wire.members.and_then(from_wire),
        chosen: wire.chosen.map(mark_from_wire),
        raft,
    })
}

fn to_wire(members: &Members) -> peer::MembersResponse {
    let (members, index) = (members.clone(), Index(0));
    members_to_wire(None, &Changed { members, index })
}

fn from_wire(wire: peer::MembersResponse) -> Option<Members> {
    Some(members_from_wire(wire).ok()?.members)
}

fn mark_to_wire(
    Mark {
        term,
        index,
        revision,
    }: Mark,
) -> peer::EtcdMark {
    peer::EtcdMark {
        term,
        index,
        revision,
    }
}

fn mark_from_wire(
    peer::EtcdMark {
        term,
        index,
        revision,
    }: peer::EtcdMark,
) -> Mark {
    Mark {
        term,
        index,
        revision,
    }
}

fn log_to_wire(log: &EtcdLog) -> peer::EtcdLog {
    peer::EtcdLog {
        last: Some(mark_to_wire(log.last)),
        committed: Some(mark_to_wire(log.committed)),
        before: Some(to_wire(&log.before)),
        after: Some(to_wire(&log.after)),
    }
}

fn log_from_wire(wire: peer::EtcdLog) -> Option<EtcdLog> {
    Some(EtcdLog {
        last: mark_from_wire(wire.last?),
        committed: mark_from_wire(wire.committed?),
        before: from_wire(wire.before?)?,
        after: from_wire(wire.after?)?,
    })
}
