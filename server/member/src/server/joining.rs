//! Finds the cluster that a new member joins (docs/etcd/membership.md §4).

use std::{sync::Arc, time::Duration};

use quorate_admission::{Relation, judge_origin};
use quorate_config::{InitialCluster, InitialMember, JoinConfig, ids};
use quorate_core::{
    Error,
    members::{Member, MemberChange, MemberError, Members, Rules},
};
use quorate_ids::{ClusterId, DirectoryId, MemberId};
use quorate_net::url::Url;
use quorate_node::{Changed, NodeError, member_request, member_result, members_from_wire};
use quorate_proto::peer::MembersRequest;
use quorate_replication::peers::Dialer;
use quorate_runtime::clock;
use quorate_storage::OriginState;
use quorate_tls::Tls;
use tonic::Code;

/// Time limit for the answer of each member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for a sign of life of a member that is to be replaced.
const ALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to look for the leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause before the members are asked again which one leads.
const LEADER_PAUSE: Duration = Duration::from_millis(200);

/// The checks of `--strict-reconfig-check`.
const RULES: Rules = Rules {
    is_strict: true,
    learners_max: 1,
};

const IS_RUNNING: Error = Error::Member(MemberError::IsRunning);

/// The cluster that a member joins.
#[derive(Debug)]
pub(super) struct Joined {
    pub(super) cluster_id: ClusterId,
    pub(super) origin_state: OriginState,
    /// ID of the new member.
    pub(super) member_id: MemberId,
    pub(super) members: Members,
}

/// What identifies the cluster that has answered.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Asked {
    cluster_id: ClusterId,
    origin_state: OriginState,
}

/// Why a member cannot join. The messages begin with those of etcd.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    /// No other member has answered.
    #[error(
        "cannot fetch cluster info from peer urls: could not retrieve cluster information from the \
         given URLs ({reason}); --initial-cluster or --join must contain a running member of the cluster"
    )]
    NoAnswer {
        /// The last error.
        reason: String,
    },
    /// The data directory belongs to another cluster.
    #[error(
        "the members in --initial-cluster or --join belong to cluster {found_id:x}, but this data \
         directory to cluster {cluster_id:x}; correct the flag"
    )]
    OtherCluster {
        /// The cluster of the other members.
        found_id: ClusterId,
        /// The cluster of this member.
        cluster_id: ClusterId,
    },
    /// The data directory belongs to another lineage.
    #[error(
        "the members in --initial-cluster or --join have another lineage than this data directory, which \
         has no data yet; correct the flag, or empty the directory and add the member again"
    )]
    OtherLineage,
    /// The flag and the cluster have different numbers of members.
    #[error(
        "error validating peerURLs {{{members}}}: member count is unequal; add this member with \
         `etcdctl member add` before it starts, and list all members in --initial-cluster"
    )]
    Count {
        /// The members of the cluster.
        members: String,
    },
    /// A member of the cluster is missing in the flag.
    #[error(
        "error validating peerURLs {{{members}}}: PeerURLs: no match found for existing member \
         ({urls}); list the peer URLs of all members in --initial-cluster"
    )]
    Unknown {
        /// The members of the cluster.
        members: String,
        /// The URLs of the missing member.
        urls: String,
    },
    /// The member to be replaced does not exist.
    #[error(
        "the cluster has no member {name:?}, only {known}; to add a further member, use --join without \
         `member replace`"
    )]
    NotReplaced {
        /// Name or ID of the member.
        name: String,
        /// The names of all members.
        known: String,
    },
    /// The member to be replaced has not failed.
    #[error("member {name:?} is running; stop it before it is replaced")]
    IsRunning {
        /// Name or ID of the member.
        name: String,
    },
    /// The leader has refused a change.
    #[error("cannot add this member: {error}; {remedy}")]
    Refused {
        /// The reason.
        error: NodeError,
        /// What to do.
        remedy: &'static str,
    },
}

impl From<NodeError> for JoinError {
    fn from(error: NodeError) -> Self {
        let remedy = match error {
            NodeError::Refused(IS_RUNNING) => "stop it before it is replaced",
            NodeError::NotSupported => "upgrade them first",
            NodeError::Refused(_) => {
                "the cluster needs a majority of members that have been connected for 5 s; check \
                 `etcdctl endpoint status --cluster`"
            }
            _ => "try again, and check the members with `etcdctl member list` first",
        };
        Self::Refused { error, remedy }
    }
}

