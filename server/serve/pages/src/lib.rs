//! What all plain HTTP pages share: the form of errors, and the check of the host name.

pub mod redirect;

use std::io;

use axum::{
    body::{Body, Bytes},
    extract::Request,
    response::{IntoResponse as _, Response},
};
use futures_util::stream;
use http::{HeaderName, StatusCode, header};
use quorate_config::AccessConfig;
use quorate_net::Origin;

/// The content type of plain text.
pub const TEXT: &str = "text/plain; charset=utf-8";

/// Headers of a page as text, which browsers must not interpret as anything else.
pub fn text_headers() -> [(HeaderName, &'static str); 2] {
    [
        (header::CONTENT_TYPE, TEXT),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}

/// An error page in the form of Go's HTTP server.
pub fn text_error(status: StatusCode, text: &str) -> Response {
    (status, text_headers(), format!("{text}\n")).into_response()
}

/// Closes the connection without a response, as if the member were down. Clients such as Patroni try
/// another member only then, and not after an error.
pub fn hang_up() -> Response {
    let broken: io::Result<Bytes> = Err(io::ErrorKind::ConnectionAborted.into());
    let body = Body::from_stream(stream::iter([broken]));
    (StatusCode::SERVICE_UNAVAILABLE, body).into_response()
}

/// Applies `--host-whitelist`, which prevents DNS rebinding. With TLS, the browser does this, because the certificate
/// is not valid for the attacker's host name.
pub fn refuse_host(config: &AccessConfig, request: &Request) -> Option<Response> {
    let is_tls = request
        .extensions()
        .get::<Origin>()
        .is_some_and(|origin| origin.is_tls);
    let host = host(request);
    (!is_tls && !config.allows_host(&host))
        .then(|| text_error(StatusCode::MISDIRECTED_REQUEST, &unknown_host(&host)))
}

/// Returns the `Host` header, or the same part of the URI for HTTP/2.
pub fn authority(request: &Request) -> &str {
    let header = request.headers().get(header::HOST);
    let header = header.and_then(|host| host.to_str().ok());
    let authority = request.uri().authority().map(http::uri::Authority::as_str);
    authority.or(header).unwrap_or_default()
}

/// Returns the [`authority`] without the port.
pub fn host(request: &Request) -> String {
    let host = authority(request);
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
