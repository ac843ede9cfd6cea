//! Returns a range as a stream of chunks (docs/etcd/api.md §5.3). Client and server hold only one
//! or two chunks at a time: the next one is read when HTTP/2's flow control has accepted the last
//! one.
//!
//! Each chunk is read from its own view, at the revision of the first chunk. A single view for the
//! whole stream would keep all versions that are compacted meanwhile in memory until the client is
//! done, and would make every write copy the data that it shares with the view. The drawback is
//! that a compaction can remove the revision during the stream, which then ends with an error, as
//! in etcd.
//!
//! A request that sorts by something other than the key needs all keys before it can return the
//! first one. It is read at once, like a range, and only the response is split into chunks.

use std::{iter, mem};

use futures_util::{StreamExt as _, stream};
use prost::Message as _;
use quorate_core::{
    Error, Valid, View,
    request::{PageRequest, RangeRequest},
    response::{Page, RangeResponse as Read},
    values::Load,
};
use quorate_proto::etcdserverpb::{
    self as pb, RangeResponse, RangeStreamResponse, ResponseHeader,
    range_request::{SortOrder, SortTarget},
};
use quorate_proto::pair;
use quorate_runtime::task;

use super::{
    INLINE_KEYS_MAX, ResponseStream, answer::Effort, caller::Caller, context::Context, convert,
    errors::ApiError,
};

/// Number of keys in the first chunk. It is doubled or halved for the next chunk until the size of
/// a chunk is close to the limit for requests.
const FIRST_CHUNK_KEYS: usize = 10;

/// Largest factor between the size of a chunk and the limit for requests.
const SIZE_TOLERANCE: usize = 2;

/// Checks the request in the same way as a range, and opens the stream.
///
/// # Errors
/// The errors of a range, and requests with a sort order or a filter that streams do not support.
pub(super) async fn open(
    context: &Context,
    caller: &Caller,
    request: pb::RangeRequest,
) -> Result<ResponseStream<RangeStreamResponse>, ApiError> {
    let (order, serializable) = (Order::of(&request), request.serializable);
    let request = convert::range(request)?;
    let order = order.ok_or(ApiError::RangeStreamSorted)?;
    if request.filter.is_set() {
        return Err(ApiError::RangeStreamFiltered);
    }
    if !serializable {
        context.node.read_barrier().await?;
    }
    let author = context.author(caller).await?;
    let view = context.node.view().await;
    view.authorize_range(&author, &request)?;
    // The chunks are read later, when a future revision may exist, and the caller may have lost the permission.
    if request.revision > view.revision() {
        return Err(Error::FutureRevision.into());
    }
    let header = context.header(view.revision());
    if order == Order::Sorted {
        let memory = Effort::new(context, Some(view.selected_keys(&request))).await?;
        let read = move |load: Load<'_>| Ok(Read::from(view.select_with(&request, load)?));
        let chunk_bytes = context.node.limits().max_request_bytes;
        let chunks = cut(context.with_values(read).await?, header, chunk_bytes);
        let context = context.clone();
        let responses = stream::iter(chunks).then(move |chunk| {
            // Released at the end of the stream.
            let _ = &memory;
            let context = context.clone();
            async move { Ok(respond(chunk.load(&context).await?)) }
        });
        return Ok(Box::pin(responses));
    }
    let chunks = Chunks::new(context.clone(), header, request.into_inner());
    Ok(Box::pin(stream::unfold(Some(chunks), Chunks::respond)))
}

/// The sort orders that a stream supports.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Order {
    /// By key, ascending.
    Natural,
    /// By another field, ascending. A range does this if the request has a sort target and no
    /// direction.
    Sorted,
}

impl Order {
    fn of(request: &pb::RangeRequest) -> Option<Self> {
        match (request.sort_order(), request.sort_target()) {
            (SortOrder::None | SortOrder::Ascend, SortTarget::Key) => Some(Self::Natural),
            (SortOrder::None, _) => Some(Self::Sorted),
            (SortOrder::Ascend | SortOrder::Descend, _) => None,
        }
    }
}

fn respond(chunk: RangeResponse) -> RangeStreamResponse {
    RangeStreamResponse {
        range_response: Some(chunk),
    }
}

/// A chunk whose values are not loaded yet.
struct Chunk {
    read: Read,
    /// Only the last chunk has one.
    header: Option<ResponseHeader>,
}

impl Chunk {
    async fn load(mut self, context: &Context) -> Result<RangeResponse, ApiError> {
        context.node.values().load(&mut self.read).await?;
        Ok(RangeResponse {
            header: self.header,
            ..convert::range_response(self.read, ResponseHeader::default())
        })
    }
}

