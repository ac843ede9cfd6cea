//! Records administrative calls, logins and refusals in the audit log.

use std::{collections::BTreeSet, sync::Arc};

use quorate_auth::audit::{Call, Client, Event, Line, range_text, text, texts};
use quorate_core::{
    auth::AuthRequest,
    request::{Op, TxnRequest},
};
use quorate_net::{CallObserver, EndedCall};
use quorate_node::Node;
use quorate_runtime::{
    clock,
    stages::{self, Stages},
};
use tonic::{Code, Status};

const ALARM: &str = "Maintenance/Alarm";
const LOGIN: &str = "Auth/Authenticate";

/// The beginnings of the methods that are recorded whenever they are called.
const ADMINISTRATIVE: [&str; 16] = [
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
    "Quotas/Delete",
    "Quotas/Set",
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
        let client = Client {
            address: call.remote,
            certificate: call.common_name.map(|it| it.0.clone()),
        };
        record(
            &self.0,
            method,
            Some(&client),
            call.stages,
            failure.as_ref(),
        );
    }

    fn needs_streams(&self) -> bool {
        true
    }
}

/// Records a call, or a request in a stream, if it is of interest.
pub(super) fn record(
    node: &Node,
    method: &str,
    client: Option<&Client>,
    stages: &Stages,
    failure: Option<&Status>,
) {
    let Some(log) = &node.replica().audit_log else {
        return;
    };
    let is_listed = || ADMINISTRATIVE.iter().any(|it| method.starts_with(it));
    let event = match failure.map(Status::code) {
        Some(code) if is_refusal(code) || stages.is_refused() => Event::Refusal,
        _ if method == LOGIN => Event::Login,
        // A call that only lists the alarms has no subject.
        _ if is_listed() || method == ALARM && stages.subject().is_some() => Event::Admin,
        _ => return,
    };
    let call = Call {
        method,
        user: stages.user(),
        client,
        keys: stages.keys().collect(),
        subject: stages.subject(),
        error: failure.map(Status::message),
    };
    let revision = node.with_state(|state| state.revision());
    log.record(&Line::call(clock::wall_ms(), event, call, revision));
}

/// Whether a call with this code was refused for its login, permissions, arguments or size, or for lack of space.
pub(super) fn is_refusal(code: Code) -> bool {
    matches!(
        code,
        Code::PermissionDenied
            | Code::Unauthenticated
            | Code::InvalidArgument
            | Code::FailedPrecondition
            | Code::ResourceExhausted
    )
}

/// Returns a user or a role as a part of a subject.
pub(super) fn named(kind: &str, name: &str) -> String {
    format!("{kind} {}", text(name.as_bytes()))
}

/// Sets the subject of the current call. Call this and the functions below before the permission is checked.
pub(super) fn about(kind: &str, name: &str) {
    stages::set_subject(named(kind, name));
}

pub(super) fn about_lease(id: i64) {
    stages::set_subject(format!("lease {id:x}"));
}

/// A member that is to be added has no `id` yet.
pub(super) fn about_member(id: Option<u64>, peer_urls: &[String]) {
    let member = id.map_or("new member".to_owned(), |id| format!("member {id:x}"));
    let urls = texts(peer_urls.iter().map(String::as_bytes).collect());
    stages::set_subject(match urls.is_empty() {
        true => member,
        false => format!("{member} at {}", urls.join(",")),
    });
}

/// The subject has no password.
pub(super) fn about_auth(request: &AuthRequest) {
    stages::set_subject(match request {
        AuthRequest::Enable | AuthRequest::Disable => "authentication".to_owned(),
        AuthRequest::UserAdd { name, .. }
        | AuthRequest::UserDelete { name }
        | AuthRequest::UserChangePassword { name, .. } => named("user", name),
        AuthRequest::UserGrantRole { user, role } | AuthRequest::UserRevokeRole { user, role } => {
            format!("{}, {}", named("user", user), named("role", role))
        }
        AuthRequest::RoleAdd { name } | AuthRequest::RoleDelete { name } => named("role", name),
        AuthRequest::RoleGrantPermission { role, permission } => {
            let (kind, keys) = (permission.kind, range_text(&permission.range));
            format!("{}, {kind:?} {keys}", named("role", role))
        }
        AuthRequest::RoleRevokePermission { role, range } => {
            format!("{}, {}", named("role", role), range_text(range))
        }
    });
}

/// Records all keys of a transaction, because any of them may be the reason for a refusal.
pub(super) fn about_txn(request: &TxnRequest) {
    let (mut keys, mut pending) = (BTreeSet::new(), vec![request]);
    while let Some(request) = pending.pop() {
        keys.extend(request.compares.iter().map(|it| it.range.start()));
        for op in request.success.iter().chain(&request.failure) {
            match op {
                Op::Range(read) => keys.extend([read.range.start()]),
                Op::Put(put) => keys.extend([&put.key]),
                Op::DeleteRange(delete) => keys.extend([delete.range.start()]),
                Op::Txn(nested) => pending.push(nested),
            }
        }
    }
    stages::set_further_keys(keys.into_iter().cloned().collect());
}
