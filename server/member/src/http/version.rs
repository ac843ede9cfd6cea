//! `GET /version`.

use std::sync::Arc;

use axum::response::IntoResponse;
use http::header;
use quorate_config::version::ETCD_VERSION;
use quorate_node::Node;
use serde_json::Value;

/// Returns the compatible etcd version of this server, and the version that the cluster has agreed
/// on.
pub(super) async fn version(node: Arc<Node>, _query: Option<String>) -> impl IntoResponse {
    respond(&node)
}

pub(super) fn respond(node: &Node) -> impl IntoResponse + use<> {
    let agreed = node.with_state(|state| state.cluster_version());
    let agreed = agreed.map(|version| version.of_api().to_string());
    let body = render(agreed);
    ([(header::CONTENT_TYPE, "application/json")], body)
}

fn render(agreed: Option<String>) -> String {
    let agreed = Value::String(agreed.unwrap_or_else(|| "not_decided".to_owned()));
    format!(r#"{{"etcdserver":"{ETCD_VERSION}","etcdcluster":{agreed}}}"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_body_is_that_of_etcd() {
        let agreed = render(Some("3.5.0".to_owned()));
        assert_eq!(agreed, r#"{"etcdserver":"3.5.30","etcdcluster":"3.5.0"}"#);
        assert_eq!(
            render(None),
            r#"{"etcdserver":"3.5.30","etcdcluster":"not_decided"}"#
        );
    }
}
