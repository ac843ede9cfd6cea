//! A lightweight gRPC channel for generated clients over a single `h2` connection. It has none of
//! the buffers and tasks of a full transport, so that the client leaves most of the CPU to the
//! server under test.

use std::{
    future::poll_fn,
    pin::Pin,
    sync::{Arc, LazyLock},
    task::{Context, Poll, ready},
};

use bytes::Bytes;
use futures_util::FutureExt as _;
use http::{HeaderValue, Request, Response, Uri, uri::Authority, uri::Scheme};
use http_body::Frame;
use http_body_util::BodyExt as _;
use quorate_tls::{SelfSigned, Tls, TlsOptions};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, rustls::pki_types::ServerName};
use tonic::{body::Body, codegen::Service};

use crate::{LoadError, coalesced::Coalesced};

/// Large enough that flow control does not slow the server down.
const STREAM_WINDOW_BYTES: u32 = 4 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 64 << 20;
const FRAME_BYTES_MAX: u32 = 1 << 20;

/// Prefix of endpoints that use TLS.
pub(crate) const TLS_PREFIX: &str = "https://";

pub(crate) type BoxError = Box<dyn std::error::Error + Send + Sync>;

/// Does not verify the server's certificate.
static TLS: LazyLock<Result<TlsConnector, String>> = LazyLock::new(|| {
    let any_server = SelfSigned {
        hosts: Vec::new(),
        years: 1,
    };
    let tls = Tls::load(TlsOptions {
        automatic: Some(any_server),
        ..TlsOptions::default()
    });
    tls.map(|tls| tls.client().into())
        .map_err(|error| error.to_string())
});

/// A tower service for generated clients. Clones share the connection. A lost connection is not
/// reopened.
#[derive(Clone)]
pub(crate) struct Channel {
    connection: h2::client::SendRequest<Bytes>,
    /// Host and port, with the prefix `https://` for TLS.
    pub(crate) endpoint: Arc<str>,
    authority: Authority,
    /// Sent with each call.
    pub(crate) token: Option<HeaderValue>,
}

impl Channel {
    /// Connects to `endpoint`. A task on the caller's runtime drives the connection.
    pub(crate) async fn connect(endpoint: &str) -> Result<Self, LoadError> {
        let connected = Self::try_connect(endpoint).await;
        connected.map_err(LoadError::connect(endpoint))
    }

    async fn try_connect(endpoint: &str) -> Result<Self, BoxError> {
        let host_and_port = endpoint.strip_prefix(TLS_PREFIX).unwrap_or(endpoint);
        let authority: Authority = host_and_port.parse()?;
        let stream = TcpStream::connect(host_and_port).await?;
        stream.set_nodelay(true)?;
        let connection = match host_and_port == endpoint {
            true => Self::handshake(stream).await?,
            false => {
                let name = ServerName::try_from(authority.host().to_owned())?;
                Self::handshake(TLS.clone()?.connect(name, stream).await?).await?
            }
        };
        Ok(Self {
            connection,
            endpoint: endpoint.into(),
            authority,
            token: None,
        })
    }

    async fn handshake(
        stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
    ) -> Result<h2::client::SendRequest<Bytes>, BoxError> {
        let (connection, driver) = h2::client::Builder::new()
            .initial_window_size(STREAM_WINDOW_BYTES)
            .data_frame_budget(usize::MAX)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .max_frame_size(FRAME_BYTES_MAX)
            .handshake(Coalesced::new(stream))
            .await?;
        tokio::spawn(async move {
            // An error also fails all calls on the connection.
            let _ = driver.await;
        });
        Ok(connection)
    }

    async fn send(mut self, request: Request<Body>) -> Result<Response<ResponseBody>, BoxError> {
        let (mut head, mut body) = request.into_parts();
        // Generated clients set the path only. HTTP/2 also requires scheme and authority.
        let mut uri = head.uri.into_parts();
        uri.scheme = Some(Scheme::HTTP);
        uri.authority = Some(self.authority.clone());
        head.uri = Uri::from_parts(uri)?;
        if let Some(token) = self.token.take() {
            head.headers.insert("token", token);
        }
        poll_fn(|cx| self.connection.poll_ready(cx)).await?;
        let request = Request::from_parts(head, ());
        let (response, mut stream) = self.connection.send_request(request, false)?;
        // The body of a unary call is complete and is sent immediately. The body of a stream is
        // sent by a task.
        if !send_ready_frames(&mut body, &mut stream)? {
            tokio::spawn(send_remaining_frames(body, stream));
        }
        Ok(response.await?.map(ResponseBody))
    }
}

/// Sends all frames that are ready. Returns whether the body is complete. One frame is held back so
/// that the last one can carry the end-of-stream flag.
fn send_ready_frames(
    body: &mut Body,
    stream: &mut h2::SendStream<Bytes>,
) -> Result<bool, BoxError> {
    let mut held: Option<Bytes> = None;
    while let Some(frame) = body.frame().now_or_never() {
        let Some(frame) = frame.transpose()? else {
            stream.send_data(held.unwrap_or_default(), true)?;
            return Ok(true);
        };
        if let Ok(data) = frame.into_data()
            && let Some(before) = held.replace(data)
        {
            stream.send_data(before, false)?;
        }
    }
    if let Some(data) = held {
        stream.send_data(data, false)?;
    }
    Ok(false)
}

async fn send_remaining_frames(mut body: Body, mut stream: h2::SendStream<Bytes>) {
    while let Some(Ok(frame)) = body.frame().await {
        if let Ok(data) = frame.into_data()
            && stream.send_data(data, false).is_err()
        {
            return;
        }
    }
    // An error means that the server has already ended the stream.
    let _ = stream.send_data(Bytes::new(), true);
}

impl Service<Request<Body>> for Channel {
    type Response = Response<ResponseBody>;
    type Error = BoxError;
    type Future = Pin<Box<dyn Future<Output = Result<Self::Response, BoxError>> + Send>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        // `send` waits for capacity because each clone of the connection must be polled separately.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().send(request))
    }
}

/// A response body that releases flow-control capacity as it is read.
pub(crate) struct ResponseBody(h2::RecvStream);

impl http_body::Body for ResponseBody {
    type Data = Bytes;
    type Error = BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, BoxError>>> {
        let frame = match ready!(self.0.poll_data(cx)).transpose()? {
            Some(data) => {
                self.0.flow_control().release_capacity(data.len())?;
                Some(Frame::data(data))
            }
            None => ready!(self.0.poll_trailers(cx))?.map(Frame::trailers),
        };
        Poll::Ready(frame.map(Ok))
    }
}
