//! Restricts access by web page and by host name (docs/etcd/server.md §7).

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use quorate_config::AccessConfig;
use quorate_pages::{refuse_host, text_error};

const ALLOWED: [(HeaderName, &str); 2] = [
    (
        header::ACCESS_CONTROL_ALLOW_METHODS,
        "POST, GET, OPTIONS, PUT, DELETE",
    ),
    (
        header::ACCESS_CONTROL_ALLOW_HEADERS,
        "accept, content-type, authorization",
    ),
];

/// Applies `--host-whitelist` and `--cors` to each request. Browsers send an OPTIONS request first;
/// some load balancers use OPTIONS as a health check.
pub(super) async fn control(
    State(config): State<Arc<AccessConfig>>,
    request: Request,
    next: Next,
) -> Response {
    if let Some(refusal) = refuse_host(&config, &request) {
        return refusal;
    }
    let origin = allowed_origin(&config, request.headers());
    // Browsers do not ask for permission before they open a WebSocket.
    let headers = request.headers();
    let is_foreign = origin.is_none() && headers.contains_key(header::ORIGIN);
    if is_foreign && headers.contains_key(header::UPGRADE) {
        return text_error(StatusCode::FORBIDDEN, "--cors does not contain this origin");
    }
    let mut response = match *request.method() {
        Method::OPTIONS => StatusCode::OK.into_response(),
        _ => next.run(request).await,
    };
    if let Some(origin) = origin {
        let headers = response.headers_mut();
        headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
        headers.extend(ALLOWED.map(|(name, value)| (name, HeaderValue::from_static(value))));
    }
    response
}

/// Returns the value of `Access-Control-Allow-Origin`. `None` means that scripts of the web page may
/// not read the response.
fn allowed_origin(config: &AccessConfig, headers: &HeaderMap) -> Option<HeaderValue> {
    if config.origins.is_none() {
        return Some(HeaderValue::from_static("*"));
    }
    let origin = headers.get(header::ORIGIN)?;
    let is_allowed = config.allows_origin(origin.to_str().ok()?);
    is_allowed.then(|| origin.clone())
}
