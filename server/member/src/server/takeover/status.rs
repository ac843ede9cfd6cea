//! What a member tells those that take over a cluster of etcd.

use std::sync::Arc;

use quorate_admission::Admission;
use quorate_core::members::Members;
use quorate_ids::{ClusterId, DirectoryId, Index, MemberId};
use quorate_net::GrpcServices;
use quorate_node::{Changed, members_from_wire, members_to_wire};
use quorate_proto::peer::{
    self, StandingRequest, StandingResponse,
    takeover_server::{self, TakeoverServer},
};
use quorate_replication::peers::Claim;
use quorate_snapshot::WalPosition;
use quorate_storage::{Identity, InitialData, Origin, OriginState, Owner};
use tonic::{Request, Response, Status};

use crate::{import::EtcdLog, stage::Stage};

/// How far this member is. Every member answers, because others may be switched much later.
pub(in crate::server) enum TakeoverStatus {
    /// It reads the data of etcd.
    Reading,
    /// It has read the log, which etcd may still change.
    Read(Owner, EtcdLog),
    /// It has an identity. The answers are reports, so etcd must refuse the directory.
    Identified {
        /// That of etcd, if the members choose one of their logs.
        log: Option<EtcdLog>,
        identity: Box<Identity>,
        admission: Arc<Admission>,
        stage: Stage,
    },
}

/// The answer of another member.
#[derive(Clone, Debug)]
pub(super) struct Answer {
    pub(super) cluster_id: ClusterId,
    pub(super) member_id: MemberId,
    pub(super) origin_state: OriginState,
    /// The directory ID that it has recorded for the asking member.
    pub(super) known_directory: Option<DirectoryId>,
    pub(super) log: Option<EtcdLog>,
    /// Whether etcd can no longer change that log.
    pub(super) is_report: bool,
    /// The members of the cluster, if it has its state.
    pub(super) members: Option<Members>,
    pub(super) takes_part: bool,
}

impl TakeoverStatus {
    /// The service of the peer port.
    pub(in crate::server) fn services(self) -> GrpcServices {
        GrpcServices::default().with(TakeoverServer::new(self))
    }

    async fn answer(&self, caller_id: Option<MemberId>) -> Option<StandingResponse> {
        let (log, identity, admission, node) = match self {
            Self::Reading => return None,
            Self::Read(owner, log) => {
                return Some(StandingResponse {
                    cluster_id: owner.cluster_id.get(),
                    member_id: owner.member_id.get(),
                    origin: OriginState::Undecided(InitialData::Etcd).to_string(),
                    log: Some(log_to_wire(log)),
                    ..StandingResponse::default()
                });
            }
            Self::Identified {
                log,
                identity,
                admission,
                stage,
            } => (log.as_ref(), identity, admission, stage.any_node()),
        };
        let origin_state = admission.origin_state();
        let own_origin = Origin {
            data: InitialData::Etcd,
            nonce: identity.directory_id.get(),
        };
        let chosen_log = log.filter(|_| origin_state == OriginState::Known(own_origin));
        let members = node.map(|node| node.members()).filter(|it| !it.is_empty());
        let members = members.as_ref().or(chosen_log.map(|log| &log.after));
        let known = match caller_id {
            Some(id) => admission.directory_id_of(node, id).await,
            None => None,
        };
        Some(StandingResponse {
            cluster_id: identity.owner.cluster_id.get(),
            member_id: identity.owner.member_id.get(),
            origin: origin_state.to_string(),
            known_instance: DirectoryId::or_zero(known),
            instance: identity.directory_id.get(),
            members: members.map(to_wire),
            takes_part: node.is_some(),
            log: log.map(log_to_wire),
        })
    }
}

#[tonic::async_trait]
impl takeover_server::Takeover for TakeoverStatus {
    async fn standing(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<StandingResponse>, Status> {
        let caller_id = Claim::of(request.metadata()).member_id;
        let answer = self.answer(caller_id).await.map(Response::new);
        answer.ok_or_else(|| Status::unavailable("this member is reading the data of etcd"))
    }
}

impl Answer {
    /// Returns `None` if the response is malformed.
    pub(super) fn from_wire(wire: StandingResponse) -> Option<Self> {
        Some(Self {
            cluster_id: ClusterId(wire.cluster_id),
            member_id: MemberId(wire.member_id),
            origin_state: wire.origin.parse().ok()?,
            known_directory: DirectoryId::unless_zero(wire.known_instance),
            log: wire.log.and_then(log_from_wire),
            is_report: wire.instance != 0,
            members: wire.members.and_then(from_wire),
            takes_part: wire.takes_part,
        })
    }
}

fn to_wire(members: &Members) -> peer::MembersResponse {
    let members = members.clone();
    members_to_wire(
        None,
        &Changed {
            members,
            index: Index(0),
        },
    )
}

fn from_wire(wire: peer::MembersResponse) -> Option<Members> {
    Some(members_from_wire(wire).ok()?.members)
}

fn log_to_wire(log: &EtcdLog) -> peer::EtcdLog {
    let WalPosition { term, index } = log.last;
    peer::EtcdLog {
        last: Some(peer::LogId { term, index }),
        before: Some(to_wire(&log.before)),
        after: Some(to_wire(&log.after)),
    }
}

fn log_from_wire(wire: peer::EtcdLog) -> Option<EtcdLog> {
    let peer::LogId { term, index } = wire.last?;
    Some(EtcdLog {
        last: WalPosition { term, index },
        before: from_wire(wire.before?)?,
        after: from_wire(wire.after?)?,
    })
}
