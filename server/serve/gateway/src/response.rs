//! Converts responses of gRPC services to JSON.

use axum::response::{IntoResponse as _, Response};
use bytes::{Bytes, BytesMut};
use futures_util::{Stream, StreamExt as _, stream};
use http::{HeaderName, header};
use http_body_util::BodyExt as _;
use prost_reflect::{MessageDescriptor, MethodDescriptor};
use quorate_net::ResponseBody;
use quorate_runtime::task;
use tonic::{Code, Status};

use super::{
    chunks::Chunking,
    error,
    large::LargeMessage,
    message::{self, ConvertError, Form, LARGE_BYTES},
};

const SUCCESS: [(HeaderName, &str); 2] = [
    (header::CONTENT_TYPE, "application/json"),
    (
        HeaderName::from_static("grpc-metadata-content-type"),
        "application/grpc",
    ),
];

/// Converts the response to a call of `method`. The headers are sent with the first message, as in
/// etcd, so that an error before it can set the HTTP status.
pub(crate) async fn to_http(
    response: http::Response<ResponseBody>,
    method: &MethodDescriptor,
    chunking: Option<Chunking>,
) -> Response {
    let mut messages = Messages::new(response, method, chunking);
    match (messages.next().await, messages.form) {
        (Err(status), Form::Unary) => error::response(&status),
        (Err(status), Form::Line) => error::stream_response(&status),
        (Ok(None), Form::Unary) => {
            error::response(&Status::internal("the service has sent no response"))
        }
        (Ok(Some(json)), Form::Unary) if messages.large.is_none() => {
            (SUCCESS, json).into_response()
        }
        (Ok(first), _) => {
            let parts = stream::iter(first.map(Ok)).chain(messages.into_parts());
            (SUCCESS, axum::body::Body::from_stream(parts)).into_response()
        }
    }
}

/// The messages of a gRPC response.
struct Messages {
    body: ResponseBody,
    kind: MessageDescriptor,
    form: Form,
    received: BytesMut,
    /// The message that is partly converted.
    large: Option<LargeMessage>,
    /// Set if large messages are to be sent whole.
    chunking: Option<Chunking>,
    has_warned: bool,
    /// Set if the response consists of headers only.
    failed: Option<Status>,
    has_ended: bool,
}

impl Messages {
    fn new(
        response: http::Response<ResponseBody>,
        method: &MethodDescriptor,
        chunking: Option<Chunking>,
    ) -> Self {
        let status = Status::from_header_map(response.headers());
        Self {
            failed: status.filter(|status| status.code() != Code::Ok),
            body: response.into_body(),
            kind: method.output(),
            form: match method.is_server_streaming() {
                true => Form::Line,
                false => Form::Unary,
            },
            received: BytesMut::new(),
            large: None,
            chunking: chunking.filter(|_| method.is_server_streaming()),
            has_warned: false,
            has_ended: false,
        }
    }

    /// Like [`Self::next_part`], but returns a whole message if that is wanted and possible.
    async fn next(&mut self) -> Result<Option<Bytes>, Status> {
        let is_begun = self.large.is_some();
        let part = self.next_part().await?;
        let (false, Some(first), Some(large), Some(chunking)) =
            (is_begun, &part, &self.large, &self.chunking)
        else {
            return Ok(part);
        };
        let (chunks, client) = chunking.clone();
        let Some(mut chunk) = chunks.begin(first.len() + large.bytes_left(), client).await else {
            self.warn_of_split();
            return Ok(part);
        };
        let mut fits = chunk.push(first);
        while fits
            && self.large.is_some()
            && let Some(part) = self.next_part().await?
        {
            fits = chunk.push(&part);
        }
        if self.large.is_some() {
            self.warn_of_split();
        }
        Ok(Some(chunks.finish(chunk)))
    }

    fn warn_of_split(&mut self) {
        if !std::mem::replace(&mut self.has_warned, true) {
            tracing::warn!(
                code = "message-in-several-chunks",
                "too little memory to send a message as one HTTP chunk, which clients such as etcd3gw need; \
             raise --memory-limit"
            );
        }
    }

    /// Returns the next message as JSON, or the next part of a large one.
    ///
    /// # Errors
    /// The response has ended with this error.
    async fn next_part(&mut self) -> Result<Option<Bytes>, Status> {
        if let Some(status) = self.failed.take() {
            return Err(status);
        }
        let invalid = |error| Status::internal(format!("cannot convert the response: {error}"));
        while !self.has_ended {
            let json = self.convert().await.map_err(invalid)?;
            if !json.is_empty() {
                return Ok(Some(json.into()));
            }
            self.receive().await?;
        }
        Ok(None)
    }

    /// Converts what was received. The result is empty if that is too little.
    async fn convert(&mut self) -> Result<Vec<u8>, ConvertError> {
        let mut large = match self.large.take() {
            Some(large) => large,
            None => match message::split_head(&mut self.received) {
                None => return Ok(Vec::new()),
                Some(bytes @ ..=LARGE_BYTES) => {
                    let whole = self.received.split_to(bytes).freeze();
                    return message::to_json(whole, self.kind.clone(), self.form);
                }
                Some(bytes) => LargeMessage::new(self.kind.clone(), bytes, self.form),
            },
        };
        let mut received = std::mem::take(&mut self.received);
        let convert = move || (large.convert(&mut received), large, received);
        let (json, large, received) = task::run_blocking(convert).await;
        self.large = Some(large).filter(|large| !large.is_complete());
        self.received = received;
        json
    }

    /// Receives the next frame.
    ///
    /// # Errors
    /// The response has ended with this error.
    async fn receive(&mut self) -> Result<(), Status> {
        let Some(frame) = self.body.frame().await.transpose()? else {
            self.has_ended = true;
            return Ok(());
        };
        match frame.into_data() {
            Ok(data) => self.received.extend_from_slice(&data),
            Err(frame) => {
                let status = frame.trailers_ref().and_then(Status::from_header_map);
                if let Some(status) = status.filter(|status| status.code() != Code::Ok) {
                    return Err(status);
                }
            }
        }
        Ok(())
    }

    /// Returns the rest of the JSON. An error between two messages is sent as the last line. An error
    /// within a message aborts the response.
    fn into_parts(self) -> impl Stream<Item = Result<Bytes, Status>> {
        stream::try_unfold(self, |mut messages| async {
            let part = match messages.next().await {
                Err(status) if messages.large.is_none() => {
                    messages.has_ended = true;
                    Some(format!("{}\n", error::in_stream(&status)).into())
                }
                part => part?,
            };
            Ok(part.map(|part| (part, messages)))
        })
    }
}
