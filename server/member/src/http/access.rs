//! Restricts access by web page and by host name (docs/etcd/server.md §7).

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, Uri, header};
use quorate_config::AccessConfig;
use quorate_net::Origin;
use quorate_pages::{authority, host, refuse_host, text_error};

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

/// Applies `--host-whitelist`, and adds the headers of `--cors`. Browsers send an OPTIONS request first;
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

/// Refuses the web pages that may not use this member. The headers of `--cors` do not suffice for that, because
/// browsers open WebSockets, and send some other requests, without asking first.
pub(super) async fn refuse_pages(
    State(config): State<Arc<AccessConfig>>,
    request: Request,
    next: Next,
) -> Response {
    match refusal(&config, &request) {
        Some((status, reason)) => text_error(status, &reason),
        None => next.run(request).await,
    }
}

/// Browsers send `Origin` with every request that can call the JSON gateway.
fn refusal(config: &AccessConfig, request: &Request) -> Option<(StatusCode, String)> {
    let page = String::from_utf8_lossy(request.headers().get(header::ORIGIN)?.as_bytes());
    let connection: Origin = request.extensions().get().copied().unwrap_or_default();
    let host = host(request);
    if !connection.is_tls && !config.knows_host(&host) {
        let reason = format!(
            "web pages may not use the host {host:?}, because its owner could point it at any server; if the name is \
             yours, add it to --host-whitelist, together with the hosts that other HTTP clients and health checks use"
        );
        return Some((StatusCode::MISDIRECTED_REQUEST, reason));
    }
    let reason = if is_own(&page, request, connection) {
        return None;
    } else if connection.has_certificate {
        // A browser shows its certificate for whichever page makes the request.
        "a web page of another origin may not use a client certificate, whatever --cors allows; serve the page and \
         the member behind one proxy, which must pass the header Host on"
            .to_owned()
    } else if config.allows_origin(&page) {
        return None;
    } else {
        let remedy = match as_flag(&page) {
            Some(flag) => format!("to allow them, add {flag:?} to --cors"),
            None => "serve the page over http or https, and add that origin to --cors".to_owned(),
        };
        format!("web pages of the origin {page:?} may not use this member; {remedy}")
    };
    Some((StatusCode::FORBIDDEN, reason))
}

/// Whether the page has come from the address that the request goes to, as the console has. Over https, browsers say
/// so themselves, which also works behind a proxy that replaces `Host`.
fn is_own(page: &str, request: &Request, connection: Origin) -> bool {
    let plain = || page.strip_prefix("http://").filter(|_| !connection.is_tls);
    let address = page.strip_prefix("https://").or_else(plain);
    let site = request.headers().get("sec-fetch-site");
    site.is_some_and(|it| it == "same-origin")
        || address.is_some_and(|it| it.eq_ignore_ascii_case(authority(request)))
}

/// Returns an origin as `--cors` needs it, with its port. A page from a file has no origin that the flag could name.
fn as_flag(page: &str) -> Option<String> {
    let uri: Uri = page.parse().unwrap_or_default();
    match (uri.scheme_str(), uri.port()) {
        (Some("http"), None) => Some(format!("{page}:80")),
        (Some("https"), None) => Some(format!("{page}:443")),
        (Some("http" | "https"), Some(_)) => Some(page.to_owned()),
        _ => None,
    }
}
