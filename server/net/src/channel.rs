//! The client side: one HTTP/2 connection to one address. It is dialed when it is first needed, and
//! again after it was lost.

use std::{
    error::Error as _,
    fmt,
    future::Future,
    io,
    pin::Pin,
    sync::{Arc, Mutex, OnceLock},
    task::{Context, Poll},
    time::Duration,
};

use http::{Request, Response, Uri, uri::Scheme};
use http_body_util::BodyExt as _;
use hyper::client::conn::http2;
use hyper_util::rt::TokioIo;
use quorate_runtime::{Signal, clock, task};
use tonic::{Status, body::Body};
use tower::Service;
use tracing::{info, warn};

use super::{
    deadline,
    endpoint::Endpoint,
    hyper_rt::{Executor, Timer},
};

/// Pause after the first failed dial. It doubles with each further failure.
const BACKOFF_MIN: Duration = Duration::from_millis(20);

/// See [`ChannelOptions::stream_window_bytes`].
const STREAM_WINDOW_BYTES: u32 = 2 << 20;

/// How often a request is sent again if the connection closed before the request was sent.
const RESENDS_MAX: usize = 1;

/// The error of a dial that timed out.
const NO_ANSWER: &str = "no answer in time";

/// Time limits and flow control of a [`Channel`].
#[derive(Clone, Copy, Debug)]
pub struct ChannelOptions {
    /// Time limit for connecting to the peer's addresses, and again for the HTTP/2 handshake.
    pub connect_timeout: Duration,
    /// Longest pause between failed dials. Calls during the pause fail at once.
    pub backoff_max: Duration,
    /// Idle time after which the peer is pinged.
    pub keep_alive_interval: Duration,
    /// How long the peer may take to answer a ping before the connection counts as lost.
    pub keep_alive_timeout: Duration,
    /// Whether pings are sent while no call is in progress. A client port does not allow that.
    pub keep_alive_while_idle: bool,
    /// Flow control window of a stream in bytes.
    pub stream_window_bytes: u32,
}

impl ChannelOptions {
    /// Options for a client port, which limits the rate of pings.
    pub fn for_clients() -> Self {
        Self {
            // Leaves enough time to try another member.
            connect_timeout: Duration::from_secs(2),
            keep_alive_interval: Duration::from_secs(10),
            keep_alive_while_idle: false,
            ..Self::default()
        }
    }
}

impl Default for ChannelOptions {
    /// Options for the peer port of another member.
    fn default() -> Self {
        Self {
            connect_timeout: Duration::from_secs(5),
            backoff_max: Duration::from_secs(1),
            keep_alive_interval: Duration::from_secs(2),
            keep_alive_timeout: Duration::from_secs(4),
            keep_alive_while_idle: true,
            stream_window_bytes: STREAM_WINDOW_BYTES,
        }
    }
}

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
    endpoint: Endpoint,
    options: ChannelOptions,
    link: Mutex<Link>,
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
    Up(http2::SendRequest<Body>),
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
    outcome: OnceLock<Result<http2::SendRequest<Body>, Arc<str>>>,
}

impl Channel {
    /// A channel to `endpoint`. Dials on the first call.
    pub fn new(endpoint: impl Into<Endpoint>, options: ChannelOptions) -> Self {
        Self(Arc::new(Shared {
            endpoint: endpoint.into(),
            options,
            link: Mutex::new(Link::Idle),
        }))
    }

    /// Whether a new connection is refused. Does not use or change the connection of this channel.
    pub async fn is_refused(&self) -> bool {
        let timeout = self.0.options.connect_timeout;
        self.0.endpoint.is_closed(timeout).await
    }

    async fn call(self, mut request: Request<Body>) -> Result<Response<Body>, Status> {
        *request.uri_mut() = self.0.absolute(request.uri())?;
        let mut resends = 0;
        loop {
            let mut connection = self.0.connection().await?;
            match connection.try_send_request(request).await {
                Ok(response) => {
                    let shared = self.0;
                    return Ok(response
                        .map(|body| Body::new(body.map_err(move |error| shared.lost(&error)))));
                }
                Err(mut failed) => match failed.take_message() {
                    Some(unsent) if resends < RESENDS_MAX => {
                        request = unsent;
                        resends += 1;
                    }
                    Some(_) => return Err(unsent(&self.0.no_connection(failed.error()))),
                    None if is_turned_away(failed.error()) => {
                        return Err(unsent(
                            &self.0.no_connection(&"the server is shutting down"),
                        ));
                    }
                    None => return Err(self.0.lost(failed.error())),
                },
            }
        }
    }
}

