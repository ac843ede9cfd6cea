//! The page `/metrics`, compressed if the client accepts that.

use std::{io::Write as _, sync::Arc};

use axum::{
    Router,
    extract::{Request, State},
    response::{IntoResponse as _, Response},
    routing::any,
};
use flate2::{Compression, write::GzEncoder};
use http::{HeaderMap, header};
use quorate_runtime::{metrics::Page, task};

use crate::metrics::Metrics;

/// As in etcd, it is served for any method.
pub(super) fn page(metrics: Arc<Metrics>) -> Router {
    Router::new()
        .route("/metrics", any(answer))
        .with_state(metrics)
}

async fn answer(State(metrics): State<Arc<Metrics>>, request: Request) -> Response {
    let (kind, text) = (
        [(header::CONTENT_TYPE, Page::CONTENT_TYPE)],
        metrics.render(),
    );
    if !accepts_gzip(request.headers()) {
        return (kind, text).into_response();
    }
    let compress = move || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
        let written = encoder.write_all(text.as_bytes());
        written
            .and(encoder.finish())
            .expect("writing to memory succeeds")
    };
    let compressed = task::run_blocking(compress).await;
    (kind, [(header::CONTENT_ENCODING, "gzip")], compressed).into_response()
}

/// See RFC 9110, section 12.5.3.
fn accepts_gzip(headers: &HeaderMap) -> bool {
    let values = headers.get_all(header::ACCEPT_ENCODING).iter();
    let mut codings = values.flat_map(|value| value.to_str().unwrap_or_default().split(','));
    codings.any(|coding| {
        let (name, weight) = coding.split_once(';').unwrap_or((coding, ""));
        let weight = weight
            .split_once('=')
            .map(|(_, it)| it.trim().parse::<f32>());
        name.trim().eq_ignore_ascii_case("gzip") && weight != Some(Ok(0.0))
    })
}

#[cfg(test)]
mod tests {
    use http::HeaderValue;

    use super::*;

    #[test]
    fn gzip_must_be_listed_and_not_refused() {
        let accepts = |value| {
            let value = HeaderValue::from_static(value);
            accepts_gzip(&HeaderMap::from_iter([(header::ACCEPT_ENCODING, value)]))
        };
        assert!(accepts("gzip") && accepts("br, GZip;q=0.5"));
        assert!(!accepts("identity") && !accepts("gzip; q=0.0") && !accepts(""));
    }
}
