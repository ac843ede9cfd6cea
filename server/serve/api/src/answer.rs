//! Responses of the KV service. Large ones are read on other threads, and encoded in steps while the
//! client reads them.

use futures_util::{TryStreamExt as _, stream};
use quorate_core::{
    Error,
    kv::KeyValue,
    response::{DeleteRangeResponse, OpResponse, PutResponse, RangeResponse, TxnResponse},
    selection::{AppliedTxn, DeferredRange, Selection},
    values::{Load, Pairs},
};
use quorate_net::Steps;
use quorate_node::memory::Reservation;
use quorate_proto::etcdserverpb::{self as pb, ResponseHeader};
use quorate_runtime::task;
use tonic::{Response, Status};

use super::{
    INLINE_KEYS_MAX,
    context::Context,
    convert::{self, Encoding, STEP_BYTES},
    errors::ApiError,
};

/// Messages with more data than this are encoded in steps.
pub(super) const WHOLE_BYTES_MAX: usize = 32 << 10;

/// Memory for each key while a large response is read. Keys and values are shared with the state.
const KEY_BYTES: usize = size_of::<usize>();

/// A response, or its encoding if it is large.
pub(super) enum Answer<R, T> {
    /// A result whose values are not loaded yet, and what makes it a message.
    Whole(R, ResponseHeader, fn(R, ResponseHeader) -> T),
    Steps(Encoding),
}

pub(super) fn range(
    selection: Selection,
    context: &Context,
) -> Answer<RangeResponse, pb::RangeResponse> {
    let header = context.header(selection.revision);
    if selection.len() <= INLINE_KEYS_MAX && selection.data_bytes() <= WHOLE_BYTES_MAX {
        return Answer::Whole(selection.into(), header, convert::range_response);
    }
    Answer::Steps(Encoding::range(selection, header))
}

pub(super) fn put(put: PutResponse, context: &Context) -> Answer<PutResponse, pb::PutResponse> {
    let header = context.header(put.revision);
    let mut size = Size::default();
    size.add(put.prev_kv.as_slice());
    match size.is_small() {
        true => Answer::Whole(put, header, convert::put_response),
        false => Answer::Steps(Encoding::put(put, header)),
    }
}

pub(super) fn delete_range(
    deleted: DeleteRangeResponse,
    context: &Context,
) -> Answer<DeleteRangeResponse, pb::DeleteRangeResponse> {
    let header = context.header(deleted.revision);
    let mut size = Size::default();
    size.add(&deleted.prev_kvs);
    match size.is_small() {
        true => Answer::Whole(deleted, header, convert::delete_range_response),
        false => Answer::Steps(Encoding::delete_range(deleted, header)),
    }
}

pub(super) fn txn(done: AppliedTxn, context: &Context) -> Answer<TxnResponse, pb::TxnResponse> {
    let header = context.header(done.revision);
    let mut size = Size::default();
    if size.add_txn(&done) && size.is_small() {
        let done = done.map_ranges(&mut DeferredRange::read);
        return Answer::Whole(done, header, convert::txn_response);
    }
    Answer::Steps(Encoding::txn(done, header))
}

/// Size of the data in a response.
#[derive(Default)]
struct Size {
    keys: usize,
    bytes: usize,
}

impl Size {
    fn add(&mut self, kvs: &[KeyValue]) {
        self.keys += kvs.len();
        let bytes = kvs.iter().map(|kv| kv.key.len() + kv.value_bytes());
        self.bytes += bytes.sum::<usize>();
    }

    /// Returns `false` if the size is not known, because a range has still to be read.
    fn add_txn(&mut self, done: &AppliedTxn) -> bool {
        for response in &done.responses {
            match response {
                OpResponse::Range(range) => match range.known() {
                    Some(read) => self.add(&read.kvs),
                    None => return false,
                },
                OpResponse::Put(put) => self.add(put.prev_kv.as_slice()),
                OpResponse::DeleteRange(deleted) => self.add(&deleted.prev_kvs),
                OpResponse::Txn(nested) => {
                    if !self.add_txn(nested) {
                        return false;
                    }
                }
            }
        }
        true
    }

