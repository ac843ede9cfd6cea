//! The client side: one HTTP/2 connection to one server. It is dialed when it is first needed, and
//! again after it was lost.

mod pages;

use std::{
    error::Error as _,
    fmt,
    future::Future,
    io, iter,
    pin::Pin,
    sync::{
        Arc, Mutex, OnceLock,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use futures_util::future::{join_all, select_ok};
use http::{Request, Response, Uri, Version, uri::Scheme};
use http_body_util::BodyExt as _;
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use quorate_runtime::{Signal, backoff::Backoff, clock, task};
use tonic::{Status, body::Body};
use tower::Service;
use tracing::{info, warn};

use super::{
    channel_options::ChannelOptions,
    deadline,
    endpoint::Endpoint,
    gathered::Gathered,
    hyper_rt::{Executor, Timer},
    meter::{Meter, Metered},
    net,
    transport::Transport,
};

/// Pause after the first failed dial. It doubles with each further failure.
const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// How long each address of a server is dialed before the next one is dialed, too.
const HEAD_START: Duration = Duration::from_millis(50);

/// If a server has an announced address, a dial waits only this long for the lookup of its name. Then that address is
/// tried again.
const LOOKUP_BESIDE_ADDRESS_MAX: Duration = Duration::from_secs(10);

/// The largest window that HTTP/2 allows, so that only the windows of the streams limit what is unread. A paused
/// stream then blocks no other, and its small frames stay below the limit that h2 derives from this window.
const CONNECTION_WINDOW_BYTES: u32 = (1 << 31) - 1;

/// How often a request is sent again if the connection closed before the request was sent.
const RESENDS_MAX: usize = 1;

/// How long a ping may wait behind transfers.
const TRANSFER_PING_TIMEOUT: Duration = Duration::from_secs(60);

/// The error of a dial that timed out.
const NO_ANSWER: &str = "no answer in time";

/// A response with this header says that another server than the intended one has the address. The
/// channel then gives up its connection, and dials again after a pause.
pub const MISDIRECTED_KEY: &str = "x-quorate-misdirected";
const MISDIRECTED_PAUSE: Duration = Duration::from_millis(200);

/// A tower service for generated clients. Clones share one connection.
///
/// Every failure of the connection is reported as `UNAVAILABLE`: the call may or may not have been
/// executed, unless the source of the error is [`NotSent`]. Dropping the response stream of a bidirectional call does not end the call while its
/// request stream is open: drop both.
#[derive(Clone)]
pub struct Channel(Arc<Shared>);

/// The source of errors of calls that were not sent.
#[derive(Debug, thiserror::Error)]
#[error("the request was not sent")]
pub struct NotSent;

impl NotSent {
    /// Adds this source to an error.
    pub fn mark(mut status: Status) -> Status {
        status.set_source(Arc::new(Self));
        status
    }

    /// Whether the call with this error was not sent. If not, it may have been executed.
    pub fn is_source_of(status: &Status) -> bool {
        status.source().is_some_and(|source| source.is::<Self>())
    }
}

fn unsent(reason: &str) -> Status {
    NotSent::mark(Status::unavailable(reason))
}

/// Whether the server has said that it has not handled the request and will not: its stream comes after
/// the last one in a graceful GOAWAY (RFC 9113, section 8.7).
fn is_turned_away(error: &hyper::Error) -> bool {
    let cause = error.source().and_then(|it| it.downcast_ref::<h2::Error>());
    cause.is_some_and(|it| {
        it.is_go_away() && it.is_remote() && it.reason() == Some(h2::Reason::NO_ERROR)
    })
}

struct Shared {
    /// The addresses of the server; at least one.
    endpoints: Vec<Endpoint>,
    /// The one that is dialed first. It moves on when a call fails, because a proxy without a server behind it
    /// accepts connections, too.
    preferred: AtomicUsize,
    options: ChannelOptions,
    link: Mutex<Link>,
    /// See [`Channel::for_transfers`].
    meter: Option<Meter>,
}

#[derive(Clone)]
struct Connection {
    sender: http2::SendRequest<Body>,
    /// Position in [`Shared::endpoints`].
    endpoint: usize,
    /// Raised when the first bytes of the server have arrived.
    greeted: Signal,
    /// Raised when the connection has ended.
    closed: Signal,
}

/// State of the connection.
///
/// ```text
/// Idle ──call──▶ Dialing ──ok──▶ Up ──lost, call──▶ Dialing
///                   │ ▲
///             failed▼ │call after the pause
///                  Down
/// ```
enum Link {
    Idle,
    Dialing(Arc<Dial>),
    Up(Connection),
    Down {
        error: Arc<str>,
        failures: u32,
        retry_at: clock::Instant,
    },
}

/// A dial in progress. It runs in its own task, so that a caller with a short deadline does not
/// cancel it for others.
struct Dial {
    /// Number of consecutive failures before this dial.
    failures: u32,
    done: Signal,
    outcome: OnceLock<Result<Connection, Arc<str>>>,
}

impl Channel {
    /// A channel to `endpoint`. Dials on the first call.
    pub fn new(endpoint: impl Into<Endpoint>, options: ChannelOptions) -> Self {
        Self::to_any(endpoint.into(), [], options)
    }

    /// A channel to a server with several addresses. Each dial takes the first one that answers.
    pub fn to_any(
        first: Endpoint,
        others: impl IntoIterator<Item = Endpoint>,
        options: ChannelOptions,
    ) -> Self {
        Self(Arc::new(Shared {
            endpoints: iter::once(first).chain(others).collect(),
            preferred: AtomicUsize::new(0),
            options,
            link: Mutex::new(Link::Idle),
            meter: None,
        }))
    }

    /// Returns a channel with a second connection to the same server, whose large messages do not delay the calls of
    /// this one. Its pings wait behind them, so it counts as lost only if nothing arrives, and `meter` does not move.
    #[must_use]
    pub fn for_transfers(&self, meter: Meter) -> Self {
        Self(Arc::new(Shared {
            endpoints: self.0.endpoints.clone(),
            preferred: AtomicUsize::new(0),
            options: ChannelOptions {
                keep_alive_while_idle: true,
                ..self.0.options
            },
            link: Mutex::new(Link::Idle),
            meter: Some(meter),
        }))
    }

    /// Whether a new connection is refused at all addresses. Does not use or change the connection of this channel.
    pub async fn is_refused(&self) -> bool {
        let timeout = self.0.options.connect_timeout;
        let closed = self.0.endpoints.iter().map(|it| it.is_closed(timeout));
        join_all(closed)
            .await
            .into_iter()
            .all(|is_closed| is_closed)
    }

    /// Dials unless there is a connection, and waits for the outcome.
    pub async fn connect(&self) {
        _ = self.0.connection().await;
    }

    /// Dials unless there is a connection, and waits until the server has said anything on it. A member that is not
    /// ready, or that sends its clients away, accepts connections but says nothing. h2 would send calls to it.
    ///
    /// # Errors
    /// There is no connection, or the server closes it, or is silent for the time limit of a dial. The error is [`NotSent`].
    pub async fn greeted(&self) -> Result<(), Status> {
        let Connection {
            greeted,
            closed,
            endpoint,
            ..
        } = self.0.connection().await?;
        let greeting = closed.unless_raised(greeted.raised());
        let reason = match clock::timeout(self.0.options.connect_timeout, greeting).await {
            Ok(Some(())) => return Ok(()),
            Ok(None) => "the server has closed the connection",
            Err(clock::Elapsed) => NO_ANSWER,
        };
        Err(unsent(&no_connection(&self.0.endpoints[endpoint], &reason)))
    }

    /// Whether [`Self::greeted`] would succeed at once.
    pub fn is_greeted(&self) -> bool {
        matches!(&*self.0.link(), Link::Up(it) if !it.sender.is_closed() && it.greeted.is_raised())
    }

    /// Whether there is a connection.
    pub fn is_up(&self) -> bool {
        matches!(&*self.0.link(), Link::Up(connection) if !connection.sender.is_closed())
    }

    /// Whether the last dial has failed.
    pub fn is_down(&self) -> bool {
        matches!(*self.0.link(), Link::Down { .. })
    }

    /// The TLS error of the newest connection, which shows that a server runs at the address.
    pub fn tls_error(&self) -> Option<String> {
        self.0.endpoints.iter().find_map(Endpoint::refusal)
    }

    async fn call(self, mut request: Request<Body>) -> Result<Response<Body>, Status> {
        let mut resends = 0;
        loop {
            let Connection {
                mut sender,
                endpoint: at,
                ..
            } = self.0.connection().await?;
            let endpoint = &self.0.endpoints[at];
            *request.uri_mut() = absolute(endpoint, request.uri())?;
            let sent = sender.try_send_request(request).await;
            if sent.is_err() {
                self.0.preferred.store(at + 1, Relaxed);
            }
            match sent {
                Ok(response) => {
                    let shared = self.0;
                    if response.headers().contains_key(MISDIRECTED_KEY) {
                        shared.give_up(at);
                    }
                    return Ok(response.map(|body| {
                        Body::new(body.map_err(move |error| lost(&shared.endpoints[at], &error)))
                    }));
                }
                Err(mut failed) => match failed.take_message() {
                    Some(unsent) if resends < RESENDS_MAX => {
                        request = unsent;
                        resends += 1;
                    }
                    Some(_) => return Err(unsent(&no_connection(endpoint, failed.error()))),
                    None if is_turned_away(failed.error()) => {
                        return Err(unsent(&no_connection(
                            endpoint,
                            &"the server is shutting down",
                        )));
                    }
                    None => return Err(lost(endpoint, failed.error())),
                },
            }
        }
    }
}

/// Completes the URI: HTTP/2 requires scheme and authority, but generated clients set only the
/// path.
fn absolute(endpoint: &Endpoint, uri: &Uri) -> Result<Uri, Status> {
    let mut parts = uri.clone().into_parts();
    parts.scheme = Some(match endpoint.tls {
        Some(_) => Scheme::HTTPS,
        None => Scheme::HTTP,
    });
    parts.authority = Some(endpoint.authority());
    Uri::from_parts(parts).map_err(|error| Status::internal(error.to_string()))
}

/// The error of a call that was not sent.
fn no_connection(endpoint: &Endpoint, reason: &dyn fmt::Display) -> String {
    let reason = endpoint.refusal().unwrap_or_else(|| reason.to_string());
    format!("cannot connect to {endpoint}: {reason}")
}

/// The error of a call that may or may not have been executed.
fn lost(endpoint: &Endpoint, error: &hyper::Error) -> Status {
    let reason = endpoint.refusal().unwrap_or_else(|| error.to_string());
    Status::unavailable(format!("connection to {endpoint} lost: {reason}"))
}

impl Shared {
    /// Returns the connection. Dials if there is none.
    async fn connection(self: &Arc<Self>) -> Result<Connection, Status> {
        let dial = match self.look() {
            Look::Connected(connection) => return Ok(connection),
            Look::Failed(error) => return Err(unsent(&error)),
            Look::Dialing(dial) => dial,
        };
        dial.done.raised().await;
        let outcome = dial
            .outcome
            .get()
            .expect("the outcome is set before `done` is raised");
        outcome.clone().map_err(|error| unsent(&error))
    }

    fn look(self: &Arc<Self>) -> Look {
        let mut link = self.link();
        let failures = match &*link {
            Link::Up(connection) if !connection.sender.is_closed() => {
                return Look::Connected(connection.clone());
            }
            Link::Dialing(dial) => return Look::Dialing(dial.clone()),
            Link::Down {
                error, retry_at, ..
            } if clock::now() < *retry_at => {
                return Look::Failed(error.clone());
            }
            Link::Down { failures, .. } => *failures,
            Link::Idle | Link::Up(_) => 0,
        };
        let dial = Arc::new(Dial {
            failures,
            done: Signal::new(),
            outcome: OnceLock::new(),
        });
        *link = Link::Dialing(dial.clone());
        let dialing = Dialing {
            shared: self.clone(),
            dial: dial.clone(),
        };
        task::spawn(dialing.run());
        Look::Dialing(dial)
    }

    /// Drops the connection to the endpoint at this position, and prefers the next one.
    fn give_up(&self, at: usize) {
        let mut link = self.link();
        if matches!(&*link, Link::Up(connection) if connection.endpoint == at) {
            self.preferred.store(at + 1, Relaxed);
            let reason = "another member answers at this address";
            *link = Link::Down {
                error: no_connection(&self.endpoints[at], &reason).into(),
                failures: 0,
                retry_at: clock::now() + MISDIRECTED_PAUSE,
            };
        }
    }

    fn link(&self) -> std::sync::MutexGuard<'_, Link> {
        self.link.lock().expect("no panic while this lock is held")
    }

    /// Returns a stream, and the position of its endpoint. The error is that of the last one that has failed.
    async fn connect(&self, version: Version) -> Result<(Transport<net::Stream>, usize), Arc<str>> {
        let preferred = self.preferred.load(Relaxed);
        let connect = async |turn: usize| {
            if turn > 0 {
                let turn = u32::try_from(turn).unwrap_or(u32::MAX);
                clock::sleep(HEAD_START.saturating_mul(turn)).await;
            }
            let at = (preferred + turn) % self.endpoints.len();
            let endpoint = &self.endpoints[at];
            let connecting = endpoint.connect(self.options.connect_timeout, version);
            let connected = match self.endpoints.iter().any(Endpoint::has_detour) {
                true => clock::timeout(
                    LOOKUP_BESIDE_ADDRESS_MAX + self.options.connect_timeout,
                    connecting,
                )
                .await
                .unwrap_or_else(|clock::Elapsed| Err(io::ErrorKind::TimedOut.into())),
                false => connecting.await,
            };
            match connected {
                Ok(stream) => Ok((stream, at)),
                Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                    Err(no_connection(endpoint, &NO_ANSWER))
                }
                Err(error) => Err(no_connection(endpoint, &error)),
            }
        };
        let dials: Vec<_> = (0..self.endpoints.len())
            .map(|turn| Box::pin(connect(turn)))
            .collect();
        match (select_ok(dials).await, net::ignored_proxy_variable()) {
            (Ok((connected, _)), _) => Ok(connected),
            (Err(error), None) => Err(error.into()),
            (Err(error), Some(variable)) => {
                Err(format!("{error} ({variable} is ignored; Quorate connects directly)").into())
            }
        }
    }

    async fn dial(&self) -> Result<Connection, Arc<str>> {
        let (stream, endpoint) = self.connect(Version::HTTP_2).await?;
        let silence_max = self.options.keep_alive_interval + self.options.keep_alive_timeout;
        let greeted = Signal::new();
        let stream = Metered::new(Gathered::new(stream), self.meter.clone());
        let stream = stream
            .with_silence_max(silence_max)
            .with_greeting(greeted.clone());
        let handshake = self.http_settings().handshake(TokioIo::new(stream));
        match clock::timeout(self.options.connect_timeout, handshake).await {
            Ok(Ok((sender, connection))) => {
                let closed = Signal::new();
                let closing = closed.clone();
                task::spawn(async move {
                    // Errors are reported by the calls on this connection.
                    drop(connection.await);
                    closing.raise();
                });
                Ok(Connection {
                    sender,
                    endpoint,
                    greeted,
                    closed,
                })
            }
            Ok(Err(error)) => Err(no_connection(&self.endpoints[endpoint], &error).into()),
            Err(clock::Elapsed) => Err(no_connection(&self.endpoints[endpoint], &NO_ANSWER).into()),
        }
    }

    fn http_settings(&self) -> http2::Builder<Executor> {
        let mut builder = http2::Builder::new(Executor);
        builder
            .timer(Timer)
            .keep_alive_interval(self.options.keep_alive_interval)
            .keep_alive_timeout(match self.meter {
                Some(_) => TRANSFER_PING_TIMEOUT,
                None => self.options.keep_alive_timeout,
            })
            .keep_alive_while_idle(self.options.keep_alive_while_idle)
            .initial_stream_window_size(self.options.stream_window_bytes)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            // Counts responses to calls that were canceled. By default h2 treats the 1024th such
            // frame as an attack and closes the connection, with all calls in progress.
            .max_local_error_reset_streams(None);
        builder
    }
}

