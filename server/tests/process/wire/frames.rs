//! gRPC, frame by frame.

use std::sync::LazyLock;

use bytes::Bytes;
use h2::{
    SendStream,
    client::{ResponseFuture, SendRequest},
};
use http::{HeaderMap, Request, request::Builder};
use prost::Message;
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use serde_json::{Deserializer, Value};
use tokio::net::TcpStream;

use super::{Call, Outcome, TIMEOUT, check_calls};

const GRPC: &str = "application/grpc";

/// A message up to this size, with its prefix, fits into one frame.
const FRAME_BYTES: usize = 16 << 10;

/// The methods that etcd has, by names such as `KV/Put`.
static METHODS: LazyLock<Vec<(String, MethodDescriptor)>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(quorate_proto::CLIENT_SERVICES).expect("valid");
    let services = pool
        .services()
        .filter(|it| it.package_name() != "quoratepb" && it.name() != "ServerReflection");
    let methods = services.flat_map(|it| it.methods().collect::<Vec<_>>());
    methods
        .map(|it| (format!("{}/{}", it.parent_service().name(), it.name()), it))
        .collect()
});

pub(super) fn method(name: &str) -> &'static MethodDescriptor {
    &METHODS.iter().find(|it| it.0 == name).expect(name).1
}

pub(super) async fn connect(port: u16, window_bytes: u32) -> SendRequest<Bytes> {
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("a connection");
    let mut settings = h2::client::Builder::new();
    settings
        .initial_window_size(window_bytes)
        .initial_connection_window_size(1 << 30);
    let (connection, driver) = settings.handshake(stream).await.expect("HTTP/2");
    tokio::spawn(driver);
    connection
}

pub(super) async fn begin(
    connection: &SendRequest<Bytes>,
    name: &str,
    head: Builder,
) -> (ResponseFuture, SendStream<Bytes>) {
    let method = method(name);
    let uri = format!(
        "http://member/{}/{}",
        method.parent_service().full_name(),
        method.name()
    );
    let mut request = head
        .method("POST")
        .uri(uri)
        .header("te", "trailers")
        .body(())
        .expect("valid");
    request
        .headers_mut()
        .entry("content-type")
        .or_insert(GRPC.parse().expect("valid"));
    let mut ready = connection.clone().ready().await.expect("still connected");
    ready.send_request(request, false).expect("sent")
}

pub(super) fn prefixed(message: &impl Message) -> Bytes {
    let encoded = message.encode_to_vec();
    [&[0][..], &(encoded.len() as u32).to_be_bytes(), &encoded]
        .concat()
        .into()
}

fn fields(headers: &HeaderMap) -> Vec<(&str, &str)> {
    headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_str().expect("ASCII")))
        .collect()
}

fn end(fields: &[(&str, &str)]) -> String {
    match fields {
        [("grpc-status", "0"), ("grpc-message", "")] => "ok".to_owned(),
        [("grpc-status", code), ("grpc-message", text)] => format!("{code} {text}"),
        other => format!("{other:?}"),
    }
}

async fn ask(port: u16, call: &Call<'_>) -> Outcome {
    let kind = if call.has("+proto") {
        "application/grpc+proto"
    } else {
        GRPC
    };
    let mut head = Request::builder().header("content-type", kind);
    if call.has("timeout") {
        head = head.header("grpc-timeout", TIMEOUT);
    }
    let connection = connect(port, 1 << 30).await;
    let (response, mut requests) = begin(&connection, call.method, head).await;
    let data = Deserializer::from_str(call.requests)
        .into_iter::<Value>()
        .flat_map(|json| {
            let message =
                DynamicMessage::deserialize(method(call.method).input(), json.expect("JSON"));
            prefixed(&message.expect("a request"))
        });
    requests
        .send_data(data.collect(), !call.has("unclosed"))
        .expect("sent");

    let Some(response) = call.next(0, response).await else {
        return (0, "open".to_owned());
    };
    let (head, mut body) = response.expect("headers").into_parts();
    let headers = fields(&head.headers);
    assert_eq!(
        (head.status.as_u16(), headers[0]),
        (200, ("content-type", kind))
    );
    if headers.len() > 1 {
        return (0, end(&headers[1..]));
    }
    assert_ne!(call.messages, Some(0), "headers without a message");
    let (mut messages, mut bytes_left) = (0, 0);
    loop {
        let frame = match call.next(messages, body.data()).await {
            None => return (messages, "open".to_owned()),
            Some(None) => break,
            // grpc-go also resets the stream at its deadline, and may do that first.
            Some(Some(Err(reset)))
                if call.has("timeout") && reset.reason() == Some(h2::Reason::CANCEL) =>
            {
                return (messages, call.end.to_owned());
            }
            Some(Some(frame)) => frame.expect("a frame"),
        };
        if bytes_left == 0 {
            bytes_left = 5 + u32::from_be_bytes(frame[1..5].try_into().expect("a length")) as usize;
            assert!(
                bytes_left > FRAME_BYTES || frame.len() >= bytes_left,
                "a small message is split"
            );
        }
        bytes_left = bytes_left
            .checked_sub(frame.len())
            .expect("no frame has parts of two messages");
        messages += usize::from(bytes_left == 0);
    }
    let trailers = body.trailers().await.expect("no reset").expect("trailers");
    (messages, end(&fields(&trailers)))
}

#[test]
fn calls_have_the_frames_of_grpc_go() {
    check_calls(async |port, call| Some(ask(port, call).await));
}

#[test]
fn each_method_is_called() {
    for (name, _) in &*METHODS {
        assert!(
            include_str!("calls.txt").contains(&format!("\n{name} ")),
            "{name}"
        );
    }
}
