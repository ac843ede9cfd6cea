//! `GET /version`.

use std::sync::Arc;

use axum::response::IntoResponse;
use http::header;
use quorate_node::{Node, Versions};

/// Returns the compatible etcd version of this server, and the version that the cluster has agreed
/// on.
pub(super) async fn version(node: Arc<Node>, _query: Option<String>) -> impl IntoResponse {
    respond(&node)
}

pub(super) fn respond(node: &Node) -> impl IntoResponse + use<> {
    let is_decided = node.with_state(|state| state.cluster_version().is_some());
    let body = render(node.options().reported, is_decided);
    ([(header::CONTENT_TYPE, "application/json")], body)
}

fn render(version: Versions, is_decided: bool) -> String {
    let server = version.etcd;
    let cluster = if is_decided {
        version.etcd_cluster
    } else {
        "not_decided"
    };
    let storage = version
        .etcd_storage
        .map(|it| format!(r#","storage":"{it}""#));
    let storage = storage.unwrap_or_default();
    format!(r#"{{"etcdserver":"{server}","etcdcluster":"{cluster}"{storage}}}"#)
}

#[cfg(test)]
mod tests {
    use quorate_config::version::EtcdVersion;

    use super::*;
    use crate::start::versions;

    #[test]
    fn the_body_is_that_of_etcd() {
        assert_eq!(
            render(versions(EtcdVersion::V3_7), true),
            r#"{"etcdserver":"3.7.4","etcdcluster":"3.7.0","storage":"3.7.0"}"#
        );
        assert_eq!(
            render(versions(EtcdVersion::V3_5), false),
            r#"{"etcdserver":"3.5.30","etcdcluster":"not_decided"}"#
        );
    }
}
