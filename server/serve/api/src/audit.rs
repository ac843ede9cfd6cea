//! Records administrative calls, logins and refusals in the audit log.

use std::{net::SocketAddr, sync::Arc};

use quorate_auth::audit::{Call, Event, Line};
use quorate_core::{auth::AuthRequest, escape, kv::KeyRange, members::MemberChange};
use quorate_net::{CallObserver, EndedCall};
use quorate_node::Node;
use quorate_runtime::{clock, stages::Stages};
use tonic::{Code, Status};

const LOGIN: &str = "Auth/Authenticate";

/// The beginnings of the methods that are recorded whenever they are called. Others are recorded if they have
/// a subject.
const ADMINISTRATIVE: [&str; 14] = [
    "Auth/AuthEnable",
    "Auth/AuthDisable",
    "Auth/User",
    "Auth/Role",
    "Cluster/MemberAdd",
    "Cluster/MemberRemove",
    "Cluster/MemberUpdate",
    "Cluster/MemberPromote",
    "KV/Compact",
    "Maintenance/Defragment",
    "Maintenance/Downgrade",
    "Maintenance/Hash",
    "Maintenance/MoveLeader",
    "Maintenance/Snapshot",
];

pub(super) struct CallAudit(pub(super) Arc<Node>);

impl CallObserver for CallAudit {
    fn ended(&self, call: &EndedCall<'_>) {
        let method = call.path.rsplit('.').next().unwrap_or_default();
        let failure = call.failure().map(|status| match status.code() {
            Code::Cancelled | Code::DeadlineExceeded | Code::Unavailable => Status::new(
                status.code(),
                format!("outcome unknown: {}", status.message()),
            ),
            _ => status,
        });
        record(&self.0, method, call.remote, call.stages, failure.as_ref());
    }

    fn needs_streams(&self) -> bool {
        true
    }
}

/// Records a call, or a request in a stream, if it is of interest.
pub(super) fn record(
    node: &Node,
    method: &str,
    address: Option<SocketAddr>,
    stages: &Stages,
    failure: Option<&Status>,
) {
    let Some(log) = &node.replica().audit_log else {
        return;
    };
    let is_listed = || ADMINISTRATIVE.iter().any(|it| method.starts_with(it));
    let event = match failure.map(Status::code) {
        Some(
            Code::PermissionDenied
            | Code::Unauthenticated
            | Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::ResourceExhausted,
        ) => Event::Refusal,
        _ if method == LOGIN => Event::Login,
        _ if stages.subject().is_some() || is_listed() => Event::Admin,
        _ => return,
    };
    let call = Call {
        method,
        user: stages.user(),
        address,
        key: stages.key(),
        subject: stages.subject(),
        error: failure.map(Status::message),
    };
    let revision = node.with_state(|state| state.revision());
    log.record(&Line::call(clock::wall_ms(), event, call, revision));
}

/// Says what a change of users or roles is about, without passwords.
pub(super) fn auth_subject(request: &AuthRequest) -> String {
    let keys = |range: &KeyRange| match range {
        KeyRange::Key(key) => format!("key {}", escape(key)),
        KeyRange::From(start) => format!("keys from {}", escape(start)),
        KeyRange::Range { start, end } => {
            format!("keys from {} to {}", escape(start), escape(end))
        }
    };
    match request {
        AuthRequest::Enable | AuthRequest::Disable => "authentication".to_owned(),
        AuthRequest::UserAdd { name, .. }
        | AuthRequest::UserDelete { name }
        | AuthRequest::UserChangePassword { name, .. } => format!("user {name}"),
        AuthRequest::UserGrantRole { user, role } | AuthRequest::UserRevokeRole { user, role } => {
            format!("user {user}, role {role}")
        }
        AuthRequest::RoleAdd { name } | AuthRequest::RoleDelete { name } => format!("role {name}"),
        AuthRequest::RoleGrantPermission { role, permission } => {
            let (kind, keys) = (permission.kind, keys(&permission.range));
            format!("role {role}, {kind:?} {keys}")
        }
        AuthRequest::RoleRevokePermission { role, range } => {
            format!("role {role}, {}", keys(range))
        }
    }
}

/// Says what a change of the members is about.
pub(super) fn member_subject(change: &MemberChange) -> String {
    match change {
        MemberChange::Add { id, peer_urls, .. } | MemberChange::Update { id, peer_urls } => {
            format!("member {id:x} at {}", peer_urls.join(","))
        }
        MemberChange::Remove { id } | MemberChange::Promote { id } => format!("member {id:x}"),
        _ => "members".to_owned(),
    }
}
