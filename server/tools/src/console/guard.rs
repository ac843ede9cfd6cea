//! Keeps other local users and web pages from using the credentials of `quorate console`.
//!
//! The page gets the token in the fragment of its address, and sends it in a header. A cookie would also go
//! to the servers on other local ports. No response allows another origin to read it.

use std::sync::Arc;

use axum::{
    extract::{Request, State},
    middleware::Next,
    response::{IntoResponse as _, Response},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use http::{StatusCode, header, uri::Authority};
use subtle::ConstantTimeEq as _;

use crate::Result;

const TOKEN_HEADER: &str = "x-console-token";
const TOKEN_BYTES: usize = 24;

/// With any other name, the request is from a page whose name was made to resolve to this machine. The port
/// may differ, because of a tunnel.
const HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

pub(super) struct Guard {
    token: String,
}

impl Guard {
    pub(super) fn new() -> Result<Self> {
        let mut bytes = [0; TOKEN_BYTES];
        getrandom::fill(&mut bytes).map_err(|error| format!("no random numbers: {error}"))?;
        Ok(Self {
            token: URL_SAFE_NO_PAD.encode(bytes),
        })
    }

    pub(super) fn token(&self) -> &str {
        &self.token
    }
}

pub(super) async fn check_token(
    State(guard): State<Arc<Guard>>,
    request: Request,
    next: Next,
) -> Response {
    let given = request.headers().get(TOKEN_HEADER);
    match given.is_some_and(|it| it.as_bytes().ct_eq(guard.token.as_bytes()).into()) {
        true => next.run(request).await,
        false => refuse(
            StatusCode::FORBIDDEN,
            "open the address that `quorate console` has printed, with its token",
        ),
    }
}

pub(super) async fn check_host(request: Request, next: Next) -> Response {
    let header = request.headers().get(header::HOST);
    let header = header.and_then(|it| Authority::try_from(it.as_bytes()).ok());
    let authority = request.uri().authority().or(header.as_ref());
    match authority.is_some_and(|it| {
        HOSTS
            .iter()
            .any(|host| it.host().eq_ignore_ascii_case(host))
    }) {
        true => next.run(request).await,
        false => refuse(
            StatusCode::MISDIRECTED_REQUEST,
            "the host must be 127.0.0.1 or localhost",
        ),
    }
}

fn refuse(status: StatusCode, reason: &'static str) -> Response {
    (status, reason).into_response()
}
