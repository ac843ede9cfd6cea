//! The Lease service.

use std::{pin::pin, sync::Arc};

use futures_util::{FutureExt as _, StreamExt, stream};
use quorate_core::{
    Command, Error, Response as Outcome, View,
    auth::{Author, PermissionKind},
    kv::LeaseId,
};
use quorate_net::to_grpc_go_status;
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseGrantResponse, LeaseKeepAliveRequest, LeaseKeepAliveResponse,
    LeaseLeasesRequest, LeaseLeasesResponse, LeaseRevokeRequest, LeaseRevokeResponse, LeaseStatus,
    LeaseTimeToLiveRequest, LeaseTimeToLiveResponse, lease_server::Lease,
};
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use super::{
    INLINE_KEYS_MAX, ResponseStream,
    answer::Effort,
    audit,
    caller::Caller,
    context::Context,
    errors::ApiError,
    metadata::{self, StreamEnd},
    quota,
};

/// Numbers of keep-alives that are handled concurrently. Each takes up to two round trips, so a stream with many leases
/// needs thousands. All streams share these places, which bounds their memory. Each stream also has a few places of its
/// own, so that no stream can stop the others. For the same reason, the shared places fill only half of the queue in which
/// a follower forwards keep-alives.
const SHARED_KEEP_ALIVES: usize = 2_048;
const OWN_KEEP_ALIVES: usize = 64;

/// TTL in the response about a lease that does not exist.
const NO_SUCH_LEASE_TTL_S: i64 = -1;

/// The semaphore has the [`SHARED_KEEP_ALIVES`].
pub(super) struct LeaseService(Context, Arc<Semaphore>);

#[tonic::async_trait]
impl Lease for LeaseService {
    type LeaseKeepAliveStream = ResponseStream<LeaseKeepAliveResponse>;

    async fn lease_grant(
        &self,
        request: Request<LeaseGrantRequest>,
    ) -> Result<Response<LeaseGrantResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        quota::check_grant(&self.0.node).await?;
        let LeaseGrantRequest { id, ttl } = request.into_inner();
        let id = match LeaseId::new(id) {
            Some(id) => id,
            None => random_id()?,
        };
        let ttl_s = ttl.max(self.0.node.limits().min_lease_ttl_s);
        let (revision, outcome) = self
            .0
            .propose(&caller, Command::LeaseGrant { id, ttl_s })
            .await?;
        let Outcome::LeaseGrant { id, ttl_s } = outcome else {
            unreachable!("unexpected response to a lease grant");
        };
        Ok(Response::new(LeaseGrantResponse {
            header: Some(self.0.header(revision)),
            id: id.get(),
            ttl: ttl_s,
            error: String::new(),
        }))
    }

    async fn lease_revoke(
        &self,
        request: Request<LeaseRevokeRequest>,
    ) -> Result<Response<LeaseRevokeResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        audit::about_lease(request.get_ref().id);
        let id = LeaseId::new(request.into_inner().id);
        let id = id.ok_or(ApiError::from(Error::LeaseNotFound))?;
        let (revision, _) = self.0.propose(&caller, Command::LeaseRevoke { id }).await?;
        Ok(Response::new(LeaseRevokeResponse {
            header: Some(self.0.header(revision)),
        }))
    }

    /// Answers each request in order, until the requests end or the stream has to (see
    /// [`metadata::stream_end`]). Several are handled concurrently, because they can share a
    /// confirmation of leadership.
    async fn lease_keep_alive(
        &self,
        request: Request<Streaming<LeaseKeepAliveRequest>>,
    ) -> Result<Response<Self::LeaseKeepAliveStream>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let over = metadata::stream_end(&self.0, request.metadata());
        let keep_alives = KeepAlives {
            context: self.0.clone(),
            caller,
        };
        let (shared, own) = (self.1.clone(), Arc::new(Semaphore::new(OWN_KEEP_ALIVES)));
        let requests = request.into_inner().then(move |request| {
            let (shared, own) = (shared.clone().try_acquire_owned(), own.clone());
            async move {
                match shared {
                    Ok(place) => (request, Some(place)),
                    Err(_) => (request, own.acquire_owned().await.ok()),
                }
            }
        });
        // Boxed, because `buffered` moves each future several times. An answer keeps its place until it is sent.
        let answers = requests.map(move |(request, place)| {
            Box::pin(keep_alives.clone().answer(request).map(|it| (it, place)))
        });
        let answers = answers.buffered(SHARED_KEEP_ALIVES).map(|it| it.0);
        let answers: ResponseStream<_> = Box::pin(answers);
        let session = Some((answers, over));
        let next = |session: Option<(ResponseStream<_>, StreamEnd)>| async {
            let (mut answers, mut over) = session?;
            let answer = tokio::select! {
                biased;
                error = &mut over => Err(ApiError::from(error).into()),
                answer = answers.next() => answer?,
            };
            let session = answer.is_ok().then_some((answers, over));
            Some((answer, session))
        };
        Ok(Response::new(Box::pin(stream::unfold(session, next))))
    }

    async fn lease_time_to_live(
        &self,
        request: Request<LeaseTimeToLiveRequest>,
    ) -> Result<Response<LeaseTimeToLiveResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        Ok(Response::new(
            self.time_to_live(&caller, request.into_inner()).await?,
        ))
    }

    /// Returns the leases that this member knows, ordered by their expiry as of the last renewal
    /// that this member has applied.
    async fn lease_leases(
        &self,
        request: Request<LeaseLeasesRequest>,
    ) -> Result<Response<LeaseLeasesResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let may = |state: &View, author: &Author| Ok(state.authorize_all_leases(author)?);
        let author = self.0.permit(&caller, may).await?;
        let view = self.0.node.view().await;
        may(&view, &author).map_err(ApiError::from)?;
        let header = Some(self.0.header(view.revision()));
        let many = Some(view.count_leases()).filter(|it| *it > INLINE_KEYS_MAX);
        let effort = Effort::new(&self.0, many).await?;
        let leases = effort.run(move || by_expiry(&view)).await;
        Ok(Response::new(LeaseLeasesResponse { header, leases }))
    }
}

