//! Decides whether a new member may add itself, or replace another member.

use quorate_core::auth::AuthError;
use quorate_node::Node;
use quorate_proto::refusal::Refusal;
use tonic::Status;

/// Checks a request that has arrived at a peer port without certificates. A member gets all keys, so with authentication
/// it needs root's password, as `etcdctl member add` does.
///
/// # Errors
/// [`Refusal::NeedsRoot`], or this member does not lead.
pub(crate) async fn check(node: &Node, password: Option<String>) -> Result<(), Status> {
    if node.leader() != Some(node.member_id()) {
        return Err(Status::failed_precondition("not leader"));
    }
    // A new leader may not have applied `auth enable` yet.
    node.read_barrier().await.map_err(quorate_api::status)?;
    let hash = node.with_state(|state| state.password_hash("root").map(str::to_owned));
    let (password, hash) = match (password, hash) {
        (_, Err(AuthError::AuthNotEnabled)) => return Ok(()),
        (Some(password), Ok(hash)) => (password, hash),
        _ => return Err(Refusal::NeedsRoot.into()),
    };
    match node.auth().passwords.is_right(password, hash).await {
        Ok(true) => Ok(()),
        Ok(false) => {
            tracing::warn!(
                code = "login-failed",
                user = "root",
                "a new member has sent a wrong password"
            );
            Err(Refusal::NeedsRoot.into())
        }
        Err(_) => Err(Status::unavailable("too many passwords are being checked")),
    }
}
