//! What a member tells those that take over a cluster of etcd.

use std::collections::{BTreeMap, BTreeSet};

use quorate_core::members::{Members, majority};
use quorate_ids::{ClusterId, DirectoryId, MemberId};

use super::{EtcdLog, Mark, origin_of};
use crate::{InitialData, OriginState, RaftState, application::Holding};

/// How far a member is. Every member answers, because others may be switched much later.
#[derive(Clone, Debug)]
pub struct Status {
    /// The ID of its cluster.
    pub cluster_id: ClusterId,
    /// Its ID.
    pub member_id: MemberId,
    /// The origin of its lineage.
    pub origin_state: OriginState,
    /// The ID of its directory. It has one only when etcd refuses that, so its log is then a *report*.
    pub directory_id: Option<DirectoryId>,
    /// The directory IDs that it has recorded for others.
    pub directories: BTreeMap<MemberId, DirectoryId>,
    /// The log of etcd that it has, unless it had replaced that before this start.
    pub log: Option<EtcdLog>,
    /// The members in its replicated state, if it has one.
    pub members: Option<Members>,
    /// The end of the chosen log, if it has stored that.
    pub chosen: Option<Mark>,
    /// How far Raft is.
    pub raft: RaftState,
}

impl Status {
    /// Its log, if that was chosen.
    fn chosen_log(&self) -> Option<&EtcdLog> {
        let is_chosen = self.directory_id.map(origin_of) == Some(self.origin_state);
        self.log.as_ref().filter(|_| is_chosen)
    }

    /// The members of the cluster, if this one has its state or is about to store it.
    pub fn members(&self) -> Option<&Members> {
        let of_log = || self.chosen_log().map(|log| &log.after);
        self.members.as_ref().or_else(of_log)
    }

    /// The end of the chosen log. Members that were added later, or were switched by release 0.1.0, do not know it.
    pub(super) fn chosen(&self) -> Option<Mark> {
        self.chosen.or_else(|| Some(self.chosen_log()?.last))
    }

    /// Whether it has a leader.
    pub(super) fn has_leader(&self) -> bool {
        matches!(self.raft, RaftState::Follows | RaftState::Leads)
    }

    /// Whether it has recorded another directory for a member that has this one.
    pub(crate) fn objects_to(&self, id: MemberId, directory_id: Option<DirectoryId>) -> bool {
        let known = self.directories.get(&id);
        known.is_some_and(|known| Some(*known) != directory_id)
    }

    /// Returns whether this peer has data that forbids an empty member to found a cluster. `cluster_id` and
    /// `peer_urls` are those of the empty member.
    pub fn holding(&self, cluster_id: ClusterId, peer_urls: &[String]) -> Option<Holding> {
        let mut listed = self.members().into_iter().flat_map(Members::iter);
        let lists_it = listed.any(|it| it.peer_urls.iter().any(|url| peer_urls.contains(url)));
        let is_related = lists_it || self.cluster_id == cluster_id;
        match self.origin_state {
            OriginState::Undecided(InitialData::Etcd) => Some(Holding::EtcdData),
            OriginState::Undecided(_) => None,
            _ if self.log.is_some() || is_related => Some(Holding::OtherData),
            OriginState::Known(_) | OriginState::Missing => None,
        }
    }
}

/// Why a member with the data of etcd must not go on alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Obstacle {
    /// This peer runs etcd, or belongs to a cluster of Quorate.
    Running(MemberId),
    /// This peer waits for the takeover, and has a later log. The mark is the end of that log.
    Newer(MemberId, Mark),
    /// This peer has called but does not answer, so it runs, and its log is unknown.
    Unreachable(MemberId),
}

/// Decides whether a member whose log ends at `last` may be forced. The peers in `with_etcd` run etcd, and
/// the `callers` have reached its peer port.
///
/// # Errors
/// The member must change nothing.
pub fn may_force(
    last: Mark,
    statuses: &[Status],
    with_etcd: &[MemberId],
    callers: &BTreeSet<MemberId>,
) -> Result<(), Obstacle> {
    let with_cluster = statuses.iter().filter(|it| it.members().is_some());
    if let Some(peer_id) = with_cluster.map(|it| &it.member_id).chain(with_etcd).next() {
        return Err(Obstacle::Running(*peer_id));
    }
    let has_answered = |id: &MemberId| statuses.iter().any(|it| it.member_id == *id);
    if let Some(peer_id) = callers.iter().find(|id| !has_answered(id)) {
        return Err(Obstacle::Unreachable(*peer_id));
    }
    let logs = statuses
        .iter()
        .filter_map(|it| Some((it.member_id, it.log.as_ref()?)));
    let newer = logs
        .filter(|(_, log)| log.last.position() > last.position() || !last.covers(log.committed));
    let newest = newer.max_by_key(|(_, log)| log.last.position());
    newest.map_or(Ok(()), |(peer_id, log)| {
        Err(Obstacle::Newer(peer_id, log.last))
    })
}

/// Whether the chosen member and these others are a majority of the `voters` that can vote.
pub fn can_elect(voters: &[MemberId], statuses: &[Status]) -> bool {
    let can_vote =
        |it: &&Status| it.raft != RaftState::NotStarted && voters.contains(&it.member_id);
    1 + statuses.iter().filter(can_vote).count() >= majority(voters.len())
}
