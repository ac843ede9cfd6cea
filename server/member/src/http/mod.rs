//! The plain HTTP pages of the client and peer ports (docs/etcd/server.md §7).

mod access;
mod checks;
mod debug;
mod health;
mod metrics;
mod peer_port;
mod starting;
mod version;

use std::{future::Future, sync::Arc};

use axum::{
    Router,
    extract::{Request, State},
    middleware,
    response::{IntoResponse, Response},
    routing::{MethodRouter, any},
};
use http::{Method, StatusCode, Uri, header};
use quorate_config::Config;
use quorate_gateway::Gateway;
use quorate_net::PortSignals;
use quorate_node::Node;
use quorate_pages::{TEXT, hang_up, redirect, text_error, text_headers};
use quorate_runtime::clock;

pub(crate) use self::{
    peer_port::peer_pages,
    starting::{Activity, starting_pages, starting_peer_pages},
};
use crate::metrics::Metrics;

/// The part of `--memory-limit` that the gateway may use, besides it, for large messages of streams (1/16).
const CHUNKS_DIVISOR: u64 = 16;

/// The pages of the client port, and the JSON gateway to its gRPC services.
pub(crate) fn pages(config: &Config, metrics: &Arc<Metrics>, phases: &PortSignals) -> Router {
    let (node, services) = (metrics.node.clone(), &metrics.calls);
    let mut router = Router::new()
        .route("/version", get_only(version::version))
        .route("/debug/vars", get_only(debug::vars));
    if config.has_gateway {
        let bytes_max = quorate_api::received_bytes_max(&node);
        let chunks_max = node.memory().limit_bytes() / CHUNKS_DIVISOR;
        let gateway =
            Arc::new(Gateway::new(services.clone(), bytes_max).with_whole_chunks(chunks_max));
        for prefix in [quorate_gateway::PREFIX, quorate_gateway::OLD_PREFIX] {
            let (gateway, phases) = (gateway.clone(), phases.clone());
            let call = move |State(node): State<Arc<Node>>, request: Request| {
                call_gateway(node, gateway.clone(), phases.clone(), request)
            };
            router = router.route(&format!("{prefix}{{*path}}"), any(call));
        }
        if config.wants_console {
            router = router.merge(quorate_console::pages());
        }
    }
    let access = Arc::new(config.access.clone());
    let for_pages = middleware::from_fn_with_state(access.clone(), access::refuse_pages);
    health_pages()
        .merge(router.route_layer(for_pages))
        .layer(middleware::from_fn_with_state(access, access::control))
        .with_state(node)
        .merge(metrics::page(metrics.clone()))
}

/// The pages of `--listen-metrics-urls`.
pub(crate) fn monitoring_pages(metrics: Arc<Metrics>) -> Router {
    let health = health_pages().with_state(metrics.node.clone());
    health.merge(metrics::page(metrics))
}

fn health_pages() -> Router<Arc<Node>> {
    checks::add_to(no_pages()).route("/health", get_only(health::health))
}

/// The port itself holds back, and sends away, only connections with HTTP/2.
async fn call_gateway(
    node: Arc<Node>,
    gateway: Arc<Gateway>,
    phases: PortSignals,
    request: Request,
) -> Response {
    if !phases.ready.is_raised() {
        let ready = phases.stop.unless_raised(phases.ready.raised());
        if !matches!(
            clock::timeout(node.limits().request_timeout, ready).await,
            Ok(Some(()))
        ) {
            return text_error(
                StatusCode::SERVICE_UNAVAILABLE,
                "this member serves no clients yet; see its log",
            );
        }
    }
    match phases.away.is_on() {
        true => hang_up(),
        false => gateway.answer(request).await,
    }
}

/// Returns a router that answers "not found" to every clean path.
fn no_pages<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new().fallback(async |uri: Uri| {
        redirect::to_clean_path(&uri)
            .unwrap_or_else(|| text_error(StatusCode::NOT_FOUND, "404 page not found"))
    })
}

/// Allows only GET and, as in etcd, not even HEAD.
fn get_only<S, F, A>(
    handler: impl Fn(Arc<S>, Option<String>) -> F + Copy + Send + Sync + 'static,
) -> MethodRouter<Arc<S>>
where
    S: Send + Sync + 'static,
    F: Future<Output = A> + Send + 'static,
    A: IntoResponse,
{
    any(
        move |State(state): State<Arc<S>>, request: Request| async move {
            if request.method() != Method::GET {
                return only_get_is_allowed();
            }
            let query = request.uri().query().map(str::to_owned);
            handler(state, query).await.into_response()
        },
    )
}

fn only_get_is_allowed() -> Response {
    let error = text_error(StatusCode::METHOD_NOT_ALLOWED, "Method Not Allowed");
    ([(header::ALLOW, "GET")], error).into_response()
}

/// Returns the decoded parameters of a query. Those without a value are empty.
fn parameters(query: &str) -> form_urlencoded::Parse<'_> {
    form_urlencoded::parse(query.as_bytes())
}
