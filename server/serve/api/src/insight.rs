//! The Insight service, which the console, `quorate kv` and `quorate doctor` use.

use std::{ops::Bound, time::Duration};

use futures_util::future::{join_all, try_join_all};
use quorate_core::{
    Error, View,
    auth::{Author, PermissionKind},
    kv::{KeyRange as Range, LeaseId},
    values::Load,
    watch::Lag,
};
use quorate_proto::{
    core_requests,
    insight::{insight_server::Insight, *},
};
use quorate_runtime::{clock, stages, task};
use tonic::{Request, Response, Status};

use super::{audit, caller::Caller, context::Context, errors::ApiError, metadata, permission};
use crate::browse::{self, Room, Scope, items};

/// Maximum number of leases or queues in a response. A follower asks the leader about each.
const LEASES_MAX: usize = 100;

/// How long the queues wait for the times of their leases.
const TIMES_TIMEOUT: Duration = Duration::from_millis(500);

type Answer<T> = Result<Response<T>, Status>;

pub(super) struct InsightService(Context);

#[tonic::async_trait]
impl Insight for InsightService {
    async fn list(&self, request: Request<ListRequest>) -> Answer<ListResponse> {
        let (caller, request) = self.accept(request)?;
        let scope = Scope::new(&request.prefix, &request.ranges)?;
        let view = self.readable(&caller, &scope).await?;
        let header = Some(self.0.header(view.revision()));
        let list = move |load: Load<'_>| {
            let mut listed = browse::list_view(&view, &scope, &request)?;
            if request.previews {
                let keys = listed.entries.iter_mut().filter_map(|it| it.key.as_mut());
                browse::add_previews(&view, keys, load);
            }
            Ok(listed)
        };
        let listed = self.0.with_values(list).await?;
        Ok(Response::new(ListResponse { header, ..listed }))
    }

    async fn history(&self, request: Request<HistoryRequest>) -> Answer<HistoryResponse> {
        let (caller, request) = self.accept(request)?;
        stages::set_key(&request.key);
        let key = Range::Key(request.key.clone());
        let view = self
            .permitted(&caller, |state, author| {
                Ok(state.authorize_watch(author, &key)?)
            })
            .await?;
        let header = Some(self.0.header(view.revision()));
        let found = task::run_blocking(move || browse::history(&view, &request)).await;
        Ok(Response::new(HistoryResponse { header, ..found }))
    }

    async fn changes(&self, request: Request<ChangesRequest>) -> Answer<ChangesResponse> {
        let (caller, request) = self.accept(request)?;
        let scope = Scope::new(&request.prefix, &request.ranges)?;
        let view = self.readable(&caller, &scope).await?;
        let (header, limit) = (Some(self.0.header(view.revision())), items(request.limit));
        let found =
            task::run_blocking(move || browse::changes(&view, &scope, request.after, limit)).await;
        Ok(Response::new(ChangesResponse { header, ..found }))
    }

    async fn log(&self, request: Request<LogRequest>) -> Answer<LogResponse> {
        let (caller, request) = self.accept(request)?;
        let scope = Scope::new(&request.prefix, &request.ranges)?;
        let view = self.readable(&caller, &scope).await?;
        let header = Some(self.0.header(view.revision()));
        let found = task::run_blocking(move || browse::log(&view, &scope, &request)).await;
        Ok(Response::new(LogResponse { header, ..found }))
    }

    async fn find(&self, request: Request<FindRequest>) -> Answer<FindResponse> {
        let (caller, request) = self.accept(request)?;
        let scope = Scope::new(&request.prefix, &request.ranges)?;
        let view = self.readable(&caller, &scope).await?;
        let header = Some(self.0.header(view.revision()));
        let find = move |load: Load<'_>| browse::find(&view, &scope, &request, load);
        let found = self.0.with_values(find).await?;
        Ok(Response::new(FindResponse { header, ..found }))
    }

    async fn revision_at(&self, request: Request<RevisionAtRequest>) -> Answer<RevisionAtResponse> {
        let (caller, request) = self.accept(request)?;
        let scope = Scope::new(&request.prefix, &request.ranges)?;
        let view = self.readable(&caller, &scope).await?;
        let header = Some(self.0.header(view.revision()));
        let find = move || browse::revision_at(&view, &scope, request.time_ms);
        let revision = task::run_blocking(find).await?;
        Ok(Response::new(RevisionAtResponse { header, revision }))
    }

    async fn access(&self, request: Request<AccessRequest>) -> Answer<AccessResponse> {
        let (caller, request) = self.accept(request)?;
        let asked = [("user", &request.user), ("role", &request.role)];
        let asked = asked
            .iter()
            .filter(|it| !it.1.is_empty())
            .map(|(kind, name)| audit::named(kind, name));
        asked
            .reduce(|user, role| format!("{user}, {role}"))
            .into_iter()
            .for_each(stages::set_subject);
        let (author, node) = (self.0.author(&caller).await?, &self.0.node);
        let found = node.with_state(|state| access(state, &author, &request));
        Ok(Response::new(AccessResponse {
            header: Some(self.0.header_now()),
            is_outdated: node.condition().is_outdated(),
            ..found?
        }))
    }

    async fn queues(&self, request: Request<QueuesRequest>) -> Answer<QueuesResponse> {
        let (caller, request) = self.accept(request)?;
        let scope = Scope::new(&request.prefix, &request.ranges)?;
        let view = self.readable(&caller, &scope).await?;
        let header = Some(self.0.header(view.revision()));
        let limit = items(request.limit).min(LEASES_MAX);
        let mut found = task::run_blocking(move || browse::queues(&view, &scope, limit)).await;
        let times = found.queues.iter_mut().map(|queue| async move {
            let id = LeaseId::new(queue.places.first()?.lease)?;
            queue.ttl = Some(self.0.node.lease_time_to_live(id).await.ok()??.ttl_s);
            Some(())
        });
        // Who holds a lock is also of interest without a leader.
        let _ = clock::timeout(TIMES_TIMEOUT, join_all(times)).await;
        Ok(Response::new(QueuesResponse { header, ..found }))
    }

    async fn leases(&self, request: Request<LeasesRequest>) -> Answer<LeasesResponse> {
        let (caller, request) = self.accept(request)?;
        if request.id != 0 {
            audit::about_lease(request.id);
        }
        let may = |state: &View, author: &Author| match LeaseId::new(request.id) {
            // The other checks visit all keys of the leases.
            _ if state.authorize_admin(author).is_ok() => Ok(()),
            Some(id) => Ok(state.authorize_lease_keys(author, id, PermissionKind::Read)?),
            None => Ok(state.authorize_all_leases(author)?),
        };
        let view = self.permitted(&caller, may).await?;
        let mut page = lease_page(&view, &request);
        let timed = page.leases.drain(..).map(|lease| self.with_times(lease));
        page.leases = try_join_all(timed).await?.into_iter().flatten().collect();
        page.header = Some(self.0.header(view.revision()));
        Ok(Response::new(page))
    }

    async fn sizes(&self, request: Request<SizesRequest>) -> Answer<SizesResponse> {
        let (caller, request) = self.accept(request)?;
        permission::admin(&self.0, &caller).await?;
        let view = self.0.node.view().await;
        let header = Some(self.0.header(view.revision()));
        let found =
            task::run_blocking(move || browse::sizes(&view, &request.prefix, items(request.limit)))
                .await;
        Ok(Response::new(SizesResponse { header, ..found }))
    }

    async fn activity(&self, request: Request<ActivityRequest>) -> Answer<ActivityResponse> {
        let (caller, request) = self.accept(request)?;
        permission::admin(&self.0, &caller).await?;
        let (node, limit) = (&self.0.node, items(request.limit));
        let (view, watches) = (node.view().await, &node.replica().watches);
        let header = Some(self.0.header(view.revision()));
        let (changes, busiest) =
            task::run_blocking(move || browse::busiest(&view, &request.prefix, limit)).await;
        let ((lagging_count, lagging), mut room) = (watches.lagging(limit), Room::default());
        let fits = |lag: &Lag| room.take(lag.range.start()) && room.take(lag.range.wire_end());
        Ok(Response::new(ActivityResponse {
            header,
            busiest,
            changes,
            lagging: lagging.into_iter().take_while(fits).map(watcher).collect(),
            lagging_count: lagging_count as u64,
            watchers: watches.counts().watchers as u64,
            slow: node.metrics().requests.slow(limit),
            flows: node.busiest_flows(),
        }))
    }

    async fn report(&self, request: Request<ReportRequest>) -> Answer<ReportResponse> {
        let caller = metadata::check_at_learner(&self.0, &request)?;
        permission::admin(&self.0, &caller).await?;
        Ok(Response::new(
            self.0.node.report(request.into_inner().hash_revision).await,
        ))
    }

    async fn overview(&self, request: Request<OverviewRequest>) -> Answer<OverviewResponse> {
        let caller = metadata::check_at_learner(&self.0, &request)?;
        permission::admin(&self.0, &caller).await?;
        Ok(Response::new(
            self.0
                .node
                .overview(request.into_inner().compare_hashes)
                .await,
        ))
    }
}

