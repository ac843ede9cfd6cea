//! Logins: verifies a password and returns a token.

use quorate_auth::{SimpleTokens, Tokens};
use quorate_core::{
    Command, Error, Response as Outcome,
    auth::{AuthError, Author},
};
use quorate_node::NodeError;
use quorate_probe::probe;
use quorate_runtime::{clock, stages};

use super::{context::Context, errors::ApiError};

/// Returns a token for a user with the right password. Needs no token, and ignores any.
///
/// # Errors
/// [`AuthError::AuthNotEnabled`], [`AuthError::AuthFailed`], [`AuthError::NoPasswordUser`], and the
/// errors of a proposal.
pub(super) async fn token(
    context: &Context,
    name: String,
    password: String,
) -> Result<String, ApiError> {
    stages::set_user(&name);
    // This member must have applied every acknowledged change of a password.
    context.node.read_barrier().await?;
    let timeout = context.node.limits().request_timeout;
    let attempts = async {
        let mut compared = None;
        loop {
            let auth_revision = check_password(context, &name, &password, &mut compared)
                .await
                .inspect_err(|error| note_refusal(&name, error))?;
            let granted = match &context.node.auth().tokens {
                Tokens::Jwt(tokens) => return Ok(tokens.sign(&name, auth_revision)?),
                Tokens::Simple(_) => grant(context, &name, auth_revision).await,
            };
            match granted {
                // Users or roles have changed meanwhile.
                Err(NodeError::Refused(Error::Auth(AuthError::AuthOldRevision))) => {
                    probe!(PasswordCheckRepeated);
                }
                granted => return Ok(granted?),
            }
        }
    };
    clock::timeout(timeout, attempts)
        .await
        .unwrap_or(Err(NodeError::Timeout.into()))
}

/// A hash that the password was compared with, and whether they matched.
type Compared = Option<(String, bool)>;

/// Returns the auth revision at which the password was right.
async fn check_password(
    context: &Context,
    name: &str,
    password: &str,
    compared: &mut Compared,
) -> Result<u64, ApiError> {
    let passwords = &context.node.auth().passwords;
    let (auth_revision, hash) = context.node.with_state(|state| {
        let hash = state.password_hash(name).map(str::to_owned);
        (state.auth_revision(), hash)
    });
    let (hash, user_exists) = match hash {
        // Compare with a dummy hash, so that the response time does not reveal whether the user
        // exists.
        Err(AuthError::AuthFailed) => (passwords.dummy_hash(), false),
        hash => (hash?, true),
    };
    let is_right = match compared {
        Some((before, is_right)) if *before == hash => *is_right,
        // Hashing is slow on purpose, and other users may change in the meantime. The result is
        // reused in the next attempt.
        _ => {
            stages::begin("checking the password");
            let is_right = passwords
                .is_right(password.to_owned(), hash.clone())
                .await?;
            *compared = Some((hash, is_right));
            is_right
        }
    };
    match is_right && user_exists {
        true => Ok(auth_revision),
        false => Err(AuthError::AuthFailed.into()),
    }
}

async fn grant(context: &Context, name: &str, auth_revision: u64) -> Result<String, NodeError> {
    let secret = SimpleTokens::secret().map_err(|error| {
        tracing::error!(code = "token-failed", %error, "cannot generate a token");
        NodeError::Stopped
    })?;
    let command = Command::Authenticate {
        user: name.to_owned(),
        auth_revision,
        secret,
    };
    match context.node.propose(&Author::Member, &command).await? {
        (_, Outcome::Authenticate { token }) => Ok(token),
        _ => unreachable!("unexpected response to an authentication"),
    }
}

/// Logs a failed login with the message of etcd.
fn note_refusal(user: &str, error: &ApiError) {
    if let ApiError::Node(NodeError::Refused(Error::Auth(
        reason @ (AuthError::AuthFailed | AuthError::NoPasswordUser),
    ))) = error
    {
        stages::set_refused();
        tracing::warn!(
            code = "login-failed",
            user,
            %reason,
            "invalid authentication was requested"
        );
    }
}
