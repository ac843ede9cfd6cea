//! Requests to change the members: forwarded to the leader, and answered by it.

use std::sync::Arc;

use bytes::Bytes;
use quorate_core::{
    Command, Error,
    auth::Author,
    codec::{decode_command, encode_command},
    members::{MemberChange, MemberError, Members, Rules},
};
use quorate_ids::{ClusterId, Index, MemberId};
use quorate_net::url::Url;
use quorate_proto::peer::{
    ChangeMembersRequest, ChangeMembersResponse, MembersResponse,
    change_members_response::Result as Answer,
};
use quorate_runtime::clock;
use tonic::{Code, Status};

use super::reconfiguration::{Changed, Reconfiguration};
use crate::{Node, NodeError, RETRY_INTERVAL};

impl Node {
    /// Changes the members, and returns them after this member has applied the change.
    ///
    /// # Errors
    /// [`NodeError::Refused`] with a [`MemberError`], [`NodeError::NotSupported`],
    /// [`NodeError::Timeout`] and [`NodeError::LeaderFailed`]. After the last two, the change may still
    /// be made.
    pub async fn change_members(
        &self,
        change: &MemberChange,
        rules: Rules,
    ) -> Result<Members, NodeError> {
        let request = request(change, rules);
        let changed = async {
            loop {
                let leader = self.consensus.leaders.current().leader;
                let changed = match leader {
                    None => {
                        self.consensus.leaders.wait_for_leader().await;
                        continue;
                    }
                    Some(id) if id == self.member_id() => {
                        self.reconfiguration.change(change, rules).await
                    }
                    Some(id) => self.forward(id, request.clone()).await,
                };
                match changed {
                    Err(NodeError::NotLeader) => clock::sleep(RETRY_INTERVAL).await,
                    changed => return changed,
                }
            }
        };
        let changed = self.stopping.unless_raised(changed);
        let changed = clock::timeout(self.limits().request_timeout, changed).await;
        let Changed { members, index } = match changed {
            Ok(Some(changed)) => changed?,
            Ok(None) => return Err(NodeError::Stopped),
            Err(_) => return Err(NodeError::Timeout),
        };
        // A removed member may not get the entry.
        if members.get(self.member_id().get()).is_some() {
            let applied = self.applied(index);
            let _ = clock::timeout(self.limits().request_timeout, applied).await;
        }
        Ok(members)
    }

    async fn forward(
        &self,
        leader: MemberId,
        request: ChangeMembersRequest,
    ) -> Result<Changed, NodeError> {
        let peer = self.peers.get(leader).ok_or(NodeError::NotLeader)?;
        let mut rpc = peer.rpc();
        let answer = match rpc.change_members(request).await {
            Ok(answer) => answer.into_inner().result,
            Err(status) if status.code() == Code::FailedPrecondition => {
                return Err(NodeError::NotLeader);
            }
            Err(_) => return Err(NodeError::LeaderFailed),
        };
        result(answer)
    }
}

/// Encodes a request for the leader.
pub fn request(change: &MemberChange, rules: Rules) -> ChangeMembersRequest {
    ChangeMembersRequest {
        command: encode(change),
        is_strict: rules.is_strict,
        learners_max: rules.learners_max as u64,
        root_password: None,
    }
}

/// Decodes the leader's answer.
///
/// # Errors
/// [`NodeError::Refused`], and [`NodeError::LeaderFailed`] for a malformed answer.
pub fn result(answer: Option<Answer>) -> Result<Changed, NodeError> {
    match answer {
        Some(Answer::Members(response)) => {
            members_from_wire(response).map_err(|_| NodeError::LeaderFailed)
        }
        Some(Answer::Refusal(code)) => {
            let error = MemberError::from_code(code).ok_or(NodeError::LeaderFailed)?;
            Err(Error::from(error).into())
        }
        None => Err(NodeError::LeaderFailed),
    }
}

/// Answers a request that another member has forwarded.
pub(crate) async fn answer(
    reconfiguration: &Arc<Reconfiguration>,
    cluster_id: ClusterId,
    request: ChangeMembersRequest,
) -> Result<ChangeMembersResponse, Status> {
    let rules = Rules {
        is_strict: request.is_strict,
        learners_max: request.learners_max as usize,
    };
    let change = decode(&request.command)?;
    if !is_request(&change) {
        return Err(Status::invalid_argument("not a request of an operator"));
    }
    let result = match reconfiguration.change(&change, rules).await {
        Ok(changed) => Answer::Members(to_wire(Some(cluster_id), &changed)),
        Err(NodeError::Refused(Error::Member(error))) => Answer::Refusal(error.code()),
        Err(error @ NodeError::NotLeader) => {
            return Err(Status::failed_precondition(error.to_string()));
        }
        // The answer of a leader that does not know this call at all.
        Err(error @ NodeError::NotSupported) => {
            return Err(Status::unimplemented(error.to_string()));
        }
        Err(error) => return Err(Status::unavailable(error.to_string())),
    };
    Ok(ChangeMembersResponse {
        result: Some(result),
    })
}

/// Whether an operator may request this change. Its peer URLs must be valid, because all members use
/// them.
fn is_request(change: &MemberChange) -> bool {
    match change {
        MemberChange::Add { peer_urls, .. }
        | MemberChange::Replace { peer_urls, .. }
        | MemberChange::Update { peer_urls, .. } => {
            !peer_urls.is_empty() && peer_urls.iter().all(|url| Url::parse(url).is_ok())
        }
        MemberChange::Remove { .. } | MemberChange::Promote { .. } => true,
        MemberChange::Found { .. }
        | MemberChange::GrantVote { .. }
        | MemberChange::RemoveOthers { .. } => false,
    }
}

/// Encodes the members as the change that would create them.
pub fn to_wire(cluster_id: Option<ClusterId>, changed: &Changed) -> MembersResponse {
    let members = changed.members.iter().cloned().collect();
    MembersResponse {
        cluster_id: ClusterId::or_zero(cluster_id),
        members: encode(&MemberChange::Found { members }),
        index: changed.index.get(),
        origin: String::new(),
    }
}

/// Decodes the members in a response.
///
/// # Errors
/// The response is malformed.
pub fn members_from_wire(response: MembersResponse) -> Result<Changed, Status> {
    let malformed = |error: MemberError| Status::invalid_argument(error.to_string());
    let members = Members::default().with(&decode(&response.members)?);
    Ok(Changed {
        members: members.map_err(malformed)?,
        index: Index(response.index),
    })
}

fn encode(change: &MemberChange) -> Bytes {
    let mut encoded = Vec::new();
    encode_command(
        &Author::Member,
        &Command::Members(change.clone()),
        &mut encoded,
    );
    encoded.into()
}

fn decode(command: &Bytes) -> Result<MemberChange, Status> {
    match decode_command(command) {
        Ok((Author::Member, Command::Members(change))) => Ok(change),
        _ => Err(Status::invalid_argument("not a change of the members")),
    }
}
