//! Permissions that do not depend on keys.

use super::{caller::Caller, context::Context, errors::ApiError};

/// Checks that the caller has the role `root`.
///
/// # Errors
/// The caller does not have the permission.
pub(super) async fn admin(context: &Context, caller: &Caller) -> Result<(), ApiError> {
    let permitted = context.permit(caller, |state, author| Ok(state.authorize_admin(author)?));
    permitted.await.map(drop)
}

/// Checks that the caller has a valid token. A member that has not caught up skips the check:
/// operators need its status to find out why, and these responses contain no keys.
///
/// # Errors
/// The token is missing or invalid.
pub(super) async fn anyone(context: &Context, caller: &Caller) -> Result<(), ApiError> {
    if !context.node.is_caught_up() {
        return Ok(());
    }
    let permitted = context.permit(caller, |state, author| Ok(state.authorize_anyone(author)?));
    permitted.await.map(drop)
}
