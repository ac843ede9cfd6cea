//! The pages of a member that waits before it has a state: it is live, but not ready.

use std::sync::{Arc, Mutex, MutexGuard};

use axum::{
    Router,
    response::{IntoResponse as _, Response},
};
use http::{StatusCode, Uri};
use quorate_admission::QUORATE_HEADER;

use super::{get_only, hang_up, health, redirect, text_error, text_headers};

/// What a starting member is doing.
#[derive(Default)]
pub(crate) struct Activity {
    prefix: &'static str,
    text: Mutex<String>,
}

impl Activity {
    /// The doctor recognizes a takeover by the beginning of the reason on the health page.
    pub(crate) fn of_takeover() -> Self {
        Self {
            prefix: quorate_doctor::TAKEOVER_PREFIX,
            ..Self::default()
        }
    }

    /// Replaces the text. Returns whether it has changed.
    pub(crate) fn set(&self, text: &str) -> bool {
        let mut current = self.text();
        let is_new = *current != text;
        text.clone_into(&mut current);
        is_new
    }

    fn text(&self) -> MutexGuard<'_, String> {
        self.text.lock().expect("no holder of this lock panics")
    }
}

/// The pages of the client port and of `--listen-metrics-urls`.
pub(crate) fn starting_pages(activity: Arc<Activity>) -> Router {
    Router::new()
        .route("/livez", get_only(live))
        .route("/livez/serializable_read", get_only(live))
        .route("/health", get_only(health))
        .route("/readyz", get_only(not_ready))
        .route("/readyz/{check}", get_only(not_ready))
        .fallback(async |uri: Uri| redirect::to_clean_path(&uri).unwrap_or_else(hang_up))
        .with_state(activity)
}

/// The same for the peer port. It also tells a caller whose calls do not arrive that Quorate listens here.
pub(crate) fn starting_peer_pages(activity: Arc<Activity>) -> Router {
    let members = get_only(async |activity, query| {
        ([(QUORATE_HEADER, "1")], not_ready(activity, query).await)
    });
    starting_pages(activity.clone()).route("/members", members.with_state(activity))
}

async fn live(_activity: Arc<Activity>, _query: Option<String>) -> Response {
    (text_headers(), "ok\n").into_response()
}

/// The serializable form is the liveness probe of older versions of kubeadm.
async fn health(activity: Arc<Activity>, query: Option<String>) -> Response {
    let is_live = health::is_serializable(query.as_deref());
    health::respond((!is_live).then(|| format!("{}{}", activity.prefix, activity.text())))
}

async fn not_ready(activity: Arc<Activity>, _query: Option<String>) -> Response {
    let line = format!("[-]not ready: {}", activity.text());
    text_error(StatusCode::SERVICE_UNAVAILABLE, &line)
}
