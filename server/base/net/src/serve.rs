//! The server side: accepts connections, distributes them over the workers, and closes them
//! gracefully.

use std::{convert::Infallible, io, net::SocketAddr, pin::pin, sync::Arc, time::Duration};

use futures_util::FutureExt as _;
use http::{Request, Version};
use hyper::{body::Incoming, service::service_fn};
use hyper_util::{rt::TokioIo, server::conn::auto};
use quorate_runtime::{BoxFuture, Signal, Switch, clock, task::Workers, turns::Turns};
use tokio::{
    io::{AsyncRead, AsyncWrite, AsyncWriteExt as _},
    sync::mpsc,
};
use tracing::{debug, field::display, warn};

use super::{
    authority_fix::AuthorityFix,
    channel_options::STREAM_WINDOW_BYTES,
    connections::{CONNECTIONS_WAITING_MAX, ConnectionLimit, Open},
    frames,
    gathered::Gathered,
    half_close::{self, HalfClose},
    heads::HeadTimer,
    hyper_rt::{Executor, Timer},
    meter::{Meter, Metered},
    net::{Accepted, Listener},
    peeked::Peeked,
    ping_limiter::PingLimiter,
    security::{Security, close},
    services::{Origin, Services},
    transport::{CommonName, Transport},
    upgrade::Upgrade,
};

/// Pause after a failed accept. Usually the process is out of file descriptors for a moment.
pub(super) const ACCEPT_RETRY_PAUSE: Duration = Duration::from_millis(100);

/// A new connection is not shut down before this time has passed.
const HANDSHAKE_TIME: Duration = Duration::from_millis(50);

/// Time limit for TLS handshakes that are in progress when the port is stopped. Their clients have
/// not sent any request yet.
const TLS_HANDSHAKE_GRACE: Duration = Duration::from_secs(1);

/// How long calls may continue on a connection whose client is [sent away](PortSignals::away). Watches never end by
/// themselves, so the connection is closed then.
const AWAY_GRACE: Duration = Duration::from_secs(1);

/// The default of [`ServeOptions::head_timeout`].
const HEAD_TIMEOUT: Duration = Duration::from_secs(30);

/// h2 closes a connection when its unread frames, at 256 bytes each, exceed half of this window. The messages of a
/// client may have as few as five bytes, and each has a frame of its own. This allows 524,288 small frames: the full
/// windows of three streams of keep-alives, or of one with empty messages. hyper's `adaptive_window` begins with so
/// small a window that this limit would close ordinary connections.
const CONNECTION_WINDOW_BYTES: u32 = 256 << 20;

/// Limit on streams that a client resets before the server has accepted them, or while their
/// requests are still arriving. hyper allows 20 and 1024, and then treats the client as an
/// attacker; a legitimate client can exceed that when many watches or short deadlines end at once.
const RESETS_MAX: usize = 1 << 16;

/// Limit on the metadata of a call in bytes, as in grpc-go.
const HEADERS_BYTES_MAX: u32 = 16 << 20;

/// Options for the connections of a port.
#[derive(Clone, Debug)]
pub struct ServeOptions {
    /// Whether connections use TLS.
    pub security: Security,
    /// Threads for TLS handshakes, if they must not delay the threads that serve the connections.
    pub handshakes: Option<Workers>,
    /// Idle time after which the server pings the client.
    pub keep_alive_interval: Duration,
    /// How long the client may take to answer the ping.
    pub keep_alive_timeout: Duration,
    /// Shortest time between two pings of a client with an open stream. Clients that ping more
    /// often are disconnected. `None`, for the peer port, means no limit.
    pub keep_alive_min_time: Option<Duration>,
    /// Limit on the open streams of a connection.
    pub concurrent_streams_max: Option<u32>,
    /// Flow control window of a stream in bytes.
    pub stream_window_bytes: u32,
    /// Limit on the open connections.
    pub connections: ConnectionLimit,
    /// An HTTP/1.1 connection that has sent only a part of the head of a request is closed after once to twice
    /// this time. Idle connections stay open, as in etcd.
    pub head_timeout: Duration,
    /// How long calls in progress may continue after the port is stopped.
    pub grace: Duration,
    /// Counts what arrives.
    pub meter: Option<Meter>,
}

impl Default for ServeOptions {
    /// No TLS, etcd's keep-alive, no limits, and a grace period of five seconds.
    fn default() -> Self {
        Self {
            security: Security::default(),
            handshakes: None,
            keep_alive_interval: Duration::from_secs(2 * 3600),
            keep_alive_timeout: Duration::from_secs(20),
            keep_alive_min_time: None,
            concurrent_streams_max: None,
            stream_window_bytes: STREAM_WINDOW_BYTES,
            connections: ConnectionLimit::default(),
            head_timeout: HEAD_TIMEOUT,
            grace: Duration::from_secs(5),
            meter: None,
        }
    }
}

