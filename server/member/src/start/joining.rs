//! Finds the cluster that a new member joins (docs/etcd/membership.md §4).

use std::time::Duration;

use quorate_config::{InitialCluster, JoinConfig, ids};
use quorate_core::members::{Member, MemberChange, Members, Rules};
use quorate_founding::{
    OriginState,
    joining::{self, Step},
    lineage::{self, Relation},
};
use quorate_ids::{ClusterId, DirectoryId, MemberId};
use quorate_net::url::Url;
use quorate_node::{Changed, NodeError, member_request, member_result, members_from_wire};
use quorate_proto::{
    peer::{ChangeMembersRequest, MembersRequest},
    refusal::Refusal,
};
use quorate_replication::peers::{Dialer, Outgoing};
use quorate_runtime::clock;
use tonic::Status;

use super::RootPassword;

mod error;
mod listing;

use error::IS_RUNNING;
pub(super) use error::JoinError;

/// A learner that replaces a learner changes neither a majority nor the number of learners.
const LEARNER_FOR_LEARNER: Rules = Rules {
    is_strict: false,
    learners_max: usize::MAX,
};

/// Time limit for the answer of each member.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// How long to wait for a sign of life of a member that is to be replaced.
const ALIVE_TIMEOUT: Duration = Duration::from_secs(2);

/// How long to look for the leader.
const LEADER_TIMEOUT: Duration = Duration::from_secs(10);

/// Pause before the members are asked again which one leads.
const LEADER_PAUSE: Duration = Duration::from_millis(200);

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

impl Asked {
    fn check_cluster(self, cluster_id: ClusterId) -> Result<(), JoinError> {
        match self.cluster_id {
            found_id if found_id == cluster_id => Ok(()),
            found_id => Err(JoinError::OtherCluster {
                found_id,
                cluster_id,
            }),
        }
    }

    fn joined(self, member_id: MemberId, members: Members) -> Joined {
        Joined {
            cluster_id: self.cluster_id,
            origin_state: self.origin_state,
            member_id,
            members,
        }
    }
}

/// Adds this member to a running cluster, possibly in place of a failed member. `directory_id` identifies
/// its data directory.
pub(super) async fn join(
    join: &JoinConfig,
    own_urls: &[Url],
    directory_id: DirectoryId,
    outgoing: Outgoing,
    root_password: Option<&RootPassword>,
) -> Result<Joined, JoinError> {
    let (peer_urls, replaced) = (sorted_texts(own_urls), join.replaced.as_deref());
    let answer = ask(&join.urls, outgoing.clone()).await?;
    enter(
        answer,
        &join.urls,
        own_urls,
        Some(join),
        outgoing,
        root_password,
        |members| joining::decide(members, &peer_urls, directory_id, replaced),
    )
    .await
}

/// Like [`join`], for a cluster whose ID is known, and at the `place` that the caller chooses.
pub(super) async fn join_as(
    urls: &[String],
    cluster_id: ClusterId,
    own_urls: &[Url],
    outgoing: &Outgoing,
    root_password: Option<&RootPassword>,
    place: impl Fn(&Members) -> Step<'_>,
) -> Result<Joined, JoinError> {
    let urls: Vec<Url> = urls.iter().flat_map(|url| Url::parse(url)).collect();
    let answer = ask(&urls, outgoing.clone()).await?;
    answer.0.check_cluster(cluster_id)?;
    enter(
        answer,
        &urls,
        own_urls,
        None,
        outgoing.clone(),
        root_password,
        place,
    )
    .await
}