/// Adds this member to a running cluster, possibly in place of a failed member. `directory_id` identifies
/// its data directory.
pub(super) async fn join(
    join: &JoinConfig,
    own_urls: &[Url],
    directory_id: DirectoryId,
    tls: Option<Arc<Tls>>,
) -> Result<Joined, JoinError> {
    let (asked, mut found) = ask(&join.urls, tls.clone()).await?;
    let mut own_texts: Vec<_> = own_urls.iter().map(ToString::to_string).collect();
    own_texts.sort();
    let is_own = |member: &&Member| member.peer_urls == own_texts;
    // After an interrupted start, the member was added already. But one with another data directory may
    // have failed, and is to be replaced on the same machine.
    let is_added = |members: &Members| {
        let own = members.iter().find(is_own);
        own.is_some_and(|own| {
            join.replaced.is_none() || [0, directory_id.get()].contains(&own.instance)
        })
    };
    if !is_added(&found.members) {
        let dialer = Dialer::of_applicant(Some(asked.cluster_id), asked.origin_state, tls.clone());
        let id = ids::member_id(own_urls, &found.index.to_string()).get();
        let peer_urls = own_texts.clone();
        let add = match &join.replaced {
            None => MemberChange::Add {
                id,
                peer_urls,
                is_learner: false,
            },
            Some(name) => MemberChange::Replace {
                removed: failed_member(&dialer, &found.members, name).await?.get(),
                id,
                peer_urls,
            },
        };
        found = match change(&dialer, &found.members, &add).await {
            Ok(changed) => changed,
            // An earlier attempt, whose answer was lost, may have succeeded.
            Err(refused) => match ask(&join.urls, tls).await {
                Ok((again, found)) if again == asked && is_added(&found.members) => found,
                _ => return Err(refused),
            },
        };
    }
    let own = found.members.iter().find(is_own);
    Ok(Joined {
        cluster_id: asked.cluster_id,
        origin_state: asked.origin_state,
        member_id: MemberId(own.expect("it was found or added").id),
        members: found.members,
    })
}

/// Returns the ID of a member that does not answer.
async fn failed_member(
    dialer: &Dialer,
    members: &Members,
    name: &str,
) -> Result<MemberId, JoinError> {
    let is_meant = |member: &&Member| member.name == name || format!("{:x}", member.id) == name;
    let Some(member) = members.iter().find(is_meant) else {
        let known = members.iter().map(|member| member.name.as_str());
        return Err(JoinError::NotReplaced {
            name: name.to_owned(),
            known: known.collect::<Vec<_>>().join(", "),
        });
    };
    let mut rpc = dialer.dial(name, &member.peer_urls).rpc();
    let answer = clock::timeout(ALIVE_TIMEOUT, rpc.members(MembersRequest {})).await;
    match answer {
        Ok(Ok(_)) => Err(JoinError::IsRunning {
            name: name.to_owned(),
        }),
        _ => Ok(MemberId(member.id)),
    }
}

/// Sends a change to the leader.
async fn change(
    dialer: &Dialer,
    members: &Members,
    change: &MemberChange,
) -> Result<Changed, JoinError> {
    let deadline = clock::now() + LEADER_TIMEOUT;
    loop {
        for member in members.iter() {
            let mut rpc = dialer.dial(&member.name, &member.peer_urls).rpc();
            let call = rpc.change_members(member_request(change, RULES));
            match clock::timeout(ANSWER_TIMEOUT, call).await {
                Ok(Ok(answer)) => match member_result(answer.into_inner().result) {
                    // The leader may not have noticed the failure yet.
                    Err(NodeError::Refused(IS_RUNNING)) if clock::now() < deadline => {}
                    result => return Ok(result?),
                },
                Ok(Err(status)) if status.code() == Code::Unimplemented => {
                    return Err(NodeError::NotSupported.into());
                }
                // Other members do not lead, or are down.
                Ok(Err(_)) => {}
                Err(_) => return Err(NodeError::Timeout.into()),
            }
        }
        if clock::now() >= deadline {
            return Err(NodeError::NoLeader.into());
        }
        clock::sleep(LEADER_PAUSE).await;
    }
}

/// Asks the other members in `--initial-cluster` for the members of their cluster, and finds the new
/// member among them.
pub(super) async fn find(
    listed: &InitialCluster,
    tls: Option<Arc<Tls>>,
) -> Result<Joined, JoinError> {
    let others = listed.members.iter();
    let others = others.filter(|member| member.id != listed.member_id);
    let mut urls: Vec<_> = others.flat_map(|member| member.peer_urls.clone()).collect();
    urls.sort();
    let (asked, found) = ask(&urls, tls).await?;
    compare(listed, asked, found.members)
}

/// Returns the members of this member's cluster.
pub(super) async fn members(
    urls: &[Url],
    cluster_id: ClusterId,
    origin_state: OriginState,
    tls: Option<Arc<Tls>>,
) -> Result<Members, JoinError> {
    let (asked, found) = ask(urls, tls).await?;
    if asked.cluster_id != cluster_id {
        return Err(JoinError::OtherCluster {
            found_id: asked.cluster_id,
            cluster_id,
        });
    }
    match judge_origin(origin_state, asked.origin_state) {
        Relation::Same => Ok(found.members),
        _ => Err(JoinError::OtherLineage),
    }
}

