//! Which keys DNS may reveal.

use bytes::Bytes;
use quorate_core::{StateMachine, View, auth::Author, kv::KeyRange};

pub(super) enum Rights {
    /// Authentication is disabled.
    All,
    OfUser(Box<View>, Author),
}

/// Why nothing may be revealed.
#[derive(Debug, thiserror::Error)]
pub(super) enum NoRights {
    #[error("authentication is enabled; set --dns-user to a user who may read the registrations")]
    NoUser,
    #[error(
        "the user of --dns-user does not exist; add it with `etcdctl user add NAME --no-password`"
    )]
    UnknownUser,
}

impl Rights {
    pub(super) fn of(state: &StateMachine, user: Option<&str>) -> Result<Self, NoRights> {
        if !state.auth_enabled() {
            return Ok(Self::All);
        }
        let name = user.ok_or(NoRights::NoUser)?.to_owned();
        state.user(&name).map_err(|_| NoRights::UnknownUser)?;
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