/// Takes a place in the cluster that has answered at `urls`. `flags` are those of `--join`.
async fn enter(
    (asked, found): (Asked, Changed),
    urls: &[Url],
    own_urls: &[Url],
    flags: Option<&JoinConfig>,
    outgoing: Outgoing,
    root_password: Option<&RootPassword>,
    place: impl Fn(&Members) -> Step<'_>,
) -> Result<Joined, JoinError> {
    let replaced = flags.and_then(|it| it.replaced.as_deref());
    let is_learner = flags.is_some_and(|it| it.is_learner);
    let dialer = Dialer::of_applicant(Some(asked.cluster_id), asked.origin_state, outgoing.clone());
    let leader = Leader {
        dialer: &dialer,
        members: &found.members,
        root_password,
    };
    let id = ids::member_id(own_urls, &found.index.to_string()).get();
    let peer_urls = sorted_texts(own_urls);
    let step = place(&found.members);
    let with_steps = |error: JoinError| error.with_steps_for_root(step, own_urls, is_learner);
    let added = |peer_urls| MemberChange::Add {
        id,
        peer_urls,
        is_learner,
    };
    let add = match step {
        Step::Listed(member_id) => return Ok(asked.joined(member_id, found.members)),
        Step::Add => added(peer_urls),
        Step::Replace(failed) => {
            let name = replaced.unwrap_or(&failed.name);
            check_has_failed(&dialer, failed, name).await?;
            if is_learner {
                let removed = remove_learner(&leader, failed, name).await;
                removed.map_err(with_steps)?;
                added(peer_urls)
            } else {
                voter_in_place_of(failed, id, peer_urls)
            }
        }
        Step::NoSuchMember => {
            let known: Vec<&str> = found.members.iter().map(|it| it.name.as_str()).collect();
            let (name, known) = (replaced.unwrap_or_default().to_owned(), known.join(", "));
            return Err(JoinError::NotReplaced { name, known });
        }
    };
    let refused = match leader.change(&add, rules(flags)).await {
        Ok(changed) => {
            if let (MemberChange::Replace { removed, .. }, None) = (add, replaced) {
                tracing::warn!(
                    code = "member-replaced",
                    replaced_id = format!("{removed:x}"),
                    "this member had no data, and has replaced the one with its name or URL, whose \
                     directory cannot be used any more; if that was not lost, check --data-dir"
                );
            }
            return Ok(asked.joined(MemberId(id), changed.members));
        }
        Err(refused) => refused,
    };
    // An earlier attempt, whose answer was lost, may have succeeded.
    if let Ok((again, found)) = ask(urls, outgoing).await
        && again == asked
        && let Step::Listed(member_id) = place(&found.members)
    {
        return Ok(asked.joined(member_id, found.members));
    }
    Err(with_steps(refused))
}

/// The rules by which the leader judges a new member with these flags.
fn rules(flags: Option<&JoinConfig>) -> Rules {
    match flags {
        Some(flags) if flags.is_learner && flags.replaced.is_some() => LEARNER_FOR_LEARNER,
        _ => Rules {
            is_strict: true,
            learners_max: flags.map_or(0, |it| it.learners_max),
        },
    }
}

/// Makes room for a new learner. No majority changes, so this need not be one step with the addition.
async fn remove_learner(leader: &Leader<'_>, failed: &Member, name: &str) -> Result<(), JoinError> {
    if failed.is_voter() {
        let name = name.to_owned();
        return Err(JoinError::IsVoter { name });
    }
    let remove = MemberChange::Remove { id: failed.id };
    // It may have been promoted in the meantime.
    let rules = Rules {
        is_strict: true,
        ..LEARNER_FOR_LEARNER
    };
    leader.change(&remove, rules).await.map(drop)
}

fn voter_in_place_of(failed: &Member, id: u64, peer_urls: Vec<String>) -> MemberChange {
    if !failed.is_voter() {
        tracing::warn!(
            code = "learner-replaced",
            "this member replaces a learner, but will vote; for a learner, add --serve-as-learner (if it \
             has joined already, remove it first, move its directory away, and use only --join)"
        );
    }
    MemberChange::Replace {
        removed: failed.id,
        id,
        peer_urls,
    }
}

/// Returns peer URLs as the replicated state has them.
pub(super) fn sorted_texts(urls: &[Url]) -> Vec<String> {
    let mut texts: Vec<_> = urls.iter().map(ToString::to_string).collect();
    texts.sort();
    texts
}

/// Checks that the member which the operator calls `name` does not answer.
async fn check_has_failed(dialer: &Dialer, member: &Member, name: &str) -> Result<(), JoinError> {
    let mut rpc = dialer.dial(name, &member.peer_urls).dialed().await.rpc();
    match clock::timeout(ALIVE_TIMEOUT, rpc.members(MembersRequest {})).await {
        Ok(Ok(_)) => Err(JoinError::IsRunning {
            name: name.to_owned(),
        }),
        _ => Ok(()),
    }
}

