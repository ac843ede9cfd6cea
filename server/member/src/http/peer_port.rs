//! The pages of the peer port, which etcd's members and tools read (docs/etcd/server.md §7).

use std::sync::Arc;

use axum::{
    Router,
    response::{IntoResponse, Response},
};
use http::{HeaderName, StatusCode, header};
use quorate_admission::QUORATE_HEADER;
use quorate_core::members::{Member, Members};
use quorate_node::Node;
use serde_json::{Value, json};

use super::{get_only, no_pages, version};
use crate::stage::Stage;

const CLUSTER_ID: HeaderName = HeaderName::from_static("x-etcd-cluster-id");

/// The pages of the peer port.
pub(crate) fn peer_pages(stage: Stage) -> Router {
    no_pages()
        .route("/members", get_only(members))
        .route("/version", get_only(peer_version))
        .route("/downgrade/enabled", get_only(is_downgrading))
        .with_state(Arc::new(stage))
}

async fn members(stage: Arc<Stage>, _query: Option<String>) -> Response {
    let page = with_node(&stage, |node| {
        let head = [
            (header::CONTENT_TYPE, "application/json".to_owned()),
            (CLUSTER_ID, format!("{:x}", node.cluster_id())),
        ];
        (head, render(&node.members())).into_response()
    });
    ([(QUORATE_HEADER, "1")], page).into_response()
}

async fn peer_version(stage: Arc<Stage>, _query: Option<String>) -> Response {
    with_node(&stage, |node| version::respond(node).into_response())
}

async fn is_downgrading(stage: Arc<Stage>, _query: Option<String>) -> Response {
    with_node(&stage, |node| {
        let is_enabled = node.with_state(|state| state.downgrade().is_some());
        is_enabled.to_string().into_response()
    })
}

fn with_node(stage: &Stage, answer: impl FnOnce(&Node) -> Response) -> Response {
    match stage.node() {
        Ok(node) => answer(node),
        Err(status) => {
            let reason = format!("{}\n", status.message());
            (StatusCode::SERVICE_UNAVAILABLE, reason).into_response()
        }
    }
}

fn render(members: &Members) -> String {
    let member = |member: &Member| {
        let mut fields = json!({
            "id": member.id,
            "peerURLs": member.peer_urls,
            "name": member.name,
            "clientURLs": member.client_urls,
        });
        if !member.is_voter() {
            fields["isLearner"] = true.into();
        }
        fields
    };
    let members: Vec<Value> = members.iter().map(member).collect();
    format!("{}\n", Value::from(members))
}

#[cfg(test)]
mod tests {
    use quorate_core::members::{MemberChange, Role};

    use super::*;

    #[test]
    fn members_have_the_format_of_etcd() {
        let member = |id, role| Member {
            id,
            role,
            peer_urls: vec!["http://a:2380".to_owned()],
            name: "n1".to_owned(),
            client_urls: vec!["http://a:2379".to_owned()],
            instance: 1,
        };
        let members = vec![member(7, Role::Learner), member(u64::MAX, Role::Voter)];
        let formed = Members::default().with(&MemberChange::Found { members });
        let text = render(&formed.expect("a new cluster"));
        assert!(text.ends_with("]\n"));
        let members: Value = serde_json::from_str(&text).expect("JSON");
        assert_eq!(members[0]["isLearner"], true);
        assert_eq!(members[1]["id"], u64::MAX);
        assert_eq!(members[1]["peerURLs"][0], "http://a:2380");
        assert_eq!(members[1].get("isLearner"), None);
    }
}