impl Shared {
    /// Completes the URI: HTTP/2 requires scheme and authority, but generated clients set only the
    /// path.
    fn absolute(&self, uri: &Uri) -> Result<Uri, Status> {
        let mut parts = uri.clone().into_parts();
        parts.scheme = Some(match self.endpoint.tls {
            Some(_) => Scheme::HTTPS,
            None => Scheme::HTTP,
        });
        parts.authority = Some(self.endpoint.authority());
        Uri::from_parts(parts).map_err(|error| Status::internal(error.to_string()))
    }

    /// The error of a call that was not sent.
    fn no_connection(&self, reason: &dyn fmt::Display) -> String {
        format!("cannot connect to {}: {reason}", self.endpoint)
    }

    /// The error of a call that may or may not have been executed.
    fn lost(&self, error: &hyper::Error) -> Status {
        Status::unavailable(format!("connection to {} lost: {error}", self.endpoint))
    }

    /// Returns the connection. Dials if there is none.
    async fn connection(self: &Arc<Self>) -> Result<http2::SendRequest<Body>, Status> {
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
            Link::Up(connection) if !connection.is_closed() => {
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

    fn link(&self) -> std::sync::MutexGuard<'_, Link> {
        self.link.lock().expect("no panic while this lock is held")
    }

    async fn dial(&self) -> Result<http2::SendRequest<Body>, Arc<str>> {
        let timeout = self.options.connect_timeout;
        let stream = match self.endpoint.connect(timeout).await {
            Ok(stream) => TokioIo::new(stream),
            Err(error) if error.kind() == io::ErrorKind::TimedOut => {
                return Err(self.no_connection(&NO_ANSWER).into());
            }
            Err(error) => return Err(self.no_connection(&error).into()),
        };
        let handshake = self.http_settings().handshake(stream);
        match clock::timeout(timeout, handshake).await {
            Ok(Ok((sender, connection))) => {
                // Errors are reported by the calls on this connection.
                task::spawn(async { drop(connection.await) });
                Ok(sender)
            }
            Ok(Err(error)) => Err(self.no_connection(&error).into()),
            Err(clock::Elapsed) => Err(self.no_connection(&NO_ANSWER).into()),
        }
    }

    fn http_settings(&self) -> http2::Builder<Executor> {
        let mut builder = http2::Builder::new(Executor);
        builder
            .timer(Timer)
            .keep_alive_interval(self.options.keep_alive_interval)
            .keep_alive_timeout(self.options.keep_alive_timeout)
            .keep_alive_while_idle(self.options.keep_alive_while_idle)
            .initial_stream_window_size(self.options.stream_window_bytes)
            // Counts responses to calls that were canceled. By default h2 treats the 1024th such
            // frame as an attack and closes the connection, with all calls in progress.
            .max_local_error_reset_streams(None);
        builder
    }
}

enum Look {
    Connected(http2::SendRequest<Body>),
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
                let pause = backoff(failures, self.shared.options.backoff_max);
                Link::Down {
                    error,
                    failures,
                    retry_at: clock::now() + pause,
                }
            }
        };
        self.finish(outcome, link);
    }

    /// Logs the first failure and the next success, not every attempt.
    fn report(&self, outcome: &Result<http2::SendRequest<Body>, Arc<str>>) {
        match (outcome, self.dial.failures) {
            (Err(error), 0) => warn!("{error}; retrying"),
            (Ok(_), 1..) => info!(peer = %self.shared.endpoint, "reconnected"),
            _ => {}
        }
    }

    fn finish(&self, outcome: Result<http2::SendRequest<Body>, Arc<str>>, link: Link) {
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

/// Returns the pause after this number of consecutive failures.
fn backoff(failures: u32, max: Duration) -> Duration {
    let doublings = failures.saturating_sub(1).min(16);
    (BACKOFF_MIN * (1 << doublings)).min(max)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pauses_double_up_to_the_maximum() {
        let max = Duration::from_secs(1);
        let pauses = [1, 2, 3, 6, 7, u32::MAX].map(|failures| backoff(failures, max).as_millis());
        assert_eq!(pauses, [20, 40, 80, 640, 1000, 1000]);
    }
}
