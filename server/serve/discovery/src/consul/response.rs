//! Turns answers into HTTP responses, within the member's memory for responses.

use axum::{
    body::Body,
    response::{IntoResponse as _, Response},
};
use bytes::Bytes;
use futures_util::{FutureExt as _, stream};
use http::{HeaderValue, StatusCode, header};
use quorate_consul::{Page, Refusal};
use quorate_net::Steps;
use quorate_node::memory::Reservation;

use super::{
    ConsulServer,
    reading::{Content, Found},
};
use quorate_pages::{text_error, text_headers};

/// Larger bodies need a reservation, and are sent in parts of this size. A connection buffers 16 parts.
const PART_BYTES: usize = 16 << 10;

pub(super) fn json(body: impl Into<Body>) -> Response {
    ([(header::CONTENT_TYPE, "application/json")], body.into()).into_response()
}

pub(super) fn redirect(location: String) -> Response {
    (
        StatusCode::MOVED_PERMANENTLY,
        [(header::LOCATION, location)],
        // A key may get that very name later.
        [(header::CACHE_CONTROL, "no-store")],
    )
        .into_response()
}

pub(super) fn refusal(refusal: &Refusal) -> Response {
    let status = StatusCode::from_u16(refusal.status()).expect("a status of HTTP");
    let mut response = text_error(status, &refusal.to_string());
    if status == StatusCode::METHOD_NOT_ALLOWED {
        let allowed = HeaderValue::from_static("GET, HEAD");
        response.headers_mut().insert(header::ALLOW, allowed);
    }
    response
}

impl ConsulServer {
    pub(super) async fn send(&self, found: Found, is_pretty: bool) -> Result<Response, Refusal> {
        let (page, reservation) = match found.content {
            Content::Catalog(shared) => (Page::Json(shared.answer.body.clone()), None),
            Content::Keys(mut listing) => {
                let reservation = self.reserve(listing.memory_bytes())?;
                for kv in listing.values() {
                    let loaded = self.node.values().load(kv).await;
                    loaded.map_err(|_| Refusal::Unreadable)?;
                }
                (listing.into_page(), reservation)
            }
        };
        drop(reservation);
        let mut response = match page {
            Page::Json(body) if is_pretty => json(self.body(quorate_consul::indent(&body))?),
            Page::Json(body) => json(self.body(body)?),
            Page::Raw(value) => (text_headers(), self.body(value)?).into_response(),
            Page::NotFound => StatusCode::NOT_FOUND.into_response(),
        };
        let (has_leader, staleness) = match self.node.leader() {
            Some(_) if !self.freshness.may_be_behind() => ("true", 0),
            _ => ("false", self.freshness.staleness().as_millis()),
        };
        let headers = response.headers_mut();
        headers.insert("x-consul-index", found.index.into());
        headers.insert("x-consul-knownleader", HeaderValue::from_static(has_leader));
        let staleness = u64::try_from(staleness).unwrap_or(u64::MAX);
        headers.insert("x-consul-lastcontact", staleness.into());
        Ok(response)
    }

    /// Does not wait, because the result is already in memory. Asking discards responses that are not read.
    fn reserve(&self, bytes: usize) -> Result<Option<Reservation>, Refusal> {
        if bytes <= PART_BYTES {
            return Ok(None);
        }
        let reserved = self.node.reserve_memory(bytes as u64).now_or_never();
        reserved.flatten().map(Some).ok_or(Refusal::NoMemory)
    }

    fn body(&self, whole: Vec<u8>) -> Result<Body, Refusal> {
        let Some(reservation) = self.reserve(whole.capacity())? else {
            return Ok(whole.into());
        };
        // A part is a copy, because it would keep the whole in memory after that is discarded.
        let parts = (0..whole.len()).step_by(PART_BYTES).map(move |at| {
            let _reserved = &reservation;
            let end = whole.len().min(at + PART_BYTES);
            Ok(Bytes::copy_from_slice(&whole[at..end]))
        });
        let steps = Steps::new(0, false, stream::iter(parts));
        self.node.memory().note(&steps);
        Ok(Body::new(steps.into_page()))
    }
}