impl InsightService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }

    fn accept<T>(&self, request: Request<T>) -> Result<(Caller, T), ApiError> {
        Ok((metadata::check(&self.0, &request)?, request.into_inner()))
    }

    /// Returns a view in which the caller has the permission.
    async fn permitted(
        &self,
        caller: &Caller,
        may: impl Fn(&View, &Author) -> Result<(), Error>,
    ) -> Result<View, ApiError> {
        let author = self.0.permit(caller, &may).await?;
        let view = self.0.node.view().await;
        may(&view, &author)?;
        Ok(view)
    }

    async fn readable(&self, caller: &Caller, scope: &Scope) -> Result<View, ApiError> {
        stages::set_further_keys(scope.ranges().map(|it| it.start().clone()).collect());
        let may = |state: &View, author: &Author| {
            // The scope may be empty.
            state.authorize_anyone(author)?;
            Ok(scope
                .ranges()
                .try_for_each(|range| state.authorize_watch(author, &range))?)
        };
        self.permitted(caller, may).await
    }

    /// Returns `None` if the lease has ended meanwhile.
    async fn with_times(&self, lease: Lease) -> Result<Option<Lease>, ApiError> {
        let Some(id) = LeaseId::new(lease.id) else {
            return Ok(None);
        };
        let times = self.0.node.lease_time_to_live(id).await?;
        Ok(times.map(|it| Lease {
            ttl: it.ttl_s,
            granted_ttl: it.granted_ttl_s,
            ..lease
        }))
    }
}

