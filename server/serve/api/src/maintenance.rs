//! The Maintenance service.

use quorate_ids::MemberId;
use quorate_node::NodeError;
use quorate_proto::etcdserverpb::{
    AlarmRequest, AlarmResponse, DefragmentRequest, DefragmentResponse, DowngradeRequest,
    DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest,
    MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
    maintenance_server::Maintenance,
};
use quorate_runtime::{clock, stages, task};
use tonic::{Request, Response, Status};

use super::{
    ResponseStream, alarm, audit, context::Context, downgrade, errors::ApiError, metadata,
    permission, snapshot,
};

/// `db_size_quota` in the status of a member without a quota.
const NO_QUOTA: i64 = -1;

/// Size of an empty etcd database in bytes. Reported as the minimum, because tools divide by it.
const DB_SIZE_MIN_BYTES: u64 = 20_480;

pub(super) struct MaintenanceService(Context);

#[tonic::async_trait]
impl Maintenance for MaintenanceService {
    type SnapshotStream = ResponseStream<SnapshotResponse>;

    /// Reports the state of this member, without contacting others.
    async fn status(
        &self,
        request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let caller = metadata::check_at_learner(&self.0, &request)?;
        permission::anyone(&self.0, &caller).await?;
        let (status, reported) = (self.0.node.status(), self.0.node.options().reported);
        let mut errors = match status.leader {
            Some(_) => Vec::new(),
            None => vec![
                Status::from(ApiError::from(NodeError::NoLeader))
                    .message()
                    .to_owned(),
            ],
        };
        errors.extend(self.0.node.with_state(|state| alarm::names(state)));
        Ok(Response::new(StatusResponse {
            header: Some(self.0.header_now()),
            version: reported.etcd.to_owned(),
            db_size: signed(shown_size(status.db_size_bytes)),
            leader: MemberId::or_zero(status.leader),
            raft_index: status.committed_index.get(),
            raft_term: status.term.get(),
            raft_applied_index: status.applied_index.get(),
            errors,
            // Free space in files is reclaimed by itself, and does not count.
            db_size_in_use: signed(shown_size(status.db_size_bytes)),
            is_learner: self.0.node.is_learner(),
            storage_version: reported.etcd_storage.unwrap_or_default().to_owned(),
            db_size_quota: status.quota_bytes.map_or(NO_QUOTA, signed),
            downgrade_info: Some(downgrade::info(&self.0.node)),
        }))
    }

    async fn alarm(
        &self,
        request: Request<AlarmRequest>,
    ) -> Result<Response<AlarmResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let alarms = alarm::answer(&self.0, &caller, request.into_inner()).await?;
        Ok(Response::new(AlarmResponse {
            header: Some(self.0.header_now()),
            alarms,
        }))
    }

    async fn move_leader(
        &self,
        request: Request<MoveLeaderRequest>,
    ) -> Result<Response<MoveLeaderResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let target = request.into_inner().target_id;
        audit::about_member(Some(target), &[]);
        permission::admin(&self.0, &caller).await?;
        stages::begin("transferring leadership");
        self.0
            .node
            .move_leader(MemberId(target))
            .await
            .map_err(ApiError::from)?;
        Ok(Response::new(MoveLeaderResponse { header: None }))
    }

    /// Returns when the new checkpoint is on disk. The space is freed by then, or shortly after.
    async fn defragment(
        &self,
        request: Request<DefragmentRequest>,
    ) -> Result<Response<DefragmentResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        permission::admin(&self.0, &caller).await?;
        stages::begin("writing a checkpoint");
        let metrics = &self.0.node.metrics().maintenance;
        let (began, running) = (clock::now(), metrics.defragmentations.begin());
        self.0.node.defragment().await.map_err(ApiError::from)?;
        running.succeeded(began.elapsed());
        Ok(Response::new(DefragmentResponse { header: None }))
    }

    /// The hash of this member's current content. It is equal on members that have applied the same
    /// writes.
    async fn hash(&self, request: Request<HashRequest>) -> Result<Response<HashResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        permission::admin(&self.0, &caller).await?;
        let view = self.0.node.view().await;
        let header = self.0.header(view.revision());
        let began = clock::now();
        stages::begin_at("hashing", began);
        let hash = self
            .0
            .with_values(move |load| Ok(view.content_hash_with(load)?))
            .await?;
        let hashes = &self.0.node.metrics().hashes;
        hashes.content.observe_time(began.elapsed());
        Ok(Response::new(HashResponse {
            header: Some(header),
            hash,
        }))
    }

    /// The hash of this member's keys, by etcd's definition. Does not contact other members.
    async fn hash_kv(
        &self,
        request: Request<HashKvRequest>,
    ) -> Result<Response<HashKvResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        permission::admin(&self.0, &caller).await?;
        let view = self.0.node.view().await;
        let header = self.0.header(view.revision());
        let revision = request.into_inner().revision;
        let began = clock::now();
        stages::begin_at("hashing", began);
        let hash = task::run_blocking(move || view.hash_kv(revision)).await;
        let hashes = &self.0.node.metrics().hashes;
        hashes.keys.observe_time(began.elapsed());
        let hash = hash.map_err(ApiError::from)?;
        Ok(Response::new(HashKvResponse {
            header: Some(header),
            hash: hash.hash,
            compact_revision: hash.compact_revision,
            hash_revision: hash.revision,
        }))
    }

    async fn snapshot(
        &self,
        request: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        let caller = metadata::check_at_learner(&self.0, &request)?;
        permission::admin(&self.0, &caller).await?;
        Ok(Response::new(snapshot::open(&self.0).await?))
    }

    async fn downgrade(
        &self,
        request: Request<DowngradeRequest>,
    ) -> Result<Response<DowngradeResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let asked = request.get_ref();
        audit::about(&format!("{:?} version", asked.action()), &asked.version);
        permission::admin(&self.0, &caller).await?;
        let version = downgrade::answer(&self.0, &caller, &request).await?;
        Ok(Response::new(DowngradeResponse {
            header: Some(self.0.header_now()),
            version,
        }))
    }
}

impl MaintenanceService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }
}

/// Returns the size of the state as it is reported to clients.
pub fn shown_size(state_bytes: u64) -> u64 {
    state_bytes.max(DB_SIZE_MIN_BYTES)
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
