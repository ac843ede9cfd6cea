//! The KV service.

use bytes::Bytes;
use quorate_core::{
    Command, Error, Response as Outcome, Valid, View,
    auth::{AuthError, Author},
    kv::KeyRange,
    request::{Op, TxnRequest as CoreTxn},
    values::{self, Load, NotLoaded, ReadError},
};
use quorate_node::{NodeError, slow_requests::READING, within_value_limit};
use quorate_proto::etcdserverpb::{
    CompactionRequest, CompactionResponse, DeleteRangeRequest, DeleteRangeResponse, PutRequest,
    PutResponse, RangeRequest, RangeResponse, RangeStreamResponse, TxnRequest, TxnResponse,
    kv_server::Kv, request_op,
};
use quorate_runtime::stages;
use tonic::{Request, Response, Status};

use super::{
    INLINE_KEYS_MAX, ResponseStream,
    answer::{self, Effort},
    audit,
    caller::Caller,
    context::Context,
    convert,
    errors::ApiError,
    metadata, quota, range_stream,
    reads::{self, check_size, is_key},
};

pub(super) struct KvService(Context);

#[tonic::async_trait]
impl Kv for KvService {
    type RangeStreamStream = ResponseStream<RangeStreamResponse>;

    async fn range(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<RangeResponse>, Status> {
        let caller = match request.get_ref().serializable {
            true => metadata::check_at_learner(&self.0, &request)?,
            false => metadata::check(&self.0, &request)?,
        };
        stages::set_key(&request.get_ref().key);
        Ok(self.read(&caller, request.into_inner()).await?)
    }

    async fn range_stream(
        &self,
        request: Request<RangeRequest>,
    ) -> Result<Response<Self::RangeStreamStream>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        stages::set_key(&request.get_ref().key);
        let stream = range_stream::open(&self.0, &caller, request.into_inner()).await?;
        Ok(Response::new(stream))
    }

    async fn put(&self, request: Request<PutRequest>) -> Result<Response<PutResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let request = request.into_inner();
        stages::set_key(&request.key);
        quota::check_put(&self.0.node, &request).await?;
        let request = convert::put(request)?;
        let value_bytes = match request.prev_kv {
            true => {
                (self.0.node)
                    .with_keys(|it| it.largest_value_of_put(&request))
                    .await
            }
            false => 0,
        };
        let effort = Effort::of_small_write(&self.0, value_bytes).await?;
        let (_, Outcome::Put(put)) = self.0.propose(&caller, Command::Put(request)).await? else {
            unreachable!("unexpected response to a put");
        };
        Ok(answer::send(&self.0, effort, answer::put(put, &self.0)).await?)
    }

    async fn delete_range(
        &self,
        request: Request<DeleteRangeRequest>,
    ) -> Result<Response<DeleteRangeResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let request = request.into_inner();
        stages::set_key(&request.key);
        let request = convert::delete_range(request)?;
        let effort = match request.prev_kv {
            true => self.prepare_delete(&request.range).await?,
            false => Effort::default(),
        };
        let command = Command::DeleteRange(request);
        let (_, Outcome::DeleteRange(deleted)) = self.0.propose(&caller, command).await? else {
            unreachable!("unexpected response to a delete");
        };
        let context = self.0.clone();
        let build = move || Ok(answer::delete_range(deleted, &context));
        Ok(answer::respond(&self.0, effort.of_write(), build).await?)
    }

    async fn txn(&self, request: Request<TxnRequest>) -> Result<Response<TxnResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        Ok(self.transact(&caller, request.into_inner()).await?)
    }

    async fn compact(
        &self,
        request: Request<CompactionRequest>,
    ) -> Result<Response<CompactionResponse>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let CompactionRequest { revision, physical } = request.into_inner();
        stages::set_subject(format!("revision {revision}"));
        let (store_revision, _) = self
            .0
            .propose(&caller, Command::Compact { revision })
            .await?;
        if physical {
            stages::begin("compacting");
            self.0.node.compacted().await;
        }
        Ok(Response::new(CompactionResponse {
            header: Some(self.0.header(store_revision)),
        }))
    }
}