/// The way to the leader, which is one of the `members`.
struct Leader<'a> {
    dialer: &'a Dialer,
    members: &'a Members,
    root_password: Option<&'a RootPassword>,
}

impl Leader<'_> {
    /// Requests a change. Root's password is sent only to a leader that asks for it.
    async fn change(&self, change: &MemberChange, rules: Rules) -> Result<Changed, JoinError> {
        let mut request = member_request(change, rules);
        match (self.send(&request).await, self.root_password) {
            (Err(JoinError::NeedsRoot { .. }), Some(password)) => {
                request.root_password = Some(password.0.clone());
                self.send(&request).await
            }
            (answer, _) => answer,
        }
    }

    async fn send(&self, request: &ChangeMembersRequest) -> Result<Changed, JoinError> {
        let deadline = clock::now() + LEADER_TIMEOUT;
        loop {
            for member in self.members.iter() {
                let peer = self.dialer.dial(&member.name, &member.peer_urls);
                let mut rpc = peer.dialed().await.rpc();
                match clock::timeout(ANSWER_TIMEOUT, rpc.change_members(request.clone())).await {
                    Ok(Ok(answer)) => match member_result(answer.into_inner().result) {
                        // The leader may not have noticed the failure yet.
                        Err(NodeError::Refused(IS_RUNNING)) if clock::now() < deadline => {}
                        result => return Ok(result?),
                    },
                    Ok(Err(status)) if Refusal::of(&status) == Some(Refusal::NeedsRoot) => {
                        return Err(match request.root_password {
                            Some(_) => JoinError::WrongRootPassword,
                            None => JoinError::NeedsRoot {
                                steps: String::new(),
                            },
                        });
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
}

/// Asks the other members in `--initial-cluster` for the members of their cluster, and finds the new
/// member among them.
pub(super) async fn find(listed: &InitialCluster, outgoing: Outgoing) -> Result<Joined, JoinError> {
    let others = listed.members.iter();
    let others = others.filter(|member| member.id != listed.member_id);
    let mut urls: Vec<_> = others.flat_map(|member| member.peer_urls.clone()).collect();
    urls.sort();
    let (asked, found) = ask(&urls, outgoing).await?;
    let member_id = listing::own_id(listed, &found.members).await?;
    Ok(asked.joined(member_id, found.members))
}

/// Returns the members of this member's cluster.
pub(super) async fn members(
    urls: &[Url],
    cluster_id: ClusterId,
    origin_state: OriginState,
    outgoing: Outgoing,
) -> Result<Members, JoinError> {
    let (asked, found) = ask(urls, outgoing).await?;
    asked.check_cluster(cluster_id)?;
    match lineage::judge(origin_state, asked.origin_state) {
        Relation::Same => Ok(found.members),
        _ => Err(JoinError::OtherLineage),
    }
}

/// Returns the first answer.
async fn ask(urls: &[Url], outgoing: Outgoing) -> Result<(Asked, Changed), JoinError> {
    let dialer = Dialer::of_applicant(None, OriginState::Missing, outgoing);
    let mut reasons = Vec::new();
    let mut remedy = "--initial-cluster or --join must contain the peer URL of a running member";
    for url in urls {
        let mut rpc = dialer.dial("", &[url.to_string()]).dialed().await.rpc();
        let answer = clock::timeout(ANSWER_TIMEOUT, rpc.members(MembersRequest {})).await;
        if matches!(&answer, Ok(Err(status)) if is_without_leader(status)) {
            remedy = "a member runs, but has no leader; start the other members; see docs/recover/lost-quorum.md";
        }
        let reason = match answer {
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
        tracing::warn!(
            code = "members-unknown",
            reason,
            "a member does not tell the members of its cluster"
        );
        reasons.push(reason);
    }
    let reason = match reasons.is_empty() {
        true => "it lists no other member".to_owned(),
        false => reasons.join("; "),
    };
    Err(JoinError::NoAnswer { reason, remedy })
}

/// Whether a running member has answered that it cannot tell its cluster now.
fn is_without_leader(status: &Status) -> bool {
    use Refusal::{NoLeader, NotJoined, Timeout};
    matches!(Refusal::of(status), Some(NotJoined | NoLeader | Timeout))
}