    fn is_small(&self) -> bool {
        self.keys <= INLINE_KEYS_MAX && self.bytes <= WHOLE_BYTES_MAX
    }
}

/// What is known about a response before it is built.
#[derive(Default)]
pub(super) struct Effort {
    /// For a response that may be large.
    memory: Option<Reservation>,
    /// Whether the request visits so many keys that it must not delay the other requests of its thread.
    is_long: bool,
    /// Whether the request may have changed something, so that its client must not repeat it.
    is_write: bool,
    /// Whether the response belongs to a watch. Clients never resume a watch that has ended for lack of memory.
    is_watch: bool,
}

impl Effort {
    /// `keys` is `None` if the request visits few keys, and otherwise the number of keys that it holds in memory. This
    /// reserves memory for them, unless they are few.
    ///
    /// # Errors
    /// [`ApiError::NoMemory`].
    pub(super) async fn new(context: &Context, keys: Option<usize>) -> Result<Self, ApiError> {
        let effort = Self {
            is_long: keys.is_some(),
            ..Self::default()
        };
        match keys.filter(|keys| *keys > INLINE_KEYS_MAX) {
            Some(keys) => effort.reserve(context, STEP_BYTES + KEY_BYTES * keys).await,
            None => Ok(effort),
        }
    }

    /// Reserves memory for a write that visits many keys, and may return `keys` of them. This must come before its
    /// proposal, because the client could not know afterwards that the write was executed.
    ///
    /// # Errors
    /// [`ApiError::NoMemory`].
    pub(super) async fn of_wide_write(context: &Context, keys: usize) -> Result<Self, ApiError> {
        let effort = Self {
            is_long: true,
            ..Self::default().of_write()
        };
        effort.reserve(context, STEP_BYTES + KEY_BYTES * keys).await
    }

    /// Reserves memory for the response of a write that visits few keys. `value_bytes` is the size of the largest value that
    /// the write may return. That is enough, because a response loads only one large value at a time.
    ///
    /// # Errors
    /// [`ApiError::NoMemory`].
    pub(super) async fn of_small_write(
        context: &Context,
        value_bytes: usize,
    ) -> Result<Self, ApiError> {
        let effort = Self::default().of_write();
        match value_bytes > WHOLE_BYTES_MAX {
            true => effort.reserve(context, STEP_BYTES + value_bytes).await,
            false => Ok(effort),
        }
    }

    /// Returns the effort for the events of a watch, which waits for memory instead of failing.
    pub(super) fn of_watch(is_long: bool) -> Self {
        Self {
            is_long,
            is_watch: true,
            ..Self::default()
        }
    }

    /// Reserves memory for a response.
    ///
    /// # Errors
    /// [`ApiError::NoMemory`].
    pub(super) async fn reserve(
        mut self,
        context: &Context,
        bytes: usize,
    ) -> Result<Self, ApiError> {
        loop {
            // Each attempt discards the responses that are not read, and waits for a while.
            self.memory = Box::pin(context.node.reserve_memory(bytes as u64)).await;
            match self.memory {
                Some(_) => return Ok(self),
                None if self.is_watch => {}
                None => return Err(ApiError::NoMemory),
            }
        }
    }

    /// Runs `work` on another thread if the response may take long, and otherwise on this one.
    pub(super) async fn run<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        match self.is_long {
            false => work(),
            true => task::run_blocking(work).await,
        }
    }

    /// Marks the response as that of a write.
    pub(super) fn of_write(self) -> Self {
        Self {
            is_write: true,
            ..self
        }
    }
}

/// Builds a response and returns it.
///
/// # Errors
/// The error of `build`, and those of [`send`].
pub(super) async fn respond<R: Pairs + Send + 'static, T: Default + Send + 'static>(
    context: &Context,
    effort: Effort,
    build: impl FnOnce() -> Result<Answer<R, T>, Error> + Send + 'static,
) -> Result<Response<T>, ApiError> {
    let answer = effort.run(build).await?;
    send(context, effort, answer).await
}

