//! The Watch service. Each stream of requests and responses can have many watchers.

use std::{collections::BTreeSet, pin::Pin, time::Duration};

use futures_util::stream;
use quorate_core::{
    View,
    auth::Author,
    kv::{Event, KeyValue},
    limits::WATCH_INLINE_EVENTS_MAX,
    watch::{CreateRequest, PackedEvents},
};
use quorate_net::{SteppedMessages, to_grpc_go_status};
use quorate_node::NodeError;
use quorate_proto::etcdserverpb::{
    ResponseHeader, WatchRequest, WatchResponse, watch_request::RequestUnion, watch_server::Watch,
};
use quorate_replication::replica::WatchStream;
use quorate_runtime::{backoff::jitter, clock};
use tonic::{Code, Request, Response, Status, Streaming};

use super::{
    ResponseStream,
    answer::{self, Effort, WHOLE_BYTES_MAX},
    caller::Caller,
    context::Context,
    convert::{self, Encoding},
    errors::ApiError,
    metadata::{self, StreamEnd},
};

/// Up to this fraction of the progress interval is added at random, so that streams that were
/// opened together do not send their progress at the same time.
const PROGRESS_JITTER: f64 = 0.1;

/// Number of requests and responses of one stream after which other tasks run. Together, they take
/// less than a millisecond.
const STEPS_MAX: u32 = 100;

/// A stream may send this many requests per [`REQUESTS_PERIOD`]; further ones wait. Requests have only
/// a few bytes, so one client could otherwise keep a core busy.
const REQUESTS_MAX: u32 = 100;
const REQUESTS_PERIOD: Duration = Duration::from_millis(2);

pub(super) struct WatchService(Context);

#[tonic::async_trait]
impl Watch for WatchService {
    type WatchStream = ResponseStream<WatchResponse>;

    async fn watch(
        &self,
        request: Request<Streaming<WatchRequest>>,
    ) -> Result<Response<Self::WatchStream>, Status> {
        let caller = metadata::check(&self.0, &request)?;
        let session = Session::open(self.0.clone(), caller, request);
        let large = session.large.clone();
        let responses: Self::WatchStream =
            Box::pin(stream::unfold(Some(Box::new(session)), Session::respond));
        let mut response = Response::new(responses);
        response.extensions_mut().insert(large);
        Ok(response)
    }
}

impl WatchService {
    pub(super) fn new(context: Context) -> Self {
        Self(context)
    }
}

/// The state of one call. It runs while the client reads responses, and ends when the client
/// cancels it.
struct Session {
    context: Context,
    caller: Caller,
    watch: WatchStream,
    requests: Requests,
    over: StreamEnd,
    /// Time of the next progress notification, for watchers that have requested them.
    progress: Pin<Box<clock::Sleep>>,
    /// Whether requests are polled first. Alternates, so that neither requests nor responses can
    /// starve the other.
    requests_first: bool,
    /// Number of steps since other tasks could run.
    steps: u32,
    large: SteppedMessages,
    /// Watchers that were cancelled because of a lost value. Their queued responses are dropped.
    given_up: BTreeSet<i64>,
}

/// The requests of one call.
struct Requests {
    /// `None` once the client has half-closed the stream. Responses continue.
    stream: Option<Streaming<WatchRequest>>,
    /// Number of requests in the current period.
    count: u32,
    period_ends: clock::Instant,
}

enum Step {
    Over(NodeError),
    ProgressDue,
    Request(Option<Result<WatchRequest, Status>>),
    Response(Option<(quorate_core::watch::WatchResponse, PackedEvents)>),
}

impl Session {
    fn open(context: Context, caller: Caller, request: Request<Streaming<WatchRequest>>) -> Self {
        let watch = context.node.watch();
        let over = metadata::stream_end(&context, request.metadata());
        let requests = Requests {
            stream: Some(request.into_inner()),
            count: 0,
            period_ends: clock::now(),
        };
        let progress = progress_timer(&context);
        Self {
            context,
            caller,
            watch,
            requests,
            over,
            progress,
            requests_first: false,
            steps: 0,
            large: SteppedMessages::default(),
            given_up: BTreeSet::new(),
        }
    }

