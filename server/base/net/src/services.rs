//! Routes requests: to a gRPC service, by the first part of the path, or to a plain HTTP page.
//!
//! tonic's own router is based on axum's, which wraps the body of each request and response several
//! times. That costs more than handling a read.

use std::{
    collections::BTreeMap,
    convert::Infallible,
    future::{self, Future},
    net::SocketAddr,
    sync::{Arc, OnceLock},
    time::UNIX_EPOCH,
};

use axum::Router;
use futures_util::future::Either;
use http::{HeaderValue, Request, Response, Version, header};
use hyper::body::Incoming;
use quorate_runtime::{clock, stages};
use tonic::{Status, body::Body, codegen::BoxFuture, server::NamedService};
use tower::{Service, ServiceExt as _};

use super::{
    bodies::{RequestBody, ResponseBody},
    calls::CallMetrics,
    deadline, grpc_status,
    observer::{CallObserver, ObservedCall, Observers},
    request_memory::{Arrival, RequestMemory},
    stepped_messages::{has_steps, send_in_steps},
    streams::{self, EARLY_HEADERS_KEY},
    unread,
};

const GRPC_CONTENT_TYPE: &[u8] = b"application/grpc";

/// Means the same. grpc-go answers with the spelling of the request.
static PROTO_CONTENT_TYPE: HeaderValue = HeaderValue::from_static("application/grpc+proto");

/// The message for gRPC calls at a port that refuses them.
pub const GRPC_REFUSED: &str = "this port serves no gRPC, because it cannot check client certificates; use \
                            an https URL of --listen-client-urls";

type Answer = BoxFuture<Response<Body>, Infallible>;

/// What a port serves: gRPC services, and pages for all other requests.
pub struct Services {
    grpc: Arc<GrpcServices>,
    pages: Router,
    successor: OnceLock<Box<Services>>,
}

/// gRPC services by name.
#[derive(Default)]
pub struct GrpcServices {
    services: BTreeMap<&'static str, Box<dyn Call>>,
    metrics: CallMetrics,
    observers: Observers,
    stream_observers: Observers,
    tells_origin: bool,
    memory: Option<Arc<RequestMemory>>,
}

/// The connection of a request. Requests for pages have it as an extension.
#[derive(Clone, Copy, Debug, Default)]
pub struct Origin {
    /// Whether the connection uses TLS.
    pub is_tls: bool,
    /// Whether the client has shown a certificate.
    pub has_certificate: bool,
    /// Address of the client. `None` for Unix sockets.
    pub remote: Option<SocketAddr>,
}

/// A service with its type erased.
trait Call: Send + Sync {
    fn call(&self, request: Request<RequestBody>) -> Answer;
}

impl<S> Call for S
where
    S: Service<
            Request<RequestBody>,
            Response = Response<Body>,
            Error = Infallible,
            Future = Answer,
        > + Clone
        + Send
        + Sync,
{
    /// tonic's services are always ready, so `poll_ready` is not called.
    fn call(&self, request: Request<RequestBody>) -> Answer {
        Service::call(&mut self.clone(), request)
    }
}

impl Services {
    /// Serves `grpc`, and `pages` for everything that is not a gRPC call.
    pub fn new(grpc: Arc<GrpcServices>, pages: Router) -> Self {
        Self {
            grpc,
            // Recommended by axum for a router that is cloned for each request.
            pages: pages.with_state(()),
            successor: OnceLock::new(),
        }
    }

    /// Lets `successor` answer all further requests, also those on open connections.
    pub fn hand_over(&self, successor: Self) {
        let replaced = self.current().successor.set(Box::new(successor));
        debug_assert!(replaced.is_ok(), "one task hands over");
    }

    /// The last successor.
    fn current(&self) -> &Self {
        self.successor.get().map_or(self, |next| next.current())
    }

