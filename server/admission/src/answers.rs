//! Answers the introductions of other members.

use std::{sync::Arc, time::Duration};

use quorate_core::command::MemberAttributes;
use quorate_ids::{DirectoryId, MemberId};
use quorate_node::Node;
use quorate_proto::peer;
use quorate_runtime::clock;
use quorate_storage::{OriginState, Progress};
use tonic::Status;

use super::{Admission, Relation, origin};

/// Time limit for recording a directory ID in the replicated state.
const NOTE_TIMEOUT: Duration = Duration::from_secs(3);

impl Admission {
    /// Answers a member that has the same lineage, or none. `node` is that of this member, if it had one
    /// when the call began.
    pub async fn answer(
        &self,
        node: Option<&Arc<Node>>,
        caller: Relation,
        mut request: peer::IntroduceRequest,
    ) -> Result<peer::IntroduceResponse, Status> {
        let origin_state = self.peers.origin_state();
        let had_joined = self.is_member && !matches!(origin_state, OriginState::Undecided(_));
        // Without the node, the answer would be that of a founder.
        if node.is_none() && (had_joined || self.takes_part.is_raised()) {
            return Err(Status::unavailable("this member is starting"));
        }
        if let Relation::Newcomer(data) = caller {
            request.note &= origin::may_join(data, origin_state);
        }
        let member_id = MemberId(request.member_id);
        if caller == Relation::Same {
            self.contacts.established(member_id);
        }
        let led = node.filter(|node| node.consensus().has_had_leader());
        let acknowledged = node.map_or(Progress::default(), |node| {
            node.consensus().acknowledged_by(member_id)
        });
        let known = match led {
            Some(node) => self.known_to_cluster(node, request).await?,
            None => self.known_to_founder(&request).await?,
        };
        Ok(peer::IntroduceResponse {
            origin: origin_state.to_string(),
            is_founding: led.is_none(),
            known_instance: DirectoryId::or_zero(known),
            term: acknowledged.term.get(),
            last_log_id: acknowledged.last.map(|last| peer::LogId {
                term: last.term,
                index: last.index,
            }),
        })
    }

    async fn known_to_cluster(
        &self,
        node: &Arc<Node>,
        request: peer::IntroduceRequest,
    ) -> Result<Option<DirectoryId>, Status> {
        let member_id = MemberId(request.member_id);
        if let Some(noted) = node.directory_id_of(member_id) {
            return Ok(Some(noted));
        }
        // The directory ID may be in the identity file only: a founder with another directory may have
        // stopped before there was a leader.
        let met = self.met(member_id).await;
        match met.filter(|met| *met != DirectoryId(request.instance)) {
            Some(another) => Ok(Some(another)),
            None if request.note => note(node, request).await,
            None => Ok(None),
        }
    }

    async fn known_to_founder(
        &self,
        request: &peer::IntroduceRequest,
    ) -> Result<Option<DirectoryId>, Status> {
        let (member_id, directory_id) =
            (MemberId(request.member_id), DirectoryId(request.instance));
        if !request.note {
            return Ok(self.met(member_id).await);
        }
        let mut directory = self.directory.lock().await;
        let noted = directory.record_founder(member_id, directory_id).await;
        noted
            .map(Some)
            .map_err(|error| Status::unavailable(error.to_string()))
    }

    /// Returns the directory ID that this member has recorded for another one.
    pub async fn directory_id_of(
        &self,
        node: Option<&Arc<Node>>,
        member_id: MemberId,
    ) -> Option<DirectoryId> {
        let noted = node.and_then(|it| it.directory_id_of(member_id));
        noted.or(self.met(member_id).await)
    }

    async fn met(&self, member_id: MemberId) -> Option<DirectoryId> {
        let directory = self.directory.lock().await;
        directory.identity().founders.get(&member_id).copied()
    }
}

/// Records the directory ID in the replicated state, unless there is another one. Returns the recorded
/// directory ID, or `None` if it cannot be determined now.
async fn note(
    node: &Arc<Node>,
    request: peer::IntroduceRequest,
) -> Result<Option<DirectoryId>, Status> {
    let member_id = request.member_id;
    if node.members().get(member_id).is_none() {
        return Err(Status::not_found("not a member of this cluster"));
    }
    let noted = node.propose_attributes(attributes(request));
    let noted = clock::timeout(NOTE_TIMEOUT, noted).await;
    if let Ok(Err(error)) = noted {
        tracing::debug!(member_id, %error, "cannot record the directory ID of a member");
    }
    Ok(node.directory_id_of(MemberId(member_id)))
}

pub(super) fn attributes(request: peer::IntroduceRequest) -> MemberAttributes {
    MemberAttributes {
        member_id: request.member_id,
        name: request.name,
        client_urls: request.client_urls,
        instance: request.instance,
    }
}
