//! Restricts access by web page and by host name (docs/etcd/server.md §7).

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use quorate_config::AccessConfig;
use quorate_net::Origin;

use super::text_error;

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
    // Prevents DNS rebinding. With TLS, the browser does this, because the certificate is not valid
    // for the attacker's host name.
    let is_tls = request
        .extensions()
        .get::<Origin>()
        .is_some_and(|origin| origin.is_tls);
    let host = host(&request);
    if !is_tls && !config.allows_host(&host) {
        return text_error(StatusCode::MISDIRECTED_REQUEST, &unknown_host(&host));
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

/// Returns the name in the `Host` header, or in the URI for HTTP/2, without the port.
fn host(request: &Request) -> String {
    let header = request.headers().get(header::HOST);
    let header = header.and_then(|host| host.to_str().ok());
    let authority = request.uri().authority().map(http::uri::Authority::as_str);
    let host = authority.or(header).unwrap_or_default();
    match host.parse::<http::uri::Authority>() {
        Ok(authority) => authority.host().trim_matches(['[', ']']).to_owned(),
        Err(_) => host.to_owned(),
    }
}

fn unknown_host(host: &str) -> String {
    format!(
        "
etcd received your request, but the Host header was unrecognized.

To fix this, choose one of the following options:
- Enable TLS, then any HTTPS request will be allowed.
- Add the hostname you want to use to the whitelist in settings.
  - e.g. etcd --host-whitelist {host:?}

This requirement has been added to help prevent \"DNS Rebinding\" attacks (CVE-2018-5702).
"
    )
}