/// Signals that control a port.
#[derive(Clone, Debug, Default)]
pub struct PortSignals {
    /// Start to serve calls. Until then HTTP/2 clients get no answer, so that a load-balancing
    /// client treats the server as not reachable yet. HTTP/1.1 is served at once.
    pub ready: Signal,
    /// Makes the server look as if it had exited, so that clients use other servers. When this is turned on, all
    /// connections are closed. While it is on, new connections with HTTP/2 are closed at once. Those with HTTP/1.1 reach
    /// the pages, of which only the health checks and the metrics should answer.
    pub away: Switch,
    /// Stop the port.
    pub stop: Signal,
}

/// Closes the connection of a request when it is raised. Requests with HTTP/1.1 have it as an extension.
#[derive(Clone, Debug, Default)]
pub struct Disconnect(pub Signal);

/// Serves HTTP/2 and HTTP/1.1 on `listener` until the port is stopped. Then it accepts no more
/// connections, asks clients to disconnect, lets calls in progress finish within the grace period,
/// and closes the remaining connections. Returns when all connections are closed.
pub fn serve(
    listener: Listener,
    services: Arc<Services>,
    workers: Workers,
    phases: PortSignals,
    options: ServeOptions,
) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let cut = Signal::new();
        // Each connection holds a sender, so `recv` returns when the last one is closed.
        let (open, mut all_closed) = mpsc::channel::<Infallible>(1);
        let mut late = 0;
        while late < CONNECTIONS_WAITING_MAX {
            // Connections that were made before the stop are also served, and closed gracefully.
            let accepted = tokio::select! {
                biased;
                accepted = listener.accept() => accepted,
                () = phases.stop.raised() => break,
            };
            let is_stopping = phases.stop.is_raised();
            late += usize::from(is_stopping);
            match accepted {
                Ok(accepted) => {
                    let place = tokio::select! {
                        biased;
                        place = options.connections.place() => place,
                        () = phases.stop.raised() => break,
                    };
                    let connection = Connection {
                        services: services.clone(),
                        options: options.clone(),
                        phases: phases.clone(),
                        cut: cut.clone(),
                        open: Open::new(&open, place),
                    };
                    let turns = Turns::new(accepted.remote());
                    workers.spawn_on_next(turns.scope(connection.serve(accepted)));
                }
                Err(_) if is_stopping => break,
                Err(error) => {
                    warn!(code = "accept-failed", %error, "cannot accept a connection; retrying");
                    clock::sleep(ACCEPT_RETRY_PAUSE).await;
                }
            }
        }
        drop((listener, open));
        if clock::timeout(options.grace, all_closed.recv())
            .await
            .is_err()
        {
            cut.raise();
            all_closed.recv().await;
        }
    })
}

struct Connection {
    services: Arc<Services>,
    options: ServeOptions,
    phases: PortSignals,
    cut: Signal,
    open: Open,
}

impl Connection {
    async fn serve(self, accepted: Accepted) {
        let remote = accepted.remote().map(display);
        let ended = tokio::select! {
            biased;
            ended = self.run(accepted) => ended,
            () = self.open.close.raised() => Ok(()),
        };
        if let Err(error) = ended {
            debug!(remote, error, "connection ended");
        }
    }