    /// gRPC calls are accepted only over HTTP/2 with gRPC's content type. A web page cannot send
    /// either to another site without a preflight request.
    ///
    /// hyper and tokio move the returned future several times before they poll it. It is therefore
    /// kept small: it does not contain the request, and rarely needed parts are boxed.
    pub(super) fn answer(
        &self,
        request: Request<Incoming>,
        origin: Origin,
        refuses_grpc: bool,
    ) -> impl Future<Output = Response<ResponseBody>> + Send + use<> {
        let current = self.current();
        let mut request = request.map(RequestBody::received);
        let is_grpc = is_grpc(&request);
        if is_grpc && !refuses_grpc {
            return Either::Left(current.grpc.answer(request, origin));
        }
        request.extensions_mut().insert(origin);
        let (head, body) = request.into_parts();
        let (is_http2, (body, unread)) = (head.version == Version::HTTP_2, unread::lend(body));
        let page = current
            .pages
            .clone()
            .oneshot(Request::from_parts(head, body));
        Either::Right(Box::pin(async move {
            let Ok(response) = match is_grpc {
                true => Ok(Status::permission_denied(GRPC_REFUSED).into_http()),
                false => page.await,
            };
            if is_http2 && !response.status().is_success() {
                unread.discard().await;
            }
            with_date(response).map(|body| Body::new(body).into())
        }))
    }
}

impl GrpcServices {
    /// Counts the calls of the methods that `metrics` knows. These are for clients, so their streams are sent as by
    /// grpc-go.
    #[must_use]
    pub fn with_metrics(self, metrics: CallMetrics) -> Self {
        Self { metrics, ..self }
    }

    /// Refuses large unary calls while others use `memory`.
    #[must_use]
    pub fn with_memory(self, memory: Arc<RequestMemory>) -> Self {
        let memory = Some(memory);
        Self { memory, ..self }
    }

    /// Reports unary calls to `observer` when they end.
    #[must_use]
    pub fn with_observer(mut self, observer: Arc<dyn CallObserver>) -> Self {
        if observer.needs_streams() {
            let observers = self.stream_observers.iter().cloned();
            self.stream_observers = observers.chain([observer.clone()]).collect();
        }
        let observers = self.observers.iter().cloned().chain([observer]);
        self.observers = observers.collect();
        self
    }

    /// Gives each call its [`Origin`] as an extension.
    #[must_use]
    pub fn with_origins(mut self) -> Self {
        self.tells_origin = true;
        self
    }

    /// The calls so far.
    pub fn metrics(&self) -> &CallMetrics {
        &self.metrics
    }

    /// Adds a service generated by tonic.
    #[must_use]
    pub fn with<S>(mut self, service: S) -> Self
    where
        S: Service<
                Request<RequestBody>,
                Response = Response<Body>,
                Error = Infallible,
                Future = Answer,
            > + NamedService
            + Clone
            + Send
            + Sync
            + 'static,
    {
        self.services.insert(S::NAME, Box::new(service));
        self
    }

