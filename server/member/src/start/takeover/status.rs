//! Tells other members how far this one is in a takeover, and records which of them have called it.

use std::{
    collections::BTreeSet,
    convert::Infallible,
    future,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll},
};

use quorate_admission::{Admission, status_to_wire};
use quorate_founding::{
    InitialData, OriginState, RaftState,
    takeover::{self, EtcdLog, UNDECIDED},
};
use quorate_ids::{ClusterId, MemberId};
use quorate_net::{GrpcServices, RequestBody};
use quorate_proto::{
    peer::{
        StandingRequest, StandingResponse, peer_server,
        takeover_server::{self, TakeoverServer},
    },
    refusal::Refusal,
};
use quorate_replication::peers::Claim;
use quorate_storage::Owner;
use tonic::{
    Request, Response, Status,
    body::Body,
    codegen::{BoxFuture, Service},
    metadata::MetadataMap,
    server::NamedService,
};

use crate::stage::Stage;

/// Limits the memory for callers that invent IDs.
const CALLERS_MAX: usize = 1024;

/// How far this member is.
pub(in crate::start) enum TakeoverStatus {
    /// It has not chosen its data directory yet. As a founder, it would have this ID.
    Undecided(MemberId),
    /// It has no data and no identity. As a founder, it would have these IDs.
    Empty(ClusterId, MemberId),
    /// It reads the data of etcd.
    Reading(Callers),
    /// It has read the data, and checks whether it may go on alone. It tells the others no more than while it reads.
    Forcing(Callers, MemberId),
    /// It has read the log, which etcd may still change.
    Read(Callers, Owner, EtcdLog),
    /// It has an identity. The answers are reports, so etcd must refuse the directory.
    Identified {
        /// That of etcd, if the members choose one of their logs.
        log: Option<EtcdLog>,
        admission: Arc<Admission>,
        stage: Stage,
    },
}

/// The members that have reached the peer port. Clones share the list.
#[derive(Clone, Default)]
pub(in crate::start) struct Callers(Arc<Mutex<BTreeSet<(ClusterId, MemberId)>>>);

impl Callers {
    /// The callers that belong to this cluster.
    pub(super) fn of(&self, cluster_id: ClusterId) -> BTreeSet<MemberId> {
        let all = self.lock();
        all.iter()
            .filter(|it| it.0 == cluster_id)
            .map(|it| it.1)
            .collect()
    }

    fn add(&self, claim: Claim) {
        let mut all = self.lock();
        if all.len() >= CALLERS_MAX {
            all.clear();
        }
        all.extend(claim.cluster_id.zip(claim.member_id));
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<(ClusterId, MemberId)>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

/// Stands in for the service `Peer` until the member has an identity, so that the calls of a leader count.
#[derive(Clone)]
struct StandIn {
    callers: Callers,
    /// `None` until the member has read it from the data of etcd.
    own_id: Option<MemberId>,
}

impl NamedService for StandIn {
    const NAME: &'static str = peer_server::SERVICE_NAME;
}

impl Service<http::Request<RequestBody>> for StandIn {
    type Response = http::Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Self::Response, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<RequestBody>) -> Self::Future {
        let claim = Claim::of(&MetadataMap::from_headers(request.into_parts().0.headers));
        self.callers.add(claim);
        let refusal = Status::from(Refusal::NotJoined);
        let refusal = match self.own_id {
            Some(own_id) => claim.refuse(own_id, refusal),
            None => refusal,
        };
        Box::pin(future::ready(Ok(refusal.into_http())))
    }
}

impl TakeoverStatus {
    /// The services of the peer port.
    pub(in crate::start) fn services(self) -> GrpcServices {
        let stand_in = |callers: &Callers, own_id| {
            let callers = callers.clone();
            GrpcServices::default().with(StandIn { callers, own_id })
        };
        let services = match &self {
            Self::Undecided(own_id) | Self::Empty(_, own_id) => {
                stand_in(&Callers::default(), Some(*own_id))
            }
            Self::Reading(callers) => stand_in(callers, None),
            Self::Forcing(callers, own_id) => stand_in(callers, Some(*own_id)),
            Self::Read(callers, owner, _) => stand_in(callers, Some(owner.member_id)),
            Self::Identified { .. } => GrpcServices::default(),
        };
        services.with(TakeoverServer::new(self))
    }
}

/// The status of a member without data.
fn unidentified(cluster_id: ClusterId, member_id: MemberId) -> takeover::Status {
    takeover::Status {
        cluster_id,
        member_id,
        origin_state: OriginState::Undecided(InitialData::Empty),
        directory_id: None,
        directories: Default::default(),
        log: None,
        members: None,
        chosen: None,
        raft: RaftState::NotStarted,
    }
}

#[tonic::async_trait]
impl takeover_server::Takeover for TakeoverStatus {
    async fn standing(
        &self,
        request: Request<StandingRequest>,
    ) -> Result<Response<StandingResponse>, Status> {
        let claim = Claim::of(request.metadata());
        let status = match self {
            Self::Undecided(_) => {
                let reason = Status::unavailable("it is checking its generation; see its log");
                return Err(Refusal::NotJoined.mark(reason));
            }
            Self::Empty(cluster_id, member_id) => unidentified(*cluster_id, *member_id),
            // The peer URL of a lost member may now point to this one.
            Self::Forcing(_, own_id) if claim.member_id == Some(*own_id) => {
                return Err(Refusal::OwnCall.into());
            }
            Self::Reading(callers) | Self::Forcing(callers, _) => {
                callers.add(claim);
                return Err(Refusal::ReadingEtcd.into());
            }
            Self::Read(callers, owner, log) => {
                callers.add(claim);
                takeover::Status {
                    origin_state: UNDECIDED,
                    log: Some(log.clone()),
                    ..unidentified(owner.cluster_id, owner.member_id)
                }
            }
            Self::Identified {
                log,
                admission,
                stage,
            } => admission.status(stage.any_node(), log.clone()),
        };
        Ok(Response::new(status_to_wire(&status)))
    }
}