/// Returns a response.
///
/// # Errors
/// Those of [`steps`].
pub(super) async fn send<R: Pairs + Send, T: Default>(
    context: &Context,
    effort: Effort,
    answer: Answer<R, T>,
) -> Result<Response<T>, ApiError> {
    let encoding = match answer {
        Answer::Whole(mut result, header, convert) => {
            context.node.values().load(&mut result).await?;
            return Ok(Response::new(convert(result, header)));
        }
        Answer::Steps(encoding) => encoding,
    };
    let mut response = Response::new(T::default());
    let is_write = effort.is_write;
    let steps = Box::pin(steps(context, effort, encoding)).await?;
    if !is_write {
        steps.allow_repetition();
    }
    response.extensions_mut().insert(steps);
    Ok(response)
}

/// An error in the middle of a message cannot say what is wrong. So this waits for the values that are known
/// to be damaged. For a write, whose client cannot ask again, it also reads all others.
async fn check_values(
    context: &Context,
    encoding: Encoding,
    is_write: bool,
) -> Result<Encoding, ApiError> {
    let values = context.node.values();
    if !encoding.has_references() || !is_write && values.damaged().next().is_none() {
        return Ok(encoding);
    }
    let (references, encoding) =
        task::run_blocking(move || (encoding.references(), encoding)).await;
    values.await_repairs(&references).await?;
    if is_write {
        let read = move |load: Load<'_>| references.iter().try_for_each(|it| load(*it).map(drop));
        values.compute(read).await?;
    }
    Ok(encoding)
}

/// Returns a message that is encoded while it is sent.
///
/// # Errors
/// [`ApiError::ResponseTooLarge`], [`ApiError::NoMemory`], or a value cannot be read.
pub(super) async fn steps(
    context: &Context,
    mut effort: Effort,
    encoding: Encoding,
) -> Result<Steps, ApiError> {
    let bytes = u32::try_from(encoding.bytes()).map_err(|_| ApiError::ResponseTooLarge)?;
    let encoding = check_values(context, encoding, effort.is_write).await?;
    let (memory, needed) = (context.node.memory(), encoding.memory_bytes());
    let is_slow = effort.is_long && !encoding.has_keys_at_most(INLINE_KEYS_MAX);
    // The first reservation did not include the values that are read from value files, so a read or a watch reserves
    // again. A write skips this step, because it has been applied already and must not fail for lack of memory.
    // One large value can go to thousands of clients at once, so a response with such a value reserves even if it has few keys.
    let has_large_values = encoding.stored_bytes_max() > WHOLE_BYTES_MAX;
    if encoding.has_references()
        && !effort.is_write
        && (effort.memory.take().is_some() || has_large_values)
    {
        effort = effort
            .reserve(context, usize::try_from(needed).unwrap_or(usize::MAX))
            .await?;
    }
    let mut reservation = effort.memory.unwrap_or_else(|| memory.take(needed));
    reservation.adapt(needed, encoding.bytes());
    // The memory is released when the response was sent, or is dropped.
    let rest = (encoding, reservation, context.node.values().clone());
    let parts = stream::try_unfold(rest, move |mut rest| async move {
        // At the end, the rest is dropped on the other thread, too.
        let next = move || rest.0.next().map(|step| (step, rest));
        let next = match is_slow {
            true => task::run_blocking(next).await,
            false => next(),
        };
        let Some((step, rest)) = next else {
            return Ok::<_, Status>(None);
        };
        let part = step.complete(&rest.2).await.map_err(ApiError::from)?;
        Ok(Some((part, rest)))
    });
    let lender = memory.clone();
    let parts = parts.map_ok(move |part| stream::iter(lender.hand_over(part).map(Ok::<_, Status>)));
    let steps = Steps::new(bytes, is_slow, parts.try_flatten());
    memory.note(&steps);
    Ok(steps)
}