/// Splits a result into chunks of about `chunk_bytes`. The last one has the header and the count.
fn cut(mut whole: Read, header: ResponseHeader, chunk_bytes: usize) -> impl Iterator<Item = Chunk> {
    let mut rest = mem::take(&mut whole.kvs).into_iter();
    let mut last = Some(whole);
    iter::from_fn(move || {
        last.as_ref()?;
        let (mut kvs, mut bytes) = (Vec::new(), 0);
        while bytes < chunk_bytes
            && let Some(kv) = rest.next()
        {
            bytes += pair::encoded_len(&(&kv).into(), kv.value_bytes());
            kvs.push(kv);
        }
        let last = last.take_if(|_| rest.len() == 0);
        Some(Chunk {
            header: last.is_some().then_some(header),
            read: Read {
                kvs,
                ..last.unwrap_or_default()
            },
        })
    })
}

/// The rest of a stream.
struct Chunks {
    context: Context,
    /// The header of the first read. It is sent with the last chunk.
    header: ResponseHeader,
    /// The keys that have not been read yet, and the limits of the next chunk.
    next: PageRequest,
    count_only: bool,
    /// Number of keys that the client still wants.
    wanted: usize,
    /// Number of keys that were sent.
    sent: usize,
}

impl Chunks {
    fn new(context: Context, header: ResponseHeader, request: RangeRequest) -> Self {
        let bytes_max = SIZE_TOLERANCE * context.node.limits().max_request_bytes;
        let pinned = if request.revision > 0 {
            request.revision
        } else {
            header.revision
        };
        let limit = usize::try_from(request.limit).unwrap_or(0);
        Self {
            context,
            header,
            count_only: request.count_only,
            next: PageRequest {
                range: request.range,
                revision: pinned,
                keys_only: request.keys_only,
                keys_max: FIRST_CHUNK_KEYS,
                bytes_max,
            },
            wanted: if limit == 0 { usize::MAX } else { limit },
            sent: 0,
        }
    }

    /// Returns the next chunk, or the end of the stream. Used with [`stream::unfold`].
    async fn respond(
        chunks: Option<Self>,
    ) -> Option<(Result<RangeStreamResponse, tonic::Status>, Option<Self>)> {
        let chunks = chunks?;
        Some(match chunks.read().await {
            Ok((chunk, rest)) => (Ok(respond(chunk)), rest),
            Err(error) => (Err(error.into()), None),
        })
    }

    /// Returns the next chunk and the rest of the stream. Only the last chunk has a header.
    async fn read(mut self) -> Result<(RangeResponse, Option<Self>), ApiError> {
        let view = self.context.node.view().await;
        // Depends on the whole rest and not on the chunk: the last chunk counts all keys beyond the
        // limit.
        let is_wide = view.is_wide(&self.next.range, INLINE_KEYS_MAX);
        let read = move || self.take(&view).map(|chunk| (chunk, self));
        let (chunk, mut rest) = match is_wide {
            true => task::run_blocking(read).await?,
            false => read()?,
        };
        let chunk = chunk.load(&rest.context).await?;
        rest.resize(chunk.encoded_len());
        let rest = chunk.header.is_none().then_some(rest);
        Ok((chunk, rest))
    }

    fn take(&mut self, view: &View) -> Result<Chunk, Error> {
        let (mut page, mut more_count) = (Page::default(), 0);
        if self.count_only {
            more_count = self.count(view)?;
        } else {
            page = view.page(&PageRequest {
                keys_max: self.next.keys_max.min(self.wanted),
                ..self.next.clone()
            })?;
            self.sent += page.kvs.len();
            self.wanted -= page.kvs.len();
        }
        if let Some(last) = page.kvs.last().filter(|_| page.more) {
            self.next.range = self.next.range.behind(&last.key);
            if self.wanted == 0 {
                more_count = self.count(view)?;
            }
        }
        let is_last = !page.more || self.wanted == 0;
        let read = Read {
            kvs: page.kvs,
            more: page.more && is_last,
            count: if is_last {
                self.sent as i64 + more_count
            } else {
                0
            },
            ..Read::default()
        };
        let header = is_last.then_some(self.header);
        Ok(Chunk { read, header })
    }

    /// Counts the remaining keys.
    fn count(&self, view: &View) -> Result<i64, Error> {
        let request = RangeRequest {
            revision: self.next.revision,
            count_only: true,
            ..RangeRequest::new(self.next.range.clone())
        };
        Ok(view.range(&Valid::<RangeRequest>::check(request)?)?.count)
    }

    /// Adapts the size of the next chunk to that of the last one.
    fn resize(&mut self, bytes: usize) {
        let aim = self.context.node.limits().max_request_bytes;
        let keys_max = self.next.keys_max;
        if bytes < aim / SIZE_TOLERANCE {
            self.next.keys_max = keys_max.saturating_mul(2);
        } else if bytes > aim * SIZE_TOLERANCE {
            self.next.keys_max = (keys_max / 2).max(1);
        }
    }
}
