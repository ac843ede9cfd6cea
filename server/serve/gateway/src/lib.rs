//! etcd's JSON gateway: accepts requests as JSON over HTTP, and calls the gRPC services of this
//! process (docs/etcd/gateway.md).

mod chunks;
mod error;
mod large;
mod message;
mod request;
mod response;
mod routes;
mod spellings;
mod websocket;

use std::sync::Arc;

use axum::{body::Body, response::Response};
use http::{Method, Request};
use prost_reflect::MethodDescriptor;
use quorate_net::{GrpcServices, Origin};
use tonic::Status;

use self::chunks::{Chunking, Chunks, Client};

/// Path of all calls.
pub const PREFIX: &str = "/v3/";

/// Path that etcd 3.3 used, and that still works.
pub const OLD_PREFIX: &str = "/v3beta/";

/// Maximum size of a request as JSON, in relation to the limit for messages. Base64 takes a third
/// more than the bytes that it encodes.
const JSON_PER_MESSAGE_MAX: usize = 2;

/// Translates between JSON and the gRPC services.
pub struct Gateway {
    services: Arc<GrpcServices>,
    json_bytes_max: usize,
    chunks: Option<Arc<Chunks>>,
}

impl Gateway {
    /// Creates a gateway to these services, which accept messages of up to `message_bytes_max`
    /// bytes.
    pub fn new(services: Arc<GrpcServices>, message_bytes_max: usize) -> Self {
        Self {
            services,
            json_bytes_max: message_bytes_max.saturating_mul(JSON_PER_MESSAGE_MAX),
            chunks: None,
        }
    }

    /// Sends large messages of streams as one HTTP chunk each, too, and uses up to `bytes_max` of memory for that.
    #[must_use]
    pub fn with_whole_chunks(self, bytes_max: u64) -> Self {
        let chunks = Some(Arc::new(Chunks::new(bytes_max)));
        Self { chunks, ..self }
    }

    /// Answers a request whose path begins with [`PREFIX`] or [`OLD_PREFIX`].
    pub async fn answer(self: Arc<Self>, mut request: Request<Body>) -> Response {
        match websocket::requested(&mut request) {
            Some(upgrade) => websocket::accept(self, upgrade, request),
            None => {
                let extensions = request.extensions_mut();
                let remote = extensions.get::<Origin>().and_then(|it| it.remote);
                let client = extensions
                    .remove()
                    .map(|disconnect| Client { remote, disconnect });
                let chunking = self.chunks.clone().zip(client);
                self.call(request, chunking).await
            }
        }
    }

    fn method(path: &str) -> Option<&'static MethodDescriptor> {
        let path = path
            .strip_prefix(PREFIX)
            .or_else(|| path.strip_prefix(OLD_PREFIX))?;
        routes::METHODS.get(path)
    }

    async fn call(&self, request: Request<Body>, chunking: Option<Chunking>) -> Response {
        let Some(method) = Self::method(request.uri().path()) else {
            return error::not_found();
        };
        if request.method() != Method::POST {
            return error::response(&Status::unimplemented("Method Not Allowed"));
        }
        let origin = request.extensions().get::<Origin>().copied();
        match request::to_grpc(request, method, self.json_bytes_max).await {
            Ok(call) => {
                let answer = self.services.answer(call, origin.unwrap_or_default());
                response::to_http(answer.await, method, chunking).await
            }
            Err(status) if method.is_server_streaming() => error::stream_response(&status),
            Err(status) => error::response(&status),
        }
    }
}
