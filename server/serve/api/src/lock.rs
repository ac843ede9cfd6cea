//! The Lock service: named locks, each held as long as its key exists (docs/etcd/api.md §9.4).

use bytes::Bytes;
use quorate_core::{
    Command, Response as Outcome,
    kv::KeyRange,
    request::{Op, PutRequest, RangeRequest, TxnRequest},
    response::{OpResponse, TxnResponse},
};
use quorate_probe::probe;
use quorate_proto::{
    etcdserverpb::DeleteRangeRequest,
    v3lockpb::{LockRequest, LockResponse, UnlockRequest, UnlockResponse, lock_server::Lock},
};
use quorate_runtime::stages;
use tonic::{Request, Response, Status};

use super::{
    caller::Caller,
    context::Context,
    convert, metadata,
    queue::{self, Place, QueueError},
};

pub(super) struct LockService(Context);

#[tonic::async_trait]
impl Lock for LockService {
    async fn lock(&self, request: Request<LockRequest>) -> Result<Response<LockResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        Ok(Response::new(
            self.acquire(&caller, request.into_inner()).await?,
        ))
    }

    async fn unlock(
        &self,
        request: Request<UnlockRequest>,
    ) -> Result<Response<UnlockResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        Ok(Response::new(
            self.release(&caller, request.into_inner()).await?,
        ))
    }
}

impl LockService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }

    /// Returns when the caller's key is first. If the caller cancels the call, its key is deleted.
    async fn acquire(
        &self,
        caller: &Caller,
        request: LockRequest,
    ) -> Result<LockResponse, QueueError> {
        let LockRequest { name, lease } = request;
        stages::set_key(&name);
        let context = &self.0;
        let lease = queue::lease(context, caller, lease).await?;
        let (key, range) = (queue::key(&name, lease), queue::below(&name));
        let put = PutRequest {
            lease: Some(lease),
            ..PutRequest::new(key.clone(), Bytes::new())
        };
        let first = Op::Range(queue::first_of(range.clone()));
        let own = || RangeRequest::new(KeyRange::Key(key.clone()));
        let enter = TxnRequest {
            compares: vec![queue::is_created_at(&key, 0)],
            success: vec![Op::Put(put), first.clone()],
            failure: vec![Op::Range(own()), first],
        };
        let entered = queue::transact(context, caller, enter).await?;
        let (created, first) = creations(&entered);
        probe!(LockKeyExists if !entered.succeeded);
        if created == first {
            let header = Some(context.header(entered.revision));
            return Ok(LockResponse { header, key });
        }
        let place = Place::new(context, caller, &key, created);
        queue::wait_for_turn(context, caller, &range, created).await?;
        // The lease may have expired and its key been deleted. A key with a later create revision
        // does not count: it was written by an earlier, canceled call of the same client.
        let read = queue::read(context, caller, own()).await?;
        place.keep();
        let is_there = read
            .kvs
            .first()
            .is_some_and(|own| own.create_revision == created);
        probe!(LockKeyDeleted if !is_there);
        if !is_there {
            return Err(QueueError::SessionExpired);
        }
        let header = Some(context.header(read.revision));
        Ok(LockResponse { header, key })
    }

    /// Deletes the key. It is not an error if the key does not exist.
    async fn release(
        &self,
        caller: &Caller,
        request: UnlockRequest,
    ) -> Result<UnlockResponse, QueueError> {
        stages::set_key(&request.key);
        let delete = convert::delete_range(DeleteRangeRequest {
            key: request.key,
            ..Default::default()
        })?;
        let command = Command::DeleteRange(delete);
        let (_, Outcome::DeleteRange(deleted)) = self.0.propose(caller, command).await? else {
            unreachable!("unexpected response to a delete");
        };
        let header = Some(self.0.header(deleted.revision));
        Ok(UnlockResponse { header })
    }
}

/// Returns the create revisions of the caller's key and of the first key.
fn creations(entered: &TxnResponse) -> (i64, i64) {
    let created = |response: Option<&OpResponse>| match response {
        Some(OpResponse::Range(read)) => read.kvs.first().map(|kv| kv.create_revision),
        _ => None,
    };
    let own = created(entered.responses.first()).unwrap_or(entered.revision);
    (own, created(entered.responses.get(1)).unwrap_or(own))
}
