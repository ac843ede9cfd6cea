//! `--auto-join`: a member without data finds out whether to found, join or replace.
//!
//! It asks all other members in its flags for their [`Status`], in rounds. If one of them has a cluster, it
//! joins that. It founds one only if *all* of them answer that they are empty, because a silent one may have
//! the only copy of the data. So it creates a second cluster only if all listed members have lost
//! their directories.
//!
//! Either way, it then goes on with its [application](crate::application), which is what keeps it from
//! voting twice.

use quorate_core::members::{Member, Members};
use quorate_ids::{ClusterId, DirectoryId, MemberId};

use crate::{InitialData, OriginState, RaftState, joining, takeover::Status};

/// A member as `--initial-cluster` lists it.
#[derive(Clone, Debug)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// The ID that it has if the cluster is founded with this list.
    pub id: MemberId,
    /// Its peer URLs, sorted.
    pub peer_urls: Vec<String>,
}

/// The member without data.
#[derive(Clone, Debug)]
pub struct Newcomer {
    /// Its entry in the list.
    pub own: Listed,
    /// The ID of a cluster that is founded with this list.
    pub cluster_id: ClusterId,
    /// The ID of its directory.
    pub directory_id: DirectoryId,
    /// Whether the operator allows a new cluster.
    pub may_found: bool,
}

/// The status of a listed member, or the reason why it has not answered.
pub type Reply<'a> = (&'a Listed, Result<&'a Status, &'a str>);

/// What the member does after a round.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// It becomes a founder, with the IDs of the list.
    Found,
    /// It asks these URLs for the members of this cluster, and [takes its place](Newcomer::place).
    Join(ClusterId, Vec<String>),
    /// It begins the next round after a pause.
    Wait(Waiting),
}

/// Why a member neither founds nor joins. The first text is the name of a peer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Waiting {
    /// A peer has not answered. The second text is the error.
    #[error(
        "{0} does not answer ({1}), and may have data; a cluster is bootstrapped when all members in \
         --initial-cluster run, and are empty"
    )]
    Silent(String, String),
    /// Another member than the listed one has answered.
    #[error(
        "{0} answers as another member; give all members the same --initial-cluster and \
         --initial-cluster-token, or wait until DNS has its new address"
    )]
    Other(String),
    /// A peer is restored or takes over etcd, and has no cluster yet.
    #[error("{0} has restored data or that of etcd; start a majority of the members that have it")]
    HasData(String),
    /// A peer belongs to a cluster, but does not know its members yet.
    #[error("{0} has data, or is about to get it, and is still starting")]
    Starting(String),
    /// A founder has recorded another directory of this member.
    #[error(
        "{0} has begun to bootstrap a cluster with another data directory of this member; start the other \
         members, or empty the data directories of all"
    )]
    KnowsAnother(String),
    /// Two peers have different clusters.
    #[error("{0} and {1} belong to different clusters; stop the one that is no longer wanted")]
    SeveralClusters(String, String),
    /// All are empty, but the operator has forbidden a new cluster.
    #[error(
        "all members are empty, and --initial-cluster-state is existing; give them their data directories \
         back, restore a backup, or start them with --initial-cluster-state=new for an empty cluster"
    )]
    MustNotFound,
}

/// What a peer has.
enum Has<'a> {
    /// The peer is empty, or has only begun to found the cluster in `--initial-cluster`.
    Nothing(&'a Status),
    /// The peer is a member of a cluster that this member can join.
    Cluster(&'a Status),
    /// The peer prevents a founding, for this reason.
    Obstacle(Waiting),
}

impl Newcomer {
    /// Returns the next step, given one reply from each other member in `--initial-cluster`.
    pub fn step(&self, replies: &[Reply<'_>]) -> Step {
        let found: Vec<_> = replies.iter().map(|it| (it.0, self.has(*it))).collect();
        let running = found.iter().filter_map(|(peer, has)| match has {
            Has::Cluster(status) => Some((*peer, (status.cluster_id, status.origin_state))),
            _ => None,
        });
        if let Some((first, cluster)) = running.clone().next() {
            return match running.clone().find(|it| it.1 != cluster) {
                Some((other, _)) => Step::Wait(Waiting::SeveralClusters(
                    first.name.clone(),
                    other.name.clone(),
                )),
                None => {
                    let urls = running.flat_map(|(peer, _)| peer.peer_urls.clone());
                    Step::Join(cluster.0, urls.collect())
                }
            };
        }
        let obstacle = found.into_iter().find_map(|(peer, has)| match has {
            Has::Obstacle(waiting) => Some(waiting),
            Has::Nothing(status) if status.objects_to(self.own.id, Some(self.directory_id)) => {
                Some(Waiting::KnowsAnother(peer.name.clone()))
            }
            _ => None,
        });
        let forbidden = (!self.may_found).then_some(Waiting::MustNotFound);
        obstacle.or(forbidden).map_or(Step::Found, Step::Wait)
    }

    fn has<'a>(&self, (peer, reply): Reply<'a>) -> Has<'a> {
        let name = || peer.name.clone();
        let status = match reply {
            Ok(status) => status,
            Err(reason) => return Has::Obstacle(Waiting::Silent(name(), reason.to_owned())),
        };
        let is_founder = (status.cluster_id, status.member_id) == (self.cluster_id, peer.id);
        let began_empty = status.origin_state.data() == Some(InitialData::Empty);
        // A name can still lead to an address that a member of another cluster has got since.
        let entry = status
            .members()
            .and_then(|it| it.get(status.member_id.get()));
        let is_meant = entry.is_some_and(|it| shares_url(it, &peer.peer_urls));
        match status.origin_state {
            OriginState::Undecided(InitialData::Empty) if is_founder => Has::Nothing(status),
            OriginState::Undecided(InitialData::Empty) => Has::Obstacle(Waiting::Other(name())),
            OriginState::Undecided(_) => Has::Obstacle(Waiting::HasData(name())),
            // The peer's cluster has never had a leader, and may need this member's vote to elect one.
            _ if is_founder && began_empty && status.raft == RaftState::Founding => {
                Has::Nothing(status)
            }
            _ if is_meant => Has::Cluster(status),
            _ if entry.is_none() => Has::Obstacle(Waiting::Starting(name())),
            _ => Has::Obstacle(Waiting::Other(name())),
        }
    }

    /// Decides how this member enters a running cluster with these `members`. If none of them has its name
    /// or one of its URLs, it is added. Otherwise it keeps that member's ID if the URLs are equal and no other
    /// directory is recorded for it. In all other cases, it replaces that member.
    pub fn place<'a>(&self, members: &'a Members, replies: &[Reply<'_>]) -> joining::Step<'a> {
        let own = &self.own;
        let with_url = members.iter().find(|it| shares_url(it, &own.peer_urls));
        let Some(earlier) = with_url.or_else(|| members.iter().find(|it| it.name == own.name))
        else {
            return joining::Step::Add;
        };
        let id = MemberId(earlier.id);
        let known = DirectoryId::unless_zero(earlier.instance);
        let mut statuses = replies.iter().filter_map(|it| it.1.ok());
        let had_another = known.is_some_and(|it| it != self.directory_id)
            || statuses.any(|it| it.objects_to(id, Some(self.directory_id)));
        match had_another || earlier.peer_urls != own.peer_urls {
            true => joining::Step::Replace(earlier),
            false => joining::Step::Listed(id),
        }
    }
}

fn shares_url(member: &Member, urls: &[String]) -> bool {
    member.peer_urls.iter().any(|url| urls.contains(url))
}

#[cfg(test)]
mod tests;