    /// Answers a gRPC call within its deadline, with the errors of grpc-go.
    pub fn answer(
        &self,
        mut request: Request<RequestBody>,
        origin: Origin,
    ) -> impl Future<Output = Response<ResponseBody>> + Send + use<> {
        let counted = self.metrics.start(&mut request);
        let observers = counted.as_ref().map(|call| match call.is_unary {
            true => self.observers.clone(),
            false => self.stream_observers.clone(),
        });
        if self.tells_origin {
            request.extensions_mut().insert(origin);
        }
        let mut observed = ObservedCall::begin(observers, &request, origin.remote);
        let timeout = deadline::timeout_of(request.headers());
        let is_stream = counted.as_ref().is_some_and(|call| !call.is_unary);
        let memory = self.memory.as_ref().filter(|_| !is_stream);
        let memory = memory.map(RequestMemory::share);
        request.body_mut().memory = memory.clone().map(Arrival::new);
        let has_early_headers = is_stream && request.headers().contains_key(EARLY_HEADERS_KEY);
        let has_subtype = request.headers().get(header::CONTENT_TYPE) == Some(&PROTO_CONTENT_TYPE);
        let answer = match self.services.get(service_name(request.uri().path())) {
            Some(service) => service.call(request),
            None => {
                let unknown = unknown_service(request.uri().path()).into_http();
                Box::pin(future::ready(Ok(unknown)))
            }
        };
        async move {
            let call = async {
                match answer.await {
                    Ok(response) if has_steps(&response) => send_in_steps(response),
                    Ok(response) => response,
                    Err(never) => match never {},
                }
            };
            let call = stages::measure(&mut observed.stages, deadline::within(timeout, call));
            let mut response = match call.await {
                Ok(response) => grpc_status::rewrite(response, observed.uri.path()),
                Err(expired) => expired.into_http(),
            };
            drop(memory);
            observed.end(response.headers());
            if is_stream {
                response =
                    Box::pin(streams::like_grpc_go(response, has_early_headers, timeout)).await;
            }
            if has_subtype {
                response
                    .headers_mut()
                    .insert(header::CONTENT_TYPE, PROTO_CONTENT_TYPE.clone());
            }
            ResponseBody::of(response, counted)
        }
    }
}

fn with_date<B>(mut response: Response<B>) -> Response<B> {
    if let Ok(date) = httpdate::fmt_http_date(UNIX_EPOCH + clock::wall()).try_into() {
        response.headers_mut().insert(header::DATE, date);
    }
    response
}

fn unknown_service(path: &str) -> Status {
    Status::unimplemented(
        match path.strip_prefix('/').unwrap_or(path).rsplit_once('/') {
            Some((service, _)) => format!("unknown service {service}"),
            None => format!("malformed method name: {path:?}"),
        },
    )
}

/// Returns whether a request is a gRPC call, no matter to which service.
fn is_grpc<B>(request: &Request<B>) -> bool {
    let kind = request.headers().get(header::CONTENT_TYPE);
    let subtype = kind.and_then(|kind| kind.as_bytes().strip_prefix(GRPC_CONTENT_TYPE));
    let is_of_grpc = subtype.is_some_and(|subtype| matches!(subtype, [] | [b'+' | b';', ..]));
    is_of_grpc && request.version() == Version::HTTP_2
}

/// Returns `package.Service` of `/package.Service/Method`, and an empty string for anything else.
/// As in grpc-go, the method is the last part of the path.
fn service_name(path: &str) -> &str {
    let path = path.strip_prefix('/').unwrap_or_default();
    path.rsplit_once('/').map_or("", |(service, _)| service)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn detects_grpc_calls_by_version_and_content_type() {
        for (version, kind, expected) in [
            (Version::HTTP_2, "application/grpc", true),
            (Version::HTTP_2, "application/grpc+proto", true),
            (Version::HTTP_2, "application/grpc; charset=utf-8", true),
            (Version::HTTP_2, "application/grpc-web", false),
            (Version::HTTP_2, "text/plain", false),
            (Version::HTTP_11, "application/grpc", false),
        ] {
            let request = Request::post("/").header(header::CONTENT_TYPE, kind);
            let request = request.version(version).body(()).expect("a request");
            assert_eq!(is_grpc(&request), expected, "{version:?} {kind}");
        }
        assert!(!is_grpc(&Request::new(())));
    }

    #[test]
    fn extracts_the_service_name_from_the_path() {
        assert_eq!(service_name("/etcdserverpb.KV/Range"), "etcdserverpb.KV");
        assert_eq!(service_name("/etcdserverpb.KV/"), "etcdserverpb.KV");
        assert_eq!(service_name("/a/b/c"), "a/b");
        for other in ["", "/", "/health", "//", "etcdserverpb.KV/Range"] {
            assert_eq!(service_name(other), "", "{other:?}");
        }
    }
}
