//! Answers the introductions of other members.

use std::{sync::Arc, time::Duration};

use quorate_core::command::MemberAttributes;
use quorate_node::Node;
use quorate_proto::peer;
use quorate_runtime::clock;
use quorate_storage::{Progress, Provenance};
use tonic::Status;

use super::{Admission, Relation, origin};

/// Time limit for recording an instance in the replicated state.
const NOTE_TIMEOUT: Duration = Duration::from_secs(3);

impl Admission {
    /// Answers a member that has the same history, or none. `node` is that of this member, if it had one
    /// when the call began.
    pub async fn answer(
        &self,
        node: Option<&Arc<Node>>,
        caller: Relation,
        mut request: peer::IntroduceRequest,
    ) -> Result<peer::IntroduceResponse, Status> {
        let provenance = self.peers.provenance();
        let had_joined = self.is_member && !matches!(provenance, Provenance::Undecided(_));
        // Without the node, the answer would be that of a founder.
        if node.is_none() && (had_joined || self.takes_part.is_raised()) {
            return Err(Status::unavailable("this member is starting"));
        }
        if let Relation::Newcomer(data) = caller {
            request.note &= origin::may_join(data, provenance);
        }
        if caller == Relation::Same {
            self.contacts.established(request.member_id);
        }
        let history = node.filter(|node| node.consensus().has_history());
        let member_id = request.member_id;
        let acknowledged = node.map_or(Progress::default(), |node| {
            node.consensus().acknowledged_by(member_id)
        });
        Ok(peer::IntroduceResponse {
            origin: provenance.to_string(),
            is_founding: history.is_none(),
            known_instance: match history {
                Some(node) => self.known_to_cluster(node, request).await?,
                None => self.known_to_founder(&request).await?,
            },
            term: acknowledged.term,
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
    ) -> Result<u64, Status> {
        if let Some(noted) = node.directory_id_of(request.member_id) {
            return Ok(noted);
        }
        // The instance may be in the identity file only: a founder with another directory may have
        // stopped before there was a leader.
        let met = self.met(request.member_id).await;
        match met.filter(|met| *met != request.instance) {
            Some(another) => Ok(another),
            None if request.note => note(node, request).await,
            None => Ok(0),
        }
    }

    async fn known_to_founder(&self, request: &peer::IntroduceRequest) -> Result<u64, Status> {
        let (member_id, instance) = (request.member_id, request.instance);
        if !request.note {
            return Ok(self.met(member_id).await.unwrap_or(0));
        }
        let mut directory = self.directory.lock().await;
        let noted = directory.record_founder(member_id, instance).await;
        noted.map_err(|error| Status::unavailable(error.to_string()))
    }

    /// Returns the instance that this member has recorded for another one.
    pub async fn instance_of(&self, node: Option<&Arc<Node>>, member_id: u64) -> Option<u64> {
        let noted = node.and_then(|it| it.directory_id_of(member_id));
        noted.or(self.met(member_id).await)
    }

    async fn met(&self, member_id: u64) -> Option<u64> {
        let directory = self.directory.lock().await;
        directory.identity().founders.get(&member_id).copied()
    }
}

/// Records the instance in the replicated state, unless there is another one. Returns the recorded
/// instance, or 0 if it cannot be determined now.
async fn note(node: &Arc<Node>, request: peer::IntroduceRequest) -> Result<u64, Status> {
    let member_id = request.member_id;
    if node.members().get(member_id).is_none() {
        return Err(Status::not_found("not a member of this cluster"));
    }
    let noted = node.propose_attributes(attributes(request));
    let noted = clock::timeout(NOTE_TIMEOUT, noted).await;
    if let Ok(Err(error)) = noted {
        tracing::debug!(member_id, %error, "cannot record the instance of a member");
    }
    Ok(node.directory_id_of(member_id).unwrap_or(0))
}

pub(super) fn attributes(request: peer::IntroduceRequest) -> MemberAttributes {
    MemberAttributes {
        member_id: request.member_id,
        name: request.name,
        client_urls: request.client_urls,
        instance: request.instance,
    }
}
