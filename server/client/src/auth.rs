//! Users and their tokens.

use std::sync::Arc;

use quorate_proto::etcdserverpb::AuthenticateRequest;
use quorate_runtime::clock::{self, Elapsed, Instant};
use tokio::sync::Mutex;
use tonic::{Status, metadata::AsciiMetadataValue};

use crate::{
    Client,
    call::{Route, deadline_exceeded},
};

/// A token of a user. Create it from text with `parse`.
pub type Token = AsciiMetadataValue;

const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";
const NO_USER: &str = "etcdserver: user name is empty";
const INVALID_TOKEN: &str = "etcdserver: invalid auth token";
const OLD_REVISION: &str = "etcdserver: revision of auth store is old";

/// As whom a client sends its requests.
#[derive(Clone, Default)]
pub enum Credentials {
    /// No token. If members use the common name of client certificates, it is the user.
    #[default]
    None,
    /// A token that the caller got, and renews if necessary.
    Token(Token),
    /// A user and a password, for which the client gets tokens.
    Password(Arc<Login>),
}

/// A user with a password and the current token.
pub struct Login {
    request: AuthenticateRequest,
    /// `None` before a login. The inner option is `None` if authentication is disabled. The lock is
    /// held during a login, so that concurrent calls use the same token.
    token: Mutex<Option<Option<Token>>>,
}

impl Credentials {
    /// A user with a password. Clones share the token.
    pub fn password(user: impl Into<String>, password: impl Into<String>) -> Self {
        let request = AuthenticateRequest {
            name: user.into(),
            password: password.into(),
        };
        let token = Mutex::default();
        Self::Password(Arc::new(Login { request, token }))
    }

    /// Whether a request was refused because of its token, and the next attempt may have a valid
    /// one. Forgets the token if necessary.
    pub(crate) async fn renews(&self, used: Option<&Token>, refusal: &str) -> bool {
        match self {
            // There is no token, but users or roles have changed during the request.
            Self::None => refusal.ends_with(OLD_REVISION),
            Self::Token(_) => false,
            Self::Password(login) => {
                let is_refused = refusal.ends_with(INVALID_TOKEN)
                    || refusal.ends_with(OLD_REVISION)
                    || used.is_none() && refusal.ends_with(NO_USER);
                if is_refused {
                    let mut known = login.token.lock().await;
                    if known.as_ref().is_some_and(|known| known.as_ref() == used) {
                        *known = None;
                    }
                }
                is_refused
            }
        }
    }
}

impl Client {
    /// Returns the token for a request. Logs in at this endpoint if necessary.
    pub(crate) async fn token(
        &self,
        endpoint: usize,
        deadline: Instant,
    ) -> Result<Option<Token>, Status> {
        let login = match &self.options.credentials {
            Credentials::None => return Ok(None),
            Credentials::Token(token) => return Ok(Some(token.clone())),
            Credentials::Password(login) => login,
        };
        let locked = clock::timeout_at(deadline, login.token.lock()).await;
        let mut known = locked.map_err(|Elapsed| deadline_exceeded())?;
        if let Some(token) = &*known {
            return Ok(token.clone());
        }
        let token = None;
        let route = Route { endpoint, token };
        let token = match self.send(&route, &login.request, deadline).await {
            Ok(answer) => {
                let token = answer.of(&login.request).token.parse();
                Some(token.map_err(|_| Status::internal("the token is not ASCII"))?)
            }
            Err(status) if status.message() == NOT_ENABLED => None,
            Err(status) => return Err(status),
        };
        *known = Some(token.clone());
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn refused_tokens_are_renewed_if_there_is_a_password() {
        let token = || Token::from_static("a");
        let denied = "etcdserver: permission denied";
        // The refusal, whether the request had a token, and whether to repeat the request without
        // credentials, with a fixed token, and with a password.
        for (refusal, had_token, expected) in [
            (INVALID_TOKEN, true, [false, false, true]),
            (OLD_REVISION, true, [true, false, true]),
            (NO_USER, false, [false, false, true]),
            // The request was to add a user without a name.
            (NO_USER, true, [false, false, false]),
            (denied, true, [false, false, false]),
        ] {
            let used = had_token.then(token);
            let password = Credentials::password("user", "password");
            let all = [Credentials::None, Credentials::Token(token()), password];
            let renews = all.map(|credentials| {
                let renews = credentials.renews(used.as_ref(), refusal);
                renews.now_or_never().expect("the lock is free")
            });
            assert_eq!(renews, expected, "{refusal}");
        }
    }

    #[test]
    fn token_that_was_renewed_by_another_call_is_kept() {
        let credentials = Credentials::password("user", "password");
        let Credentials::Password(login) = &credentials else {
            unreachable!("it has a password");
        };
        let new = Some(Some(Token::from_static("new")));
        *login.token.try_lock().expect("free") = new.clone();
        for (refused, left) in [("old", new), ("new", None)] {
            let refused = Token::from_static(refused);
            let renews = credentials.renews(Some(&refused), INVALID_TOKEN);
            assert_eq!(renews.now_or_never(), Some(true));
            assert_eq!(*login.token.try_lock().expect("free"), left);
        }
    }
}
