//! `GET /debug/vars`.

use std::{env, sync::Arc};

use axum::response::IntoResponse;
use http::header;
use quorate_config::cli::without_passwords;
use quorate_ids::MemberId;
use quorate_node::Node;
use quorate_runtime::process::Usage;
use rustix::process::{Resource, getrlimit};
use serde_json::{Value, json};

/// Returns the variables that etcd publishes (docs/etcd/server.md §7).
pub(super) async fn vars(node: Arc<Node>, _query: Option<String>) -> impl IntoResponse {
    let body = format!("{:#}\n", describe(&node));
    (
        [(header::CONTENT_TYPE, "application/json; charset=utf-8")],
        body,
    )
}

fn describe(node: &Node) -> Value {
    let status = node.status();
    let state = match status.leader {
        Some(leader) if leader == node.member_id() => "StateLeader",
        Some(_) => "StateFollower",
        None => "StateCandidate",
    };
    let resident_bytes = Usage::now().map_or(0, |usage| usage.resident_bytes);
    let arguments = env::args_os().map(|argument| argument.to_string_lossy().into_owned());
    json!({
        "cmdline": without_passwords(&arguments.collect::<Vec<_>>()),
        "file_descriptor_limit": getrlimit(Resource::Nofile).current,
        "memstats": {"Alloc": resident_bytes, "Sys": resident_bytes},
        "raft.status": {
            "id": format!("{:x}", node.member_id()),
            "term": status.term.get(),
            "lead": format!("{:x}", MemberId::or_zero(status.leader)),
            "raftState": state,
            "commit": status.committed_index.get(),
            "applied": status.applied_index.get(),
        },
    })
}