    /// Returns the next response, or the end of the stream. [`stream::unfold`] moves this future in
    /// memory for each response, so the session and the handling of requests are boxed to keep it small.
    async fn respond(
        session: Option<Box<Self>>,
    ) -> Option<(Result<WatchResponse, Status>, Option<Box<Self>>)> {
        let mut session = session?;
        loop {
            session.requests_first = !session.requests_first;
            session.steps += 1;
            if session.steps > STEPS_MAX {
                session.steps = 0;
                tokio::task::yield_now().await;
            }
            match session.step().await {
                Step::Request(Some(Ok(request))) => {
                    if let Err(error) = Box::pin(session.take(request)).await {
                        return Some((Err(error.into()), None));
                    }
                }
                Step::Request(Some(Err(status))) => {
                    return Some((Err(to_grpc_go_status(status)), None));
                }
                Step::Request(None) => session.requests.stream = None,
                Step::Response(Some((response, packed))) => {
                    match session.deliver(response, packed).await {
                        Ok(Some(response)) => return Some((Ok(response), Some(session))),
                        Ok(None) => {}
                        Err(error) => return Some((Err(error.into()), None)),
                    }
                }
                Step::Response(None) => {
                    return Some((Err(ApiError::from(NodeError::Stopped).into()), None));
                }
                Step::Over(error) => return Some((Err(ApiError::from(error).into()), None)),
                Step::ProgressDue => {
                    session.watch.tick_progress();
                    session.progress = progress_timer(&session.context);
                }
            }
        }
    }

    /// Returns the message for a response, unless it was sent in steps or dropped.
    ///
    /// An error ends the stream, and its client resumes it, perhaps with another member. That would go on for
    /// ever if no member has a value. So after a while, only the watcher that needs it is cancelled.
    async fn deliver(
        &mut self,
        mut response: quorate_core::watch::WatchResponse,
        packed: PackedEvents,
    ) -> Result<Option<WatchResponse>, ApiError> {
        let (watch_id, header) = (response.watch_id, self.context.header(response.revision));
        if self.given_up.contains(&watch_id) {
            if response.canceled {
                self.given_up.remove(&watch_id);
            }
            return Ok(None);
        }
        let many = response.events.len() + packed.len() > WATCH_INLINE_EVENTS_MAX;
        let sent = if !many && packed.is_empty() && data_bytes(&response) <= WHOLE_BYTES_MAX {
            let loaded = self.context.node.values().load(&mut response.events).await;
            let loaded = loaded.map_err(ApiError::from);
            loaded.map(|()| Some(convert::watch_response(response, header)))
        } else {
            let sent = send_large(&self.context, &self.large, response, packed, header, many);
            Box::pin(sent).await.map(|()| None)
        };
        match sent {
            Err(ApiError::Node(NodeError::DamagedValue(value))) if value.is_lasting => {
                self.given_up.insert(watch_id);
                self.watch.cancel(watch_id);
                Ok(Some(WatchResponse {
                    header: Some(header),
                    watch_id,
                    canceled: true,
                    cancel_reason: format_like_go(&ApiError::from(*value).into()),
                    ..WatchResponse::default()
                }))
            }
            sent => sent,
        }
    }

    async fn step(&mut self) -> Step {
        // Read no requests while responses pile up.
        let request = self.requests.next(self.watch.is_congested());
        let response = self.watch.next_packed();
        if self.requests_first {
            tokio::select! {
                biased;
                error = &mut self.over => Step::Over(error),
                () = &mut self.progress => Step::ProgressDue,
                request = request => Step::Request(request),
                response = response => Step::Response(response),
            }
        } else {
            tokio::select! {
                biased;
                error = &mut self.over => Step::Over(error),
                () = &mut self.progress => Step::ProgressDue,
                response = response => Step::Response(response),
                request = request => Step::Request(request),
            }
        }
    }