    async fn run(
        &self,
        accepted: Accepted,
    ) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let remote = accepted.remote();
        let stream = accepted.into_stream().inspect_err(|error: &io::Error| {
            warn!(
                code = "accept-failed",
                remote = remote.map(display),
                %error,
                "cannot set up a connection"
            );
        })?;
        let Some((stream, common_name)) = self.secure_in_time(stream, remote).await else {
            return Ok(());
        };
        let origin = Origin {
            is_tls: matches!(stream, Transport::Tls(_)),
            has_certificate: stream.has_certificate(),
            remote,
        };
        let refuses_grpc = self.options.security.refuses_plain_grpc && !origin.is_tls;
        let mut stream = Peeked::new(stream);
        let Some(version) = self.wait_until_ready(&mut stream).await? else {
            return Ok(());
        };
        let heads = HeadTimer::default();
        let stream = HalfClose::new(Gathered::new(stream), heads.clone());
        let stream = Metered::new(stream, self.options.meter.clone()).with_heads(heads.clone());
        let stream = AuthorityFix::new(stream);
        let stream = PingLimiter::new(stream, self.options.keep_alive_min_time);
        let builder = http_settings(&self.options, heads.clone());
        let service = service_fn(|mut request: Request<Incoming>| {
            self.open.note_request();
            if let Some(name) = &common_name {
                request.extensions_mut().insert(name.clone());
            }
            if request.version() == Version::HTTP_11 {
                let disconnect = Disconnect(self.open.close.clone());
                request.extensions_mut().insert(disconnect);
            }
            if half_close::is_for_page(&request) {
                heads.note_page();
            }
            Upgrade::offer(&mut request, &self.cut, &self.phases.away, &self.open);
            let answer = self.services.answer(request, origin, refuses_grpc);
            answer.map(Ok::<_, Infallible>)
        });
        let mut connection =
            pin!(builder.serve_connection_with_upgrades(TokioIo::new(stream), service));
        tokio::select! {
            biased;
            ended = connection.as_mut() => return ended,
            () = self.is_unwanted(version) => connection.as_mut().graceful_shutdown(),
        }
        tokio::select! {
            biased;
            ended = connection => ended,
            () = self.cut.raised() => Ok(()),
            () = clock::sleep(AWAY_GRACE), if !self.phases.stop.is_raised() => Ok(()),
        }
    }

    /// Waits until the port stops, or sends the client of this connection away.
    async fn is_unwanted(&self, version: Version) {
        // If hyper is asked to shut down before the HTTP/2 handshake is complete, it drops the
        // connection together with calls that the client has already sent.
        let handshake = clock::sleep(HANDSHAKE_TIME);
        let sent_away = async {
            // A connection that was opened while the switch is on may be a health check.
            if version != Version::HTTP_2 {
                self.phases.away.until(false).await;
            }
            self.phases.away.until(true).await;
        };
        self.phases.stop.unless_raised(sent_away).await;
        handshake.await;
    }

    /// Gives the handshake up if the port stops.
    async fn secure_in_time<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        stream: S,
        remote: Option<SocketAddr>,
    ) -> Option<(Transport<S>, Option<CommonName>)> {
        let too_late = async {
            self.phases.stop.raised().await;
            clock::sleep(TLS_HANDSHAKE_GRACE).await;
        };
        tokio::select! {
            biased;
            // Boxed, so that the memory of the handshake is freed before the connection is served.
            accepted = Box::pin(self.secure(stream, remote)) => accepted,
            () = too_late => None,
            () = self.cut.raised() => None,
        }
    }

    /// See [`Security::accept`].
    async fn secure<S: AsyncRead + AsyncWrite + Send + Unpin + 'static>(
        &self,
        stream: S,
        remote: Option<SocketAddr>,
    ) -> Option<(Transport<S>, Option<CommonName>)> {
        let security = self.options.security.clone();
        // A client that offers both protocols, as Prometheus does, then still gets its page.
        let preferred = match self.phases.away.is_on() {
            true => Version::HTTP_11,
            false => Version::HTTP_2,
        };
        let handshake = Box::pin(async move { security.accept(stream, remote, preferred).await });
        match &self.options.handshakes {
            Some(workers) => workers.run_on_next(handshake).await?,
            None => handshake.await,
        }
    }

    /// Returns the protocol of the connection if it is to be served. An HTTP/2 connection waits until the port is
    /// ready, and gets GOAWAY if the port stops first. That tells the client that none of its calls was handled, so it
    /// can safely repeat them.
    ///
    /// A client that is sent away gets no frame at all. After SETTINGS, or on a silent connection, jetcd and gRPC's C
    /// core would take the dial for a success, and never try the next address.
    async fn wait_until_ready(
        &self,
        stream: &mut Peeked<impl AsyncRead + AsyncWrite + Unpin>,
    ) -> io::Result<Option<Version>> {
        let PortSignals { ready, away, stop } = &self.phases;
        let too_late = async {
            stop.raised().await;
            clock::sleep(HANDSHAKE_TIME).await;
        };
        let is_http2 = tokio::select! {
            biased;
            is_http2 = stream.is_http2() => is_http2?,
            () = too_late => return Ok(None),
        };
        if !is_http2 {
            return Ok(Some(Version::HTTP_11));
        }
        tokio::select! {
            biased;
            () = ready.raised() => return Ok((!away.is_on()).then_some(Version::HTTP_2)),
            () = stop.raised() => {}
        }
        stream.write_all(&frames::NOTHING_HANDLED).await?;
        Box::pin(close(stream)).await;
        Ok(None)
    }
}

fn http_settings(options: &ServeOptions, heads: HeadTimer) -> auto::Builder<Executor> {
    let mut builder = auto::Builder::new(Executor);
    builder
        .http1()
        .timer(heads)
        .header_read_timeout(options.head_timeout)
        // Go's spelling, which scripts search for.
        .title_case_headers(true)
        // Otherwise hyper copies each part of a body, however large, into a buffer that the connection keeps.
        .writev(true);
    builder
        .http2()
        .timer(Timer)
        // Responses to gRPC calls have no date. `Services` adds it to pages.
        .auto_date_header(false)
        .keep_alive_interval(options.keep_alive_interval)
        .keep_alive_timeout(options.keep_alive_timeout)
        .initial_stream_window_size(options.stream_window_bytes)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_concurrent_streams(options.concurrent_streams_max)
        .max_header_list_size(HEADERS_BYTES_MAX)
        .max_pending_accept_reset_streams(RESETS_MAX)
        .max_local_error_reset_streams(RESETS_MAX);
    builder
}
