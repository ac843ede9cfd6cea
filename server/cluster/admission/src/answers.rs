//! Answers the introductions of other members.

use std::{sync::Arc, time::Duration};

use quorate_core::command::MemberAttributes;
use quorate_founding::{
    introduction::{Introduction, Peer, Reply},
    lineage::Relation,
};
use quorate_ids::{DirectoryId, MemberId};
use quorate_node::Node;
use quorate_proto::{peer, refusal::Refusal};
use quorate_runtime::clock;
use quorate_storage::Progress;
use tonic::Status;

use super::{Admission, status::raft_state};

/// Time limit for recording a directory ID in the replicated state.
const NOTE_TIMEOUT: Duration = Duration::from_secs(3);

impl Admission {
    /// Answers a member that has the same lineage, or none. `node` is that of this member, if it had one
    /// when the call began.
    pub async fn answer(
        &self,
        node: Option<&Arc<Node>>,
        caller: Relation,
        request: peer::IntroduceRequest,
    ) -> Result<peer::IntroduceResponse, Status> {
        let (member_id, directory_id) =
            (MemberId(request.member_id), DirectoryId(request.instance));
        if caller == Relation::Same {
            self.note_address(member_id, &request.address);
        }
        let in_identity = self.stored().founders.get(&member_id).copied();
        let origin_state = self.origin_state();
        let own = Peer {
            origin_state,
            raft: raft_state(node),
            has_joined: self.is_member && origin_state.has_lineage() || self.takes_part.is_raised(),
            in_state: node.and_then(|node| node.directory_id_of(member_id)),
            in_identity,
        };
        let introduction = Introduction {
            caller,
            directory_id,
            wants_note: request.note,
            has_etcd_data: request.has_etcd_data,
        };
        let acknowledged = node.map_or(Progress::default(), |node| {
            node.consensus().acknowledged.by(member_id)
        });
        let (is_founding, known) = match (own.reply(introduction), node) {
            (Reply::Starting, _) | (Reply::NoteInState, None) => {
                return Err(Refusal::Starting.into());
            }
            (Reply::AsFounder(known), _) => (true, known),
            (Reply::AsCluster(known), _) => (false, known),
            (Reply::NoteInIdentity, _) => {
                let mut directory = self.directory.lock().await;
                let noted = directory.record_founder(member_id, directory_id).await;
                let noted = noted.map_err(|error| Status::unavailable(error.to_string()))?;
                self.stored().founders.insert(member_id, noted);
                (true, Some(noted))
            }
            (Reply::NoteInState, Some(node)) => (false, note(node, request).await?),
        };
        if caller == Relation::Same {
            self.contacts.established(member_id);
        }
        Ok(peer::IntroduceResponse {
            origin: origin_state.to_string(),
            address: self.announced(),
            is_founding,
            known_instance: DirectoryId::or_zero(known),
            term: acknowledged.term.get(),
            last_log_id: acknowledged.last.map(|last| peer::LogId {
                term: last.term,
                index: last.index,
            }),
        })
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