impl KvService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }

    /// Validates first, so that an invalid request is rejected even without a leader.
    async fn read(
        &self,
        caller: &Caller,
        request: RangeRequest,
    ) -> Result<Response<RangeResponse>, ApiError> {
        let serializable = request.serializable;
        let request = convert::range(request)?;
        if !serializable {
            self.0.node.read_barrier().await?;
        }
        let (effort, answer) = reads::range(&self.0, caller, request, answer::range).await?;
        answer::send(&self.0, effort, answer).await
    }

    /// Reserves memory for the previous values that a delete returns.
    async fn prepare_delete(&self, range: &KeyRange) -> Result<Effort, ApiError> {
        let value_bytes = if is_key(range) {
            self.0.node.with_keys(|it| it.largest_value(range)).await
        } else {
            let view = self.0.node.view().await;
            if view.is_wide(range, INLINE_KEYS_MAX) {
                return Effort::of_wide_write(&self.0, view.keys_in(range)).await;
            }
            view.largest_value(range)
        };
        Effort::of_small_write(&self.0, value_bytes).await
    }

    async fn transact(
        &self,
        caller: &Caller,
        request: TxnRequest,
    ) -> Result<Response<TxnResponse>, ApiError> {
        if let Some(key) = first_key(&request) {
            stages::set_key(key);
        }
        quota::check_txn(&self.0.node, &request).await?;
        let serializable = convert::is_serializable(&request);
        let limits = self.0.node.limits();
        let request = convert::txn(request, limits.max_txn_ops)?;
        if caller.client.is_some() {
            audit::about_txn(&request);
        }
        if !request.is_read_only() {
            return self.write(caller, request).await;
        }
        stages::set_read_only();
        if !serializable {
            self.0.node.read_barrier().await?;
        }
        let author = self.0.author(caller).await?;
        let needs_values = request.reads_values() || request.sorts_by_value();
        if request.has_only_keys() {
            let values = self.0.node.values();
            let read = self.0.node.with_keys(|state| {
                state
                    .authorize_txn(&author, &request)
                    .map_err(Error::from)?;
                let read = state.read_txn_with(&request, &mut values.prompt())?;
                Ok(check_age(&author, state).map(|()| read)?)
            });
            // If a value has to be read from the disk, the transaction is repeated below.
            if let Ok(read) = values::refusal(read.await) {
                let read = read?;
                self.0.node.replica().metrics.keys.read_txn(&read);
                return answer::send(&self.0, Effort::default(), answer::txn(read, &self.0)).await;
            }
        }
        stages::begin(READING);
        let (view, context) = (self.0.node.view().await, self.0.clone());
        view.authorize_txn(&author, &request)?;
        let is_long = view.is_wide_txn(&request, INLINE_KEYS_MAX);
        let keys = is_long.then(|| view.selected_keys_of_txn(&request));
        let effort = Effort::new(&self.0, keys).await?;
        let keys_max = limits.max_txn_keys;
        let read = move |load: Load<'_>| {
            check_size(&view, &request, keys_max)?;
            if let Err(refused) = check_compares(&view, &request, keys_max, load)? {
                return Ok(Err(refused));
            }
            let read = view.read_txn_with(&request, load)?;
            context.node.replica().metrics.keys.read_txn(&read);
            Ok(Ok(answer::txn(read, &context)))
        };
        let answer = match is_long || needs_values {
            true => self.0.with_values(read).await?,
            false => {
                let values = self.0.node.values();
                let read = values::refusal(read(&mut values.prompt()));
                read.map_err(|NotLoaded(reference)| values.unreadable(reference))??
            }
        };
        answer::send(&self.0, effort, answer?).await
    }

    /// Runs a transaction that may write.
    async fn write(
        &self,
        caller: &Caller,
        request: Valid<CoreTxn>,
    ) -> Result<Response<TxnResponse>, ApiError> {
        let (effort, request) = reads::prepare_txn(&self.0, request).await?;
        let sorts_by_value = request.sorts_by_value();
        let command = match compares_range(&request) {
            true => Box::pin(self.bounded(caller, request)).await?,
            false => Command::Txn(request),
        };
        let (_, Outcome::Txn(done)) = self.0.propose(caller, command).await? else {
            unreachable!("unexpected response to a transaction");
        };
        let context = self.0.clone();
        if sorts_by_value {
            let sort = move |load: Load<'_>| {
                let mut sorted = done.clone();
                sorted.sort_with(load)?;
                Ok(answer::txn(sorted, &context))
            };
            return answer::send(&self.0, effort, self.0.with_values(sort).await?).await;
        }
        let build = move || Ok(answer::txn(done, &context));
        answer::respond(&self.0, effort, build).await
    }

    /// Returns the command for a transaction. If it compares too many keys, refuses it here, because
    /// otherwise all members would have to evaluate it.
    async fn bounded(&self, caller: &Caller, request: Valid<CoreTxn>) -> Result<Command, ApiError> {
        let may = |state: &View, author: &Author| Ok(state.authorize_txn(author, &request)?);
        self.0.permit(caller, may).await?;
        let view = self.0.node.view().await;
        let keys_max = self.0.node.limits().max_txn_keys;
        let checked = request.clone();
        let check = move |load: Load<'_>| check_compares(&view, &checked, keys_max, load);
        self.0.with_values(check).await??;
        Ok(Command::BoundedTxn { request, keys_max })
    }
}

/// Refuses a transaction that compares too many keys, or too many values.
fn check_compares(
    view: &View,
    request: &CoreTxn,
    keys_max: u64,
    load: Load<'_>,
) -> Result<Result<(), NodeError>, ReadError> {
    within_value_limit(load, |load| {
        view.check_compares_with(request, keys_max, load)
    })
}

/// Returns the key of the first comparison, or else of the first operation.
fn first_key(request: &TxnRequest) -> Option<&Bytes> {
    if let Some(compare) = request.compare.first() {
        return Some(&compare.key);
    }
    match request.success.first()?.request.as_ref()? {
        request_op::Request::RequestRange(range) => Some(&range.key),
        request_op::Request::RequestPut(put) => Some(&put.key),
        request_op::Request::RequestDeleteRange(delete) => Some(&delete.key),
        request_op::Request::RequestTxn(txn) => first_key(txn),
    }
}

/// Checks that users and roles have not changed since the token was issued. Reading a key includes
/// this check, but a transaction may read none.
fn check_age(author: &Author, state: &View) -> Result<(), Error> {
    match author {
        Author::User { auth_revision, .. }
            if state.auth_enabled() && *auth_revision < state.auth_revision() =>
        {
            Err(AuthError::AuthOldRevision.into())
        }
        _ => Ok(()),
    }
}

/// Whether a transaction compares all keys of a range, also in nested ones.
fn compares_range(txn: &CoreTxn) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure);
    let has_range = txn.compares.iter().any(|compare| !is_key(&compare.range));
    has_range || ops.any(|op| matches!(op, Op::Txn(nested) if compares_range(nested)))
}
