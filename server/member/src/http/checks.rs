//! `GET /livez` and `GET /readyz`, the probes of Kubernetes. They need no credentials.

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    response::{IntoResponse as _, Response},
};
use http::StatusCode;
use quorate_core::alarm::AlarmKind;
use quorate_node::{Aspect, Node};
use quorate_runtime::clock;

use super::{get_only, parameters, text_error, text_headers};

/// The read of a stalled member may wait for ever, and the probe would then time out without a reason.
const STALLED_READ_TIMEOUT: Duration = Duration::from_millis(250);

/// A single check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Check {
    /// No member has raised a CORRUPT alarm.
    DataCorruption,
    /// This member answers reads.
    SerializableRead,
    /// The leader answers, and has a majority.
    LinearizableRead,
    /// This member can vote, or serves as a learner.
    NonLearner,
    /// etcd has no such check, so it is listed only if it fails.
    Own(Aspect),
}

/// A process that fails these checks should be restarted. A full disk or a lost leader is no reason
/// for that.
const LIVENESS: &[Check] = &[Check::SerializableRead];

/// A member that fails these checks should get no requests.
const READINESS: &[Check] = &[
    Check::DataCorruption,
    Check::SerializableRead,
    Check::LinearizableRead,
    Check::NonLearner,
    Check::Own(Aspect::Disk),
    Check::Own(Aspect::Progress),
    Check::Own(Aspect::Values),
    Check::Own(Aspect::PeerPort),
    Check::Own(Aspect::Memory),
];

/// Adds both pages, and one below them for each of their checks.
pub(super) fn add_to(mut router: Router<Arc<Node>>) -> Router<Arc<Node>> {
    for (page, checks) in [("/livez", LIVENESS), ("/readyz", READINESS)] {
        let all = get_only(move |node, query| respond(node, query, &page[1..], checks));
        router = router.route(page, all);
        for (position, check) in checks.iter().enumerate() {
            let only = &checks[position..=position];
            let one = get_only(move |node, query: Option<String>| {
                // A single check cannot be excluded.
                let query = query
                    .filter(|it| is_verbose(it))
                    .map(|_| "verbose".to_owned());
                respond(node, query, &page[1..], only)
            });
            router = router.route(&format!("{page}/{}", check.name()), one);
        }
    }
    router
}

/// Runs all checks except those that the query excludes. Lists them if one has failed, or if the
/// query contains `verbose`.
async fn respond(
    node: Arc<Node>,
    query: Option<String>,
    page: &'static str,
    checks: &[Check],
) -> Response {
    let query = query.unwrap_or_default();
    let (mut lines, mut has_failed) = (String::new(), false);
    for check in checks {
        if parameters(&query).any(|(name, value)| name == "exclude" && value == check.name()) {
            continue;
        }
        let result = check.run(&node).await;
        let health = &node.metrics().health;
        health.checked(page, check.name(), result.is_ok());
        let line = match result {
            Ok(()) if matches!(check, Check::Own(_)) => continue,
            Ok(()) => format!("[+]{} ok\n", check.name()),
            Err(reason) => {
                has_failed = true;
                format!("[-]{} failed: {reason}\n", check.name())
            }
        };
        lines.push_str(&line);
    }
    if has_failed {
        tracing::warn!(
            code = "health-check-failed",
            checks = lines.trim_end(),
            "health check failed"
        );
        return text_error(StatusCode::SERVICE_UNAVAILABLE, &lines);
    }
    if !is_verbose(&query) {
        lines.clear();
    }
    (text_headers(), lines + "ok\n").into_response()
}

fn is_verbose(query: &str) -> bool {
    parameters(query).any(|(name, _)| name == "verbose")
}

impl Check {
    fn name(self) -> &'static str {
        match self {
            Self::DataCorruption => "data_corruption",
            Self::SerializableRead => "serializable_read",
            Self::LinearizableRead => "linearizable_read",
            Self::NonLearner => "non_learner",
            Self::Own(Aspect::Disk) => "disk",
            Self::Own(Aspect::Progress) => "progress",
            Self::Own(Aspect::Values) => "values",
            Self::Own(Aspect::PeerPort) => "peer_port",
            Self::Own(Aspect::Memory) => "memory",
        }
    }

    async fn run(self, node: &Node) -> Result<(), String> {
        let message = |error| quorate_api::status(error).message().to_owned();
        match self {
            Self::DataCorruption => {
                let is_corrupt = node.with_state(|state| {
                    let mut alarms = state.alarms();
                    alarms.any(|alarm| alarm.kind == AlarmKind::Corrupt)
                });
                match is_corrupt {
                    true => Err("alarm activated: CORRUPT".to_owned()),
                    false => Ok(()),
                }
            }
            Self::SerializableRead => {
                // If the state is blocked, the probe times out.
                node.with_state(|state| state.revision());
                Ok(())
            }
            Self::LinearizableRead => match node.condition().blocks_reads() {
                Some(_) => match clock::timeout(STALLED_READ_TIMEOUT, node.read_barrier()).await {
                    Ok(read) => read.map_err(message),
                    Err(_) => Err("the log is stalled".to_owned()),
                },
                None => node.read_barrier().await.map_err(message),
            },
            Self::NonLearner => match node.refuses_clients() {
                true => Err("not supported for learner".to_owned()),
                false => Ok(()),
            },
            Self::Own(aspect) => node
                .condition()
                .trouble_with(aspect)
                .map_or(Ok(()), |it| Err(it.to_string())),
        }
    }
}