fn by_expiry(view: &View) -> Vec<LeaseStatus> {
    let with_expiry = |(id, ttl_s, renewed_at_ms): (LeaseId, i64, u64)| {
        let ttl_ms = u64::try_from(ttl_s).unwrap_or(0).saturating_mul(1000);
        (renewed_at_ms.saturating_add(ttl_ms), id)
    };
    let mut leases: Vec<_> = view.leases().map(with_expiry).collect();
    leases.sort_unstable();
    let status = |(_, id): (u64, LeaseId)| LeaseStatus { id: id.get() };
    leases.into_iter().map(status).collect()
}

impl LeaseService {
    pub(super) fn new(context: Context) -> Self {
        Self(context, Arc::new(Semaphore::new(SHARED_KEEP_ALIVES)))
    }

    async fn time_to_live(
        &self,
        caller: &Caller,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, ApiError> {
        audit::about_lease(request.id);
        let id = LeaseId::new(request.id);
        let may = |state: &View, author: &Author| match id.filter(|_| request.keys) {
            Some(id) => Ok(state.authorize_lease_keys(author, id, PermissionKind::Read)?),
            None => Ok(state.authorize_anyone(author)?),
        };
        let author = self.0.permit(caller, may).await?;
        let remaining = match id {
            Some(id) => self
                .0
                .node
                .lease_time_to_live(id)
                .await?
                .map(|times| (id, times)),
            None => None,
        };
        let mut response = LeaseTimeToLiveResponse {
            header: Some(self.0.header_now()),
            id: request.id,
            ttl: NO_SUCH_LEASE_TTL_S,
            ..Default::default()
        };
        if let Some((id, times)) = remaining {
            response.ttl = times.ttl_s;
            response.granted_ttl = times.granted_ttl_s;
            if request.keys {
                // Keys may have been attached to the lease while the leader was asked.
                let view = self.0.node.view().await;
                may(&view, &author)?;
                let many = Some(view.keys_of_lease(id)).filter(|it| *it > INLINE_KEYS_MAX);
                let keys = move || view.lease(id).map_or(Vec::new(), |lease| lease.keys);
                response.keys = Effort::new(&self.0, many).await?.run(keys).await;
            }
        }
        Ok(response)
    }
}

/// The caller of a keep-alive stream.
#[derive(Clone)]
struct KeepAlives {
    context: Context,
    caller: Caller,
}

impl KeepAlives {
    async fn answer(
        self,
        request: Result<LeaseKeepAliveRequest, Status>,
    ) -> Result<LeaseKeepAliveResponse, Status> {
        let request = request.map_err(to_grpc_go_status)?;
        self.renew(request.id).await.map_err(Status::from)
    }

    /// Renews a lease. If it does not exist, the response has a TTL of 0, which is not an error.
    async fn renew(&self, id: i64) -> Result<LeaseKeepAliveResponse, ApiError> {
        let may = |state: &View, author: &Author| match LeaseId::new(id) {
            Some(id) => Ok(state.authorize_lease_keys(author, id, PermissionKind::Write)?),
            None => Ok(state.authorize_anyone(author)?),
        };
        let (context, describe) = (&self.context, || audit::about_lease(id));
        // Pinned here, so that the future of each keep-alive does not have room for it twice.
        let permit = pin!(context.permit(&self.caller, may));
        context
            .in_stream("Lease/LeaseKeepAlive", &self.caller, describe, permit)
            .await?;
        // As in etcd, the header has the revision before the renewal.
        let header = Some(self.context.header_now());
        let renewed = match LeaseId::new(id) {
            Some(id) => self.context.node.lease_keep_alive(id).await?,
            None => None,
        };
        let ttl = renewed.map_or(0, |times| times.ttl_s);
        Ok(LeaseKeepAliveResponse { header, id, ttl })
    }
}

/// Returns a random id, for clients that do not choose one. It is positive and very unlikely to be
/// in use.
pub(super) fn random_id() -> Result<LeaseId, Status> {
    loop {
        let random = getrandom::u64()
            .map_err(|error| Status::internal(format!("no random lease id: {error}")))?;
        if let Some(id) = LeaseId::new((random >> 1) as i64) {
            return Ok(id);
        }
    }
}
