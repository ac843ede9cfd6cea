//! Which keys a server may reveal.

use bytes::Bytes;
use quorate_core::{StateMachine, View, auth::Author, kv::KeyRange};

pub(super) enum Rights {
    /// Authentication is disabled.
    All,
    OfUser(Box<View>, Author),
}

/// Why nothing may be revealed, with the flag that names the user.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoRights {
    #[error("authentication is enabled; set {0} to a user who may read the registrations")]
    NoUser(&'static str),
    #[error("the user of {0} does not exist; add it with `etcdctl user add NAME --no-password`")]
    UnknownUser(&'static str),
}

impl Rights {
    pub(super) fn of(
        state: &StateMachine,
        flag: &'static str,
        user: Option<&str>,
    ) -> Result<Self, NoRights> {
        if !state.auth_enabled() {
            return Ok(Self::All);
        }
        let name = user.ok_or(NoRights::NoUser(flag))?.to_owned();
        state.user(&name).map_err(|_| NoRights::UnknownUser(flag))?;
        let author = Author::User {
            name,
            auth_revision: state.auth_revision(),
        };
        Ok(Self::OfUser(Box::new(state.view()), author))
    }

    pub(super) fn allow(&self, key: &[u8]) -> bool {
        match self {
            Self::All => true,
            Self::OfUser(view, author) => view
                .authorize_watch(author, &KeyRange::Key(Bytes::copy_from_slice(key)))
                .is_ok(),
        }
    }
}
