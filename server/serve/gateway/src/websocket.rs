//! Calls over WebSocket, for clients such as browsers that cannot send a request while they read its
//! response (docs/etcd/gateway.md §3).

use std::{convert::Infallible, pin::pin, sync::Arc, time::Duration};

use axum::{
    body::{Body, HttpBody as _},
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use futures_util::{
    SinkExt as _, StreamExt as _,
    stream::{self, SplitSink, SplitStream},
};
use http::{HeaderMap, HeaderValue, Method, Request, StatusCode, header, request::Parts};
use prost_reflect::MethodDescriptor;
use quorate_net::{Upgrade, UpgradedStream};
use quorate_runtime::clock;
use tokio::sync::mpsc;
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{
        Error, Message, Utf8Bytes,
        error::ProtocolError,
        handshake::server::create_response_with_body,
        protocol::{
            CloseFrame, Role, WebSocketConfig,
            frame::{
                Frame,
                coding::{CloseCode, Data, OpCode},
            },
        },
    },
};

use super::Gateway;

/// Clients that cannot set headers, such as browsers, send `Bearer, TOKEN` as protocols.
const BEARER: &str = "Bearer";

/// How long to wait for the client's answer to the end of the connection.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Initial size of the buffers of a connection.
const BUFFER_BYTES: usize = 4 << 10;

/// If the client asks for WebSocket, takes the [`Upgrade`] out of the request.
pub(crate) fn requested(request: &mut Request<Body>) -> Option<Upgrade> {
    let protocol = request.headers().get(header::UPGRADE)?;
    let is_websocket = protocol.as_bytes().eq_ignore_ascii_case(b"websocket");
    is_websocket.then(|| request.extensions_mut().remove())?
}

/// Accepts a connection, and makes the call of its path as if it was a POST request.
pub(crate) fn accept(gateway: Arc<Gateway>, upgrade: Upgrade, request: Request<Body>) -> Response {
    let mut response = match create_response_with_body(&request, Body::empty) {
        Ok(response) => response,
        Err(error) => return refuse(&error),
    };
    let (mut head, _) = request.into_parts();
    head.method = Method::POST;
    // The server has checked it. The gateway's own check is for requests without a handshake.
    head.headers.remove(header::ORIGIN);
    if let Some(token) = token(&head.headers) {
        head.headers.insert(header::AUTHORIZATION, token);
        let protocol = HeaderValue::from_static(BEARER);
        let headers = response.headers_mut();
        headers.insert(header::SEC_WEBSOCKET_PROTOCOL, protocol);
    }
    upgrade.spawn(|stream| async move { serve(&gateway, stream, head).await });
    response
}

fn refuse(error: &Error) -> Response {
    let status = match error {
        Error::Protocol(ProtocolError::WrongHttpMethod) => StatusCode::METHOD_NOT_ALLOWED,
        _ => StatusCode::BAD_REQUEST,
    };
    let version = [(header::SEC_WEBSOCKET_VERSION, "13")];
    (status, version, format!("{error}\n")).into_response()
}

/// Returns the value of `Authorization` for a token among the protocols.
fn token(headers: &HeaderMap) -> Option<HeaderValue> {
    let protocols = headers.get(header::SEC_WEBSOCKET_PROTOCOL)?.to_str().ok()?;
    let token = protocols.strip_prefix(BEARER)?.trim_start();
    let token = token.strip_prefix(',')?.trim();
    HeaderValue::from_str(&format!("{BEARER} {token}")).ok()
}

/// Serves a connection until the call or the client ends it.
async fn serve(gateway: &Gateway, stream: UpgradedStream, head: Parts) {
    let bytes_max = Some(gateway.json_bytes_max);
    let config = WebSocketConfig::default()
        .read_buffer_size(BUFFER_BYTES)
        .write_buffer_size(BUFFER_BYTES)
        .max_message_size(bytes_max)
        .max_frame_size(bytes_max);
    let socket = WebSocketStream::from_raw_socket(stream, Role::Server, Some(config)).await;
    let (mut lines, messages) = socket.split();
    let (sender, received) = mpsc::channel(1);
    let mut receive = pin!(receive(messages, sender));
    let answer = async {
        let method = Gateway::method(head.uri.path());
        let has_many = method.is_some_and(MethodDescriptor::is_client_streaming);
        let request = Request::from_parts(head, body(received, has_many));
        send(gateway.call(request, None).await.into_body(), &mut lines).await
    };
    let code = tokio::select! {
        biased;
        code = &mut receive => code,
        answered = answer => answered.ok(),
    };
    let Some(code) = code else {
        return;
    };
    let reason = Utf8Bytes::default();
    let end = Message::Close(Some(CloseFrame { code, reason }));
    if lines.send(end).await.is_ok() && code == CloseCode::Normal {
        let _ = clock::timeout(CLOSE_TIMEOUT, receive).await;
    }
}

/// Sends each line of a response as a message, a large one in fragments. Returns the reason for closing
/// the connection.
async fn send(
    response: Body,
    socket: &mut SplitSink<WebSocketStream<UpgradedStream>, Message>,
) -> Result<CloseCode, Error> {
    let fragment =
        |part, kind, is_last| Message::Frame(Frame::message(part, OpCode::Data(kind), is_last));
    let is_whole = response.size_hint().exact().is_some();
    let mut parts = response.into_data_stream();
    let mut kind = Data::Text;
    while let Some(part) = parts.next().await {
        let Ok(mut part) = part else {
            return Ok(CloseCode::Error);
        };
        let is_last = is_whole || part.ends_with(b"\n");
        part.truncate(part.trim_ascii_end().len());
        socket.send(fragment(part, kind, is_last)).await?;
        kind = if is_last { Data::Text } else { Data::Continue };
    }
    if kind == Data::Continue {
        socket.send(fragment(Bytes::new(), kind, true)).await?;
    }
    Ok(CloseCode::Normal)
}

/// Passes messages to the call. Returns the reason if the server must close the connection, and
/// `None` if it has ended.
async fn receive(
    mut messages: SplitStream<WebSocketStream<UpgradedStream>>,
    call: mpsc::Sender<Bytes>,
) -> Option<CloseCode> {
    loop {
        let message = match messages.next().await? {
            Ok(message) => message,
            Err(Error::Capacity(_)) => return Some(CloseCode::Size),
            Err(Error::Utf8(_)) => return Some(CloseCode::Invalid),
            Err(Error::Protocol(_)) => return Some(CloseCode::Protocol),
            Err(_) => return None,
        };
        if message.is_text() || message.is_binary() {
            // A call that needs no more messages ignores them.
            let _ = call.send(message.into_data()).await;
        }
    }
}

/// The messages as the body of a request. The body of a unary call ends with the first one.
fn body(received: mpsc::Receiver<Bytes>, has_many: bool) -> Body {
    let messages = stream::unfold(received, |mut received| async {
        Some((Ok::<_, Infallible>(received.recv().await?), received))
    });
    Body::from_stream(messages.take(if has_many { usize::MAX } else { 1 }))
}
