//! Reads ranges for all services, so that the same limits hold for each. Wide ranges reserve memory, and are
//! read on another thread than the one that serves the connection.

use quorate_core::{
    Error, Valid, View,
    kv::KeyRange,
    request::{Op, RangeRequest, TxnRequest},
    selection::Selection,
    values::Load,
};
use quorate_node::slow_requests::READING;
use quorate_runtime::{stages, task};

use super::{INLINE_KEYS_MAX, answer::Effort, caller::Caller, context::Context, errors::ApiError};

/// A transaction may read this many times `--max-txn-keys`. The limit for compares is lower, because every member
/// evaluates the compares while it applies the entry. Only one member reads the ranges, and on another thread.
const READS_PER_COMPARE: usize = 10;

/// Reads a range from this member's state as the caller, and passes the keys to `finish` on the same thread. For
/// a linearizable read, pass a read barrier first.
///
/// # Errors
/// The errors of [`Context::author`] and [`Effort::new`], missing permissions, and those of the read itself.
pub(super) async fn range<T: Send + 'static>(
    context: &Context,
    caller: &Caller,
    request: Valid<RangeRequest>,
    finish: fn(Selection, &Context) -> T,
) -> Result<(Effort, T), ApiError> {
    let author = context.author(caller).await?;
    if is_key(&request.range) && !request.sorts_by_value() {
        let read = context.node.with_keys(|state| {
            state.authorize_range(&author, &request)?;
            state.select(&request)
        });
        let read = read.await?;
        context.node.replica().metrics.keys.read();
        return Ok((Effort::default(), finish(read, context)));
    }
    stages::begin(READING);
    let (view, own) = (context.node.view().await, context.clone());
    view.authorize_range(&author, &request)?;
    let is_long = view.is_wide(&request.range, INLINE_KEYS_MAX);
    let effort = Effort::new(context, is_long.then(|| view.selected_keys(&request))).await?;
    context.node.replica().metrics.keys.read();
    let finished = if request.sorts_by_value() {
        let read = move |load: Load<'_>| Ok(finish(view.select_with(&request, load)?, &own));
        context.with_values(read).await?
    } else {
        let read = move || view.select(&request).map(|it| finish(it, &own));
        effort.run(read).await?
    };
    Ok((effort, finished))
}

/// Prepares the reads of a transaction that may write. Call this before the proposal, because the
/// transaction could not be refused later.
///
/// # Errors
/// The transaction reads too many keys, or there is no memory for its response.
pub(super) async fn prepare_txn(
    context: &Context,
    request: Valid<TxnRequest>,
) -> Result<(Effort, Valid<TxnRequest>), ApiError> {
    if !returns_keys(&request) {
        return Ok((Effort::default().of_write(), request));
    }
    if request.has_only_keys() {
        let value_bytes = context
            .node
            .with_keys(|it| it.largest_value_of_txn(&request));
        return Ok((
            Effort::of_small_write(context, value_bytes.await).await?,
            request,
        ));
    }
    let (view, keys_max) = (
        context.node.view().await,
        context.node.limits().max_txn_keys,
    );
    if !view.is_wide_txn(&request, INLINE_KEYS_MAX) {
        let value_bytes = view.largest_value_of_txn(&request);
        return Ok((Effort::of_small_write(context, value_bytes).await?, request));
    }
    let keys = view.selected_keys_of_txn(&request);
    let check = move || check_size(&view, &request, keys_max).map(|()| request);
    let request = Box::pin(task::run_blocking(check)).await?;
    Ok((Effort::of_wide_write(context, keys).await?, request))
}

/// Checks how many keys a transaction reads.
pub(super) fn check_size(view: &View, request: &TxnRequest, keys_max: u64) -> Result<(), Error> {
    let keys_max = usize::try_from(keys_max).unwrap_or(usize::MAX);
    match view.is_wide_txn(request, keys_max.saturating_mul(READS_PER_COMPARE)) {
        true => Err(Error::TooManyTxnKeys),
        false => Ok(()),
    }
}

/// Whether the response of a transaction may contain keys.
fn returns_keys(txn: &TxnRequest) -> bool {
    let mut ops = txn.success.iter().chain(&txn.failure);
    ops.any(|op| match op {
        Op::Range(_) => true,
        Op::Put(put) => put.prev_kv,
        Op::DeleteRange(delete) => delete.prev_kv,
        Op::Txn(nested) => returns_keys(nested),
    })
}

/// Returns whether the range is a single key. Single keys are read under the lock of the state,
/// which takes nanoseconds. Other ranges are read from a view, so that they never delay a write.
pub(super) fn is_key(range: &KeyRange) -> bool {
    matches!(range, KeyRange::Key(_))
}