    /// Handles a request. The outcome is sent as a response, and an error ends the stream.
    async fn take(&mut self, request: WatchRequest) -> Result<(), ApiError> {
        match request.request_union {
            Some(RequestUnion::CreateRequest(create)) => {
                self.create(convert::create(create)).await?;
            }
            Some(RequestUnion::CancelRequest(cancel)) => self.watch.cancel(cancel.watch_id),
            Some(RequestUnion::ProgressRequest(_)) => self.watch.request_progress(),
            None => {}
        }
        Ok(())
    }

    /// Checks the permission of the caller. A denial is sent as a response, and the stream continues.
    ///
    /// Clients never repeat a refused watch. So if this member cannot decide because it reaches no leader, it ends the
    /// stream instead, and the client resumes the stream. The error is a timeout, because Go's client gives up after `no leader`.
    async fn create(&mut self, request: CreateRequest) -> Result<(), ApiError> {
        let may = |state: &View, author: &Author| {
            // The hub rejects a negative revision, no matter who the caller is.
            if request.start_revision >= 0 {
                state.authorize_watch(author, &request.range)?;
            }
            Ok(())
        };
        let describe = || quorate_runtime::stages::set_key(request.range.start());
        let permit = self.context.permit_reader(&self.caller, may);
        match self
            .context
            .in_stream("Watch/Watch", &self.caller, describe, permit)
            .await
            .map_err(Status::from)
        {
            Ok(reader) => {
                // The hub's refusal of a negative revision comes first.
                let reader = Some(reader).filter(|_| request.start_revision >= 0);
                self.watch.create_for(reader, request);
            }
            Err(status) if status.code() == Code::Unavailable => {
                return Err(NodeError::Timeout.into());
            }
            Err(status) => self.watch.refuse(format_like_go(&status)),
        }
        Ok(())
    }
}

/// Sends a response in steps. `many` events are encoded on another thread.
async fn send_large(
    context: &Context,
    messages: &SteppedMessages,
    response: quorate_core::watch::WatchResponse,
    packed: PackedEvents,
    header: ResponseHeader,
    many: bool,
) -> Result<(), ApiError> {
    let bytes = response.events.len() * size_of::<Event>() + packed.memory_bytes();
    let effort = match many {
        true => Effort::of_watch(true).reserve(context, bytes).await?,
        false => Effort::of_watch(false),
    };
    let encode = move || Encoding::watch(response, packed, header);
    let encoding = effort.run(encode).await;
    let message = answer::steps(context, effort, encoding).await?;
    messages.send(message).await;
    Ok(())
}

/// Size of the keys and values in a response.
fn data_bytes(response: &quorate_core::watch::WatchResponse) -> usize {
    let events = response.events.iter().map(|event| match event {
        Event::Put { kv, prev } => kv_bytes(kv) + prev.as_ref().map_or(0, kv_bytes),
        Event::Delete { key, prev, .. } => key.len() + prev.as_ref().map_or(0, kv_bytes),
    });
    events.sum()
}

fn kv_bytes(kv: &KeyValue) -> usize {
    kv.key.len() + kv.value_bytes()
}

/// Formats an error as a Go client would print it.
fn format_like_go(status: &Status) -> String {
    let (code, text) = (status.code(), status.message());
    format!("rpc error: code = {code:?} desc = {text}")
}

impl Requests {
    /// Waits for the next request. Cancelling this loses nothing.
    async fn next(&mut self, congested: bool) -> Option<Result<WatchRequest, Status>> {
        let Some(stream) = self.stream.as_mut().filter(|_| !congested) else {
            return std::future::pending().await;
        };
        if self.count == REQUESTS_MAX {
            if clock::now() < self.period_ends {
                clock::sleep_until(self.period_ends).await;
            }
            (self.count, self.period_ends) = (0, clock::now() + REQUESTS_PERIOD);
        }
        let request = stream.message().await.transpose();
        self.count += 1;
        request
    }
}

fn progress_timer(context: &Context) -> Pin<Box<clock::Sleep>> {
    let interval = context.node.options().progress_interval;
    Box::pin(clock::sleep(
        interval + jitter(interval.mul_f64(PROGRESS_JITTER)),
    ))
}