enum Look {
    Connected(Connection),
    Dialing(Arc<Dial>),
    Failed(Arc<str>),
}

/// The task of a dial. If it is dropped before it completes, waiting calls fail.
struct Dialing {
    shared: Arc<Shared>,
    dial: Arc<Dial>,
}

impl Dialing {
    async fn run(self) {
        let outcome = self.shared.dial().await;
        self.report(&outcome);
        let link = match outcome.clone() {
            Ok(connection) => Link::Up(connection),
            Err(error) => {
                let failures = self.dial.failures.saturating_add(1);
                let pauses = Backoff::new(BACKOFF_MIN, self.shared.options.backoff_max);
                Link::Down {
                    error,
                    failures,
                    retry_at: clock::now() + pauses.after(failures - 1),
                }
            }
        };
        self.finish(outcome, link);
    }

    /// Logs the first failure and the next success, not every attempt.
    fn report(&self, outcome: &Result<Connection, Arc<str>>) {
        match (outcome, self.dial.failures) {
            // The first channel to this server logs the same.
            _ if self.shared.meter.is_some() => {}
            (Err(error), 0) => warn!(code = "cannot-connect", "{error}; retrying"),
            (Ok(connection), 1..) => {
                info!(peer = %self.shared.endpoints[connection.endpoint], "reconnected")
            }
            _ => {}
        }
    }

    fn finish(&self, outcome: Result<Connection, Arc<str>>, link: Link) {
        if self.dial.outcome.set(outcome).is_ok() {
            *self.shared.link() = link;
            self.dial.done.raise();
        }
    }
}

impl Drop for Dialing {
    fn drop(&mut self) {
        self.finish(
            Err("the runtime of this connection has stopped".into()),
            Link::Idle,
        );
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = Pin<Box<dyn Future<Output = Result<Response<Body>, Status>> + Send>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let timeout = deadline::timeout_of(request.headers());
        let call = Self::call(self.clone(), request);
        Box::pin(async move { deadline::within(timeout, call).await? })
    }
}
