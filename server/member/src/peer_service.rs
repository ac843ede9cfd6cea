//! The service of the peer port. Checks that the caller belongs to the same cluster, has the
//! same lineage and means this member, and passes each call to raft or to the node.

use std::{
    pin::Pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::Stream;
use quorate_admission::Admission;
use quorate_core::{Version, kv::LeaseId};
use quorate_founding::{InitialData, OriginState, lineage::Relation};
use quorate_ids::{ClusterId, MemberId};
use quorate_node::PeerCalls;
use quorate_probe::probe;
use quorate_proto::{
    insight::{ReportRequest, ReportResponse},
    peer::{self, peer_server},
    refusal::{FORCED_KEY, Refusal},
};
use quorate_replication::{
    peers::{Claim, PEER_MESSAGE_BYTES_MAX, TOO_OLD_REMEDY},
    raft::TracedService,
    values,
};
use quorate_runtime::clock::{self, Instant};
use tonic::{Request, Response, Status, Streaming, metadata::MetadataValue};

use crate::{applicants, stage::Stage};

/// Minimum time between two warnings about callers from a different cluster.
const MISMATCH_WARNING_INTERVAL: Duration = Duration::from_secs(10);

/// One of these warnings.
struct Mismatch {
    code: &'static str,
    message: &'static str,
}

const CLUSTER_ID_MISMATCH: Mismatch = Mismatch {
    code: "cluster-id-mismatch",
    message: "request cluster ID mismatch: all members must be started with the same initial \
              cluster, or restored from the same data; a data directory keeps the cluster ID of its \
              first start, so if a new cluster has never served, bootstrap it again in new directories",
};
const ORIGIN_MISMATCH: Mismatch = Mismatch {
    code: "origin-mismatch",
    message: "request origin mismatch: the caller or this member was restored, bootstrapped \
              again or started with --force-new-cluster; stop the members of \
              the cluster that is no longer wanted, and move their data directories away before they \
              are added again",
};
const EARLY_BUILD: Mismatch = Mismatch {
    code: "peer-too-old",
    message: TOO_OLD_REMEDY,
};
const CALLEE_MISMATCH: Mismatch = Mismatch {
    code: "call-misdirected",
    message: "a call for another member has arrived here; if this lasts, the peer URL of that \
              member leads to this one; correct DNS, or use `etcdctl member update`",
};

/// Implements the protocol between members.
pub(crate) struct PeerService {
    admission: Arc<Admission>,
    stage: Stage,
    cluster_id: ClusterId,
    /// The newest cluster version that this member supports.
    version: Version,
    /// See [`Config::trusts_applicants`](quorate_config::Config::trusts_applicants).
    trusts_applicants: bool,
    next_warning: Mutex<Instant>,
}

/// Creates the service. Until the member takes part in the cluster, it only answers introductions.
pub(crate) fn service(
    cluster_id: ClusterId,
    version: Version,
    trusts_applicants: bool,
    admission: Arc<Admission>,
    stage: Stage,
) -> peer_server::PeerServer<PeerService> {
    let service = PeerService {
        admission,
        stage,
        cluster_id,
        version,
        trusts_applicants,
        next_warning: Mutex::new(Instant::START),
    };
    peer_server::PeerServer::new(service)
        .max_decoding_message_size(PEER_MESSAGE_BYTES_MAX)
        .max_encoding_message_size(PEER_MESSAGE_BYTES_MAX)
}

impl PeerService {
    /// Checks that the caller of a request has the same lineage, or none. A removed member learns from
    /// the error that it must stop.
    fn relation(&self, claim: Claim) -> Result<Relation, Status> {
        if claim.cluster_id != Some(self.cluster_id) {
            self.warn_of_mismatch(claim, CLUSTER_ID_MISMATCH);
            return Err(Refusal::OtherCluster.into());
        }
        let relation = self.admission.relation(self.stage.any_node(), claim);
        let may_be_removed = matches!(
            relation,
            Relation::Same | Relation::Predecessor | Relation::Newcomer(InitialData::Empty)
        );
        if may_be_removed && self.is_removed(claim.member_id) {
            let mut removed = Status::from(Refusal::Removed);
            if relation == Relation::Predecessor {
                let mark = MetadataValue::from_static("1");
                removed.metadata_mut().insert(FORCED_KEY, mark);
            }
            return Err(removed);
        }
        match relation {
            Relation::Same | Relation::Newcomer(_) => Ok(relation),
            Relation::Elder => Err(Refusal::NotJoined.into()),
            Relation::Predecessor | Relation::Stranger => {
                let warning = claim.origin_state.map_or(EARLY_BUILD, |_| ORIGIN_MISMATCH);
                self.warn_of_mismatch(claim, warning);
                Err(Refusal::OtherOrigin.into())
            }
        }
    }

    /// Checks that the caller of a request has the same lineage, and means this member.
    fn check<T>(&self, request: &Request<T>) -> Result<(), Status> {
        let claim = Claim::of(request.metadata());
        let refusal = match self.relation(claim) {
            Ok(Relation::Same) => return self.check_callee(claim),
            Ok(_) => Status::failed_precondition("the caller has not joined a cluster yet"),
            Err(refusal) => refusal,
        };
        Err(claim.refuse(self.admission.member_id(), refusal))
    }

    /// Like [`Self::check`], for a caller that may have no origin yet. It may also mean a removed member,
    /// whose URL this one has got.
    fn check_starting<T>(&self, request: &Request<T>) -> Result<Relation, Status> {
        let claim = Claim::of(request.metadata());
        let relation = self.relation(claim)?;
        if !self.is_removed(claim.callee_id) {
            self.check_callee(claim)?;
        }
        Ok(relation)
    }

    /// Refuses a call that is meant for another member: its caller would count this one twice. That happens
    /// when addresses move between members faster than DNS follows.
    fn check_callee(&self, claim: Claim) -> Result<(), Status> {
        let own_id = self.admission.member_id();
        if !claim.means_another_than(own_id) {
            return Ok(());
        }
        probe!(CallMisdirected);
        // A caller with an outdated list of members needs no correction by the operator.
        if !self.is_removed(claim.callee_id) {
            self.warn_of_mismatch(claim, CALLEE_MISMATCH);
        }
        let refusal = match claim.member_id == Some(own_id) {
            true => Refusal::OwnCall,
            false => Refusal::Misdirected,
        };
        Err(claim.refuse(own_id, refusal.into()))
    }

    fn is_removed(&self, id: Option<MemberId>) -> bool {
        let known = self.stage.any_node().zip(id);
        known
            .is_some_and(|(node, id)| node.with_state(|state| state.members().is_removed(id.get())))
    }

    fn warn_of_mismatch(&self, claim: Claim, Mismatch { code, message }: Mismatch) {
        let mut next = self.next_warning.lock().expect("lock is not poisoned");
        if clock::now() < *next {
            return;
        }
        *next = clock::now() + MISMATCH_WARNING_INTERVAL;

        tracing::warn!(
            code,
            local_cluster_id = format!("{:x}", self.cluster_id),
            remote_cluster_id = claim.cluster_id.map(|id| format!("{id:x}")),
            remote_member_id = claim.member_id.map(|id| format!("{id:x}")),
            local_origin = %self.admission.origin_state(),
            remote_origin = %claim.origin_state.unwrap_or(OriginState::Missing),
            "{message}"
        );
    }

    /// Returns the handler of Raft calls, after a check of the caller.
    fn raft<T>(&self, request: &Request<T>) -> Result<&TracedService, Status> {
        self.check(request)?;
        Ok(&self.stage.node()?.consensus().service)
    }

    /// Returns the handler of other calls, after a check of the caller.
    fn node<T>(&self, request: &Request<T>) -> Result<&PeerCalls, Status> {
        self.check(request)?;
        Ok(self.stage.node()?.peer_calls())
    }
}

type Answers<T> = Pin<Box<dyn Stream<Item = Result<T, Status>> + Send>>;

#[tonic::async_trait]
impl peer_server::Peer for PeerService {
    type AppendStream = Answers<peer::AppendResponse>;
    type SnapshotStream = Answers<peer::SnapshotResponse>;
    type FetchSnapshotStream = Answers<peer::SnapshotRequest>;
    type ProposeStream = Answers<peer::ProposalRefused>;
    type LeaseKeepAliveStream = Answers<peer::KeepAliveResponse>;

    async fn append(
        &self,
        request: Request<Streaming<peer::AppendRequest>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let answers = self.raft(&request)?.append(request);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let answer = self.raft(&request)?.vote(request).await;
        answer.map(Response::new)
    }

    async fn pre_vote(
        &self,
        request: Request<peer::VoteRequest>,
    ) -> Result<Response<peer::VoteResponse>, Status> {
        let answer = self.raft(&request)?.pre_vote(request).await;
        answer.map(Response::new)
    }

    async fn transfer_leader(
        &self,
        request: Request<peer::TransferLeaderRequest>,
    ) -> Result<Response<peer::TransferLeaderResponse>, Status> {
        let answer = self.raft(&request)?.transfer_leader(request).await;
        answer.map(Response::new)
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotRequest>>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let answers = self.raft(&request)?.snapshot(request);
        Ok(Response::new(Box::pin(answers)))
    }

    async fn fetch_snapshot(
        &self,
        request: Request<Streaming<peer::SnapshotResponse>>,
    ) -> Result<Response<Self::FetchSnapshotStream>, Status> {
        let parts = self.raft(&request)?.fetch_snapshot(request.into_inner());
        Ok(Response::new(Box::pin(parts)))
    }

    async fn committed(
        &self,
        request: Request<peer::CommittedRequest>,
    ) -> Result<Response<peer::CommittedResponse>, Status> {
        let answer = self.raft(&request)?.committed(request.into_inner()).await;
        answer.map(Response::new)
    }

    async fn prepare_repair(
        &self,
        request: Request<peer::RepairRequest>,
    ) -> Result<Response<peer::RepairResponse>, Status> {
        self.check(&request)?;
        let answer = Admission::prepare_repair(self.stage.node()?, request.into_inner()).await;
        answer.map(Response::new)
    }

    async fn values(
        &self,
        request: Request<peer::ValuesRequest>,
    ) -> Result<Response<peer::ValuesResponse>, Status> {
        self.check(&request)?;
        let own = self.stage.values()?;
        Ok(Response::new(values::answer(own, request.get_ref()).await))
    }

    async fn propose(
        &self,
        request: Request<Streaming<peer::Proposal>>,
    ) -> Result<Response<Self::ProposeStream>, Status> {
        let refusals = self.node(&request)?.propose(request.into_inner());
        Ok(Response::new(Box::pin(refusals)))
    }

    async fn read_index(
        &self,
        request: Request<peer::ReadIndexRequest>,
    ) -> Result<Response<peer::ReadIndexResponse>, Status> {
        let index = self.node(&request)?.read_index(request.get_ref()).await?;
        Ok(Response::new(peer::ReadIndexResponse {
            index: index.get(),
        }))
    }

    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<peer::KeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let answers = self.node(&request)?.keep_alive(request.into_inner());
        Ok(Response::new(Box::pin(answers)))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<peer::LeaseRequest>,
    ) -> Result<Response<peer::LeaseResponse>, Status> {
        let node = self.node(&request)?;
        let id = LeaseId::new(request.into_inner().id);
        let id = id.ok_or_else(|| Status::invalid_argument("lease id 0"))?;
        node.time_to_live(id).await.map(Response::new)
    }

    async fn hash_kv(
        &self,
        request: Request<peer::HashKvRequest>,
    ) -> Result<Response<peer::HashKvResponse>, Status> {
        let node = self.node(&request)?;
        node.hash_kv(request.into_inner().revision)
            .await
            .map(Response::new)
    }

    async fn running_hash(
        &self,
        request: Request<peer::HashMark>,
    ) -> Result<Response<peer::RunningHashResponse>, Status> {
        let node = self.node(&request)?;
        Ok(Response::new(node.running_hash(request.into_inner()).await))
    }

    async fn report(
        &self,
        request: Request<ReportRequest>,
    ) -> Result<Response<ReportResponse>, Status> {
        self.check(&request)?;
        let (node, revision) = (self.stage.node()?, request.into_inner().hash_revision);
        Ok(Response::new(node.report(revision).await))
    }

    async fn diverged(
        &self,
        request: Request<peer::DivergedRequest>,
    ) -> Result<Response<peer::DivergedResponse>, Status> {
        self.check(&request)?;
        if let Some(caller_id) = Claim::of(request.metadata()).member_id {
            self.stage.node()?.note_diverged(caller_id);
        }
        Ok(Response::new(peer::DivergedResponse {}))
    }

    async fn survey(
        &self,
        request: Request<peer::SurveyRequest>,
    ) -> Result<Response<peer::SurveyResponse>, Status> {
        self.check(&request)?;
        let neighbours = self.stage.node()?.neighbours().await;
        Ok(Response::new(peer::SurveyResponse { neighbours }))
    }

    async fn change_members(
        &self,
        request: Request<peer::ChangeMembersRequest>,
    ) -> Result<Response<peer::ChangeMembersResponse>, Status> {
        let node = self.node(&request)?;
        // Any other caller is a member that forwards the request of a client, whose permission it has checked.
        let is_applicant = Claim::of(request.metadata()).member_id.is_none();
        let mut request = request.into_inner();
        if is_applicant {
            self.admission.hold_applicant(self.stage.node()?).await;
        }
        if is_applicant && !self.trusts_applicants {
            applicants::check(self.stage.node()?, request.root_password.take()).await?;
        }
        node.change_members(request).await.map(Response::new)
    }

    async fn members(
        &self,
        _request: Request<peer::MembersRequest>,
    ) -> Result<Response<peer::MembersResponse>, Status> {
        let members = self.stage.node()?.peer_calls().members().await?;
        let origin = self.admission.origin_state().to_string();
        Ok(Response::new(peer::MembersResponse { origin, ..members }))
    }

    async fn version(
        &self,
        request: Request<peer::VersionRequest>,
    ) -> Result<Response<peer::VersionResponse>, Status> {
        self.check(&request)?;
        let version = self.version.to_string();
        Ok(Response::new(peer::VersionResponse { version }))
    }

    async fn introduce(
        &self,
        request: Request<peer::IntroduceRequest>,
    ) -> Result<Response<peer::IntroduceResponse>, Status> {
        let caller = self.check_starting(&request)?;
        let node = self.stage.any_node();
        let answer = self
            .admission
            .answer(node, caller, request.into_inner())
            .await;
        // A forced start must be able to tell each answer from a failed connection.
        let with_reason = |status| Refusal::of(&status).unwrap_or(Refusal::Other).mark(status);
        answer.map(Response::new).map_err(with_reason)
    }

    async fn agree(
        &self,
        request: Request<peer::AgreeRequest>,
    ) -> Result<Response<peer::AgreeResponse>, Status> {
        let Relation::Newcomer(data) = self.check_starting(&request)? else {
            return Err(Status::failed_precondition(
                "the caller has already joined a cluster",
            ));
        };
        let answer = self.admission.answer_founder(data, request.into_inner());
        answer.await.map(Response::new)
    }
}
