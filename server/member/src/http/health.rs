//! `GET /health`, for load balancers and probes. Needs no credentials.

use std::sync::Arc;

use axum::response::{IntoResponse, Response};
use http::{StatusCode, header};
use quorate_node::{Aspect, Node};
use quorate_runtime::clock;
use serde_json::Value;

use super::{TEXT, parameters, text_error};

/// A member is healthy if it has a leader, can read linearizably, and is not stalled. With
/// `?serializable=true`, it only has to respond. In both cases an alarm makes it unhealthy, unless
/// `?exclude=` contains its name.
pub(super) async fn health(node: Arc<Node>, query: Option<String>) -> Response {
    let serializable = is_serializable(query.as_deref());
    let alarm = raised_alarm(&node, query.as_deref().unwrap_or_default());
    let reason = match alarm {
        Some(kind) => Some(format!("ALARM {kind}")),
        None => unhealthy_because(&node, serializable).await,
    };
    let health = &node.metrics().health;
    health.checked("health", "", reason.is_none());
    respond(reason)
}

pub(super) fn is_serializable(query: Option<&str>) -> bool {
    query.is_some_and(|query| has(query, "serializable", "true"))
}

/// Returns the page of a member that is unhealthy for this reason, or healthy.
pub(super) fn respond(reason: Option<String>) -> Response {
    match reason {
        None => {
            let body = render("true", String::new());
            (StatusCode::OK, [(header::CONTENT_TYPE, TEXT)], body).into_response()
        }
        Some(reason) => {
            let body = render("false", reason);
            text_error(StatusCode::SERVICE_UNAVAILABLE, &body)
        }
    }
}

/// Returns the first alarm that the query does not exclude.
fn raised_alarm(node: &Node, query: &str) -> Option<&'static str> {
    let excluded =
        |kind: &str| parameters(query).any(|(name, value)| name == "exclude" && value == kind);
    node.with_state(|state| {
        let mut kinds = state
            .alarms()
            .map(|alarm| quorate_api::alarm_kind_name(alarm.kind));
        kinds.find(|kind| !excluded(kind))
    })
}

async fn unhealthy_because(node: &Node, serializable: bool) -> Option<String> {
    if serializable {
        return None;
    }
    // After a hand-over, the successor is usually elected within milliseconds. The read waits for that successor.
    if node.leader().is_none() && node.has_just_had_leader() {
        let _ = clock::timeout(node.election_timeout(), node.read_barrier()).await;
    }
    if let Some(trouble) = node.condition().unhealthy() {
        return Some(match trouble.aspect() {
            None => "RAFT NO LEADER".to_owned(),
            Some(Aspect::Disk) => format!("DISK ERROR:{trouble}"),
            Some(_) => format!("RAFT STALLED:{trouble}"),
        });
    }
    let error = node.read_barrier().await.err()?;
    Some(format!(
        "RANGE ERROR:{}",
        quorate_api::status(error).message()
    ))
}

/// `health` is a JSON string and not a boolean.
fn render(health: &'static str, reason: String) -> String {
    format!(
        r#"{{"health":"{health}","reason":{}}}"#,
        Value::String(reason)
    )
}

/// Returns whether the first occurrence of the parameter `name` in the query has this value.
fn has(query: &str, name: &str, value: &str) -> bool {
    parameters(query)
        .find(|(found, _)| *found == name)
        .is_some_and(|(_, found)| found == value)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_is_that_of_etcd() {
        assert_eq!(
            render("true", String::new()),
            r#"{"health":"true","reason":""}"#
        );
        let reason = "RAFT NO LEADER".to_owned();
        assert_eq!(
            render("false", reason),
            r#"{"health":"false","reason":"RAFT NO LEADER"}"#
        );
    }

    #[test]
    fn parses_the_query() {
        assert!(has("serializable=true", "serializable", "true"));
        assert!(has("serializable=%74rue", "serializable", "true"));
        assert!(has(
            "exclude=NOSPACE&serializable=true",
            "serializable",
            "true"
        ));
        assert!(!has(
            "serializable=false&serializable=true",
            "serializable",
            "true"
        ));
        assert!(!has("serializable", "serializable", "true"));
        assert!(!has("", "serializable", "true"));
    }
}