/// Returns the first answer.
async fn ask(urls: &[Url], tls: Option<Arc<Tls>>) -> Result<(Asked, Changed), JoinError> {
    let dialer = Dialer::of_applicant(None, OriginState::Missing, tls);
    let mut reason = "it lists no other member".to_owned();
    for url in urls {
        let mut rpc = dialer.dial("", &[url.to_string()]).rpc();
        let answer = clock::timeout(ANSWER_TIMEOUT, rpc.members(MembersRequest {})).await;
        reason = match answer {
            Ok(Ok(answer)) => {
                let answer = answer.into_inner();
                let (cluster_id, origin) = (ClusterId(answer.cluster_id), answer.origin.parse());
                match (members_from_wire(answer), origin) {
                    (Ok(found), Ok(origin_state)) => {
                        return Ok((
                            Asked {
                                cluster_id,
                                origin_state,
                            },
                            found,
                        ));
                    }
                    (Err(status), _) => format!("{url}: {}", status.message()),
                    (_, Err(error)) => format!("{url}: {error}"),
                }
            }
            Ok(Err(status)) => format!("{url}: {}", status.message()),
            Err(_) => format!("{url}: no answer in time"),
        };
        tracing::warn!(reason, "a member does not tell the members of its cluster");
    }
    Err(JoinError::NoAnswer { reason })
}

/// Compares the members of the cluster with those in the flag. Their names don't matter.
fn compare(listed: &InitialCluster, asked: Asked, members: Members) -> Result<Joined, JoinError> {
    let describe = || {
        let urls = members.iter().map(|member| member.peer_urls.join(","));
        urls.collect::<Vec<_>>().join(" ")
    };
    if members.len() != listed.members.len() {
        return Err(JoinError::Count {
            members: describe(),
        });
    }
    let mut member_id = None;
    for member in members.iter() {
        let Some(found) = listed.members.iter().find(|listed| is_same(listed, member)) else {
            return Err(JoinError::Unknown {
                members: describe(),
                urls: member.peer_urls.join(","),
            });
        };
        if found.id == listed.member_id {
            member_id = Some(MemberId(member.id));
        }
    }
    match member_id {
        Some(member_id) => Ok(Joined {
            cluster_id: asked.cluster_id,
            origin_state: asked.origin_state,
            member_id,
            members,
        }),
        None => Err(JoinError::Unknown {
            members: describe(),
            urls: "this one".to_owned(),
        }),
    }
}

/// Whether the URLs of both are equal, or lead to the same addresses.
fn is_same(listed: &InitialMember, member: &Member) -> bool {
    let urls = member.peer_urls.iter().map(|url| Url::parse(url));
    let Ok(urls) = urls.collect::<Result<Vec<_>, _>>() else {
        return false;
    };
    let matches = |url: &Url| {
        let mut listed = listed.peer_urls.iter();
        listed.any(|other| other.is_equivalent(url) || other.resolves_to_same_address(url))
    };
    urls.len() == listed.peer_urls.len() && urls.iter().all(matches)
}

#[cfg(test)]
mod tests {
    use quorate_core::members::{MemberChange, Role};

    use super::*;
    use quorate_config::cli::ClusterState;

    const ASKED: Asked = Asked {
        cluster_id: ClusterId(7),
        origin_state: OriginState::Missing,
    };

    fn listed(urls: &[&str]) -> InitialCluster {
        let members = (1..).zip(urls).map(|(id, url)| InitialMember {
            id: MemberId(id),
            name: format!("n{id}"),
            peer_urls: vec![Url::parse(url).expect("a URL")],
        });
        InitialCluster {
            state: ClusterState::Existing,
            cluster_id: ClusterId(0),
            member_id: MemberId(1),
            members: members.collect(),
        }
    }

    fn cluster(urls: &[&str]) -> Members {
        let members = (11..).zip(urls).map(|(id, url)| Member {
            id,
            role: Role::Voter,
            peer_urls: vec![(*url).to_owned()],
            name: String::new(),
            client_urls: Vec::new(),
            instance: 0,
        });
        let members = members.collect();
        let formed = Members::default().with(&MemberChange::Found { members });
        formed.expect("a new cluster")
    }

    #[test]
    fn finds_the_new_member_by_its_urls() {
        let (new, old) = ("http://127.0.0.1:2380", "http://127.0.0.2:2380");
        let joined = compare(&listed(&[new, old]), ASKED, cluster(&[old, new]));
        let joined = joined.expect("the same members");
        assert_eq!(
            (joined.cluster_id, joined.member_id),
            (ClusterId(7), MemberId(12))
        );
        let error = compare(&listed(&[new, old]), ASKED, cluster(&[old]));
        assert!(matches!(error, Err(JoinError::Count { .. })));
        let other = "http://127.0.0.3:2380";
        for members in [[old, other], [new, other]] {
            let error = compare(&listed(&[new, old]), ASKED, cluster(&members));
            let error = error.expect_err("another member").to_string();
            assert!(error.contains(&format!("no match found for existing member ({other})")));
        }
    }
}