fn access(
    state: &View,
    author: &Author,
    request: &AccessRequest,
) -> Result<AccessResponse, ApiError> {
    let mut response = AccessResponse {
        has_authentication: state.auth_enabled(),
        ..AccessResponse::default()
    };
    if !request.user.is_empty() {
        state.authorize_user(author, &request.user)?;
        response.roles_of_user = state.user(&request.user)?.roles;
    }
    if !request.role.is_empty() {
        state.authorize_role(author, &request.role)?;
        let permissions = state.role(&request.role)?.into_iter();
        response.permissions = permissions.map(core_requests::permission).collect();
    }
    if request.lists_names {
        state.authorize_admin(author)?;
        response.users = state.users().map(str::to_owned).collect();
        response.roles = state.roles().map(str::to_owned).collect();
    }
    Ok(response)
}

/// Returns the requested leases, without their times.
fn lease_page(view: &View, request: &LeasesRequest) -> LeasesResponse {
    let only = LeaseId::new(request.id);
    let after = LeaseId::new(request.after).map_or(Bound::Unbounded, Bound::Excluded);
    let all = view.lease_keys(only.map_or(after, Bound::Included));
    let (mut all, mut room) = (
        all.take_while(|(id, _)| only.is_none_or(|it| it == *id)),
        Room::default(),
    );
    let first = all.by_ref().take(items(request.limit).min(LEASES_MAX));
    let leases: Vec<Lease> = first
        .map(|(id, keys)| Lease {
            id: id.get(),
            count: keys.len() as u64,
            keys: keys
                .take(items(request.keys_limit))
                .take_while(|key| room.take(key))
                .cloned()
                .collect(),
            ..Lease::default()
        })
        .collect();
    LeasesResponse {
        header: None,
        more: all.next().is_some(),
        count: only.map_or(view.lease_count(), |_| leases.len()) as u64,
        leases,
    }
}

fn watcher(lag: Lag) -> Watcher {
    let (key, range_end) = (
        lag.range.start().clone(),
        lag.range.wire_end().to_vec().into(),
    );
    Watcher {
        range: Some(KeyRange { key, range_end }),
        revisions_behind: lag.revisions,
        queued_bytes: lag.queued_bytes as u64,
    }
}
