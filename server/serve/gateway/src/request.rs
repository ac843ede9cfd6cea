//! Converts HTTP requests to gRPC calls.

use axum::body::{Body, BodyDataStream};
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _, stream};
use http::{
    HeaderMap, HeaderName, HeaderValue, Method, Request, Uri, Version, header, request::Parts,
};
use http_body::Frame;
use http_body_util::{BodyExt as _, Full, LengthLimitError, Limited, StreamBody};
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use quorate_net::{CommonName, RequestBody};
use serde::de::IgnoredAny;
use serde_json::Deserializer;
use tonic::Status;

use super::message;

/// Headers with this prefix become metadata of the call, without the prefix.
const METADATA_PREFIX: &str = "grpc-metadata-";

/// Converts a request to a call of `method`.
///
/// # Errors
/// `INVALID_ARGUMENT` for invalid JSON, and `RESOURCE_EXHAUSTED` for more bytes than allowed.
pub(crate) async fn to_grpc(
    request: Request<Body>,
    method: &MethodDescriptor,
    json_bytes_max: usize,
) -> Result<Request<RequestBody>, Status> {
    let (head, body) = request.into_parts();
    let body = match method.is_client_streaming() {
        true => {
            let mut messages = Messages::new(body, method.input(), json_bytes_max);
            // An error in the first message is returned before the call begins.
            let first = messages.next().await.transpose()?;
            let frames = stream::iter(first.map(Ok)).chain(messages.into_stream());
            tonic::body::Body::new(StreamBody::new(frames.map(|frame| frame.map(Frame::data))))
        }
        false => {
            let json = read(body, json_bytes_max).await?;
            let is_empty = json.trim_ascii().is_empty();
            let frame = match is_empty {
                true => message::empty_frame(),
                false => message::to_frame(&json, method.input())?,
            };
            tonic::body::Body::new(Full::new(frame))
        }
    };
    let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
    let mut call = Request::new(RequestBody::local(body));
    *call.method_mut() = Method::POST;
    *call.version_mut() = Version::HTTP_2;
    *call.uri_mut() = Uri::try_from(path).expect("names of methods are valid in paths");
    *call.headers_mut() = metadata(&head);
    // A certificate without a name leaves its client anonymous, as in etcd's gateway. Clients such as Patroni log in
    // after the error that this gives.
    let name = head.extensions.get::<CommonName>();
    if let Some(name) = name.filter(|it| !it.0.is_empty()) {
        call.extensions_mut().insert(name.clone());
    }
    Ok(call)
}

/// Returns the metadata of the call: the token, the deadline, and `Grpc-Metadata-…`.
fn metadata(head: &Parts) -> HeaderMap {
    let mut metadata = HeaderMap::new();
    for (name, value) in &head.headers {
        let name = match name.as_str().strip_prefix(METADATA_PREFIX) {
            Some(key) => HeaderName::try_from(key).ok(),
            None if *name == header::AUTHORIZATION || name == "grpc-timeout" => Some(name.clone()),
            None => None,
        };
        if let Some(name) = name {
            metadata.append(name, value.clone());
        }
    }
    metadata.insert(
        header::CONTENT_TYPE,
        HeaderValue::from_static("application/grpc"),
    );
    metadata
}

async fn read(body: Body, bytes_max: usize) -> Result<Bytes, Status> {
    match Limited::new(body, bytes_max).collect().await {
        Ok(collected) => Ok(collected.to_bytes()),
        Err(error) if error.is::<LengthLimitError>() => Err(too_large(bytes_max)),
        Err(error) => Err(disconnected(&*error)),
    }
}

fn too_large(bytes_max: usize) -> Status {
    Status::resource_exhausted(format!("the request is larger than {bytes_max} bytes"))
}

fn disconnected(error: &dyn std::error::Error) -> Status {
    Status::cancelled(format!("cannot read the request: {error}"))
}

/// The messages of a request body, which contains any number of JSON values.
struct Messages {
    body: BodyDataStream,
    kind: MessageDescriptor,
    received: BytesMut,
    message_bytes_max: usize,
    has_ended: bool,
}

impl Messages {
    fn new(body: Body, kind: MessageDescriptor, message_bytes_max: usize) -> Self {
        Self {
            body: body.into_data_stream(),
            kind,
            received: BytesMut::new(),
            message_bytes_max,
            has_ended: false,
        }
    }

    /// Returns the frame of the next message. After an error there are no more.
    async fn next(&mut self) -> Option<Result<Bytes, Status>> {
        while !self.has_ended {
            match self.split_value() {
                Ok(None) => {}
                Ok(Some(json)) => return Some(message::to_frame(&json, self.kind.clone())),
                Err(error) => return Some(Err(self.fail(error))),
            }
            if self.received.len() > self.message_bytes_max {
                let error = too_large(self.message_bytes_max);
                return Some(Err(self.fail(error)));
            }
            match self.body.next().await {
                Some(Ok(bytes)) => self.received.extend_from_slice(&bytes),
                Some(Err(error)) => return Some(Err(self.fail(disconnected(&error)))),
                None => self.has_ended = true,
            }
        }
        None
    }

    fn fail(&mut self, error: Status) -> Status {
        self.has_ended = true;
        error
    }

    /// Removes the next JSON value from the received bytes, if it is complete.
    fn split_value(&mut self) -> Result<Option<BytesMut>, Status> {
        let mut values = Deserializer::from_slice(&self.received).into_iter::<IgnoredAny>();
        match values.next() {
            None => Ok(None),
            Some(Ok(_)) => {
                let end = values.byte_offset();
                Ok(Some(self.received.split_to(end)))
            }
            Some(Err(error)) if error.is_eof() => Ok(None),
            Some(Err(error)) => Err(message::invalid_json(&error)),
        }
    }

    fn into_stream(self) -> impl Stream<Item = Result<Bytes, Status>> {
        stream::unfold(self, |mut messages| async {
            let next = messages.next().await?;
            Some((next, messages))
        })
    }
}
