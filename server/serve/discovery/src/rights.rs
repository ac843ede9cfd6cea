//! Which keys a server may reveal.

use bytes::Bytes;
use quorate_core::{
    StateMachine, View,
    auth::{Author, PermissionKind},
    kv::KeyRange,
};
use quorate_dns::Prefix;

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
    #[error(
        "the user of {0} may read nothing below {1}; allow it with `etcdctl role grant-permission ROLE --prefix read \
         {1}`"
    )]
    NoKeys(&'static str, Prefix),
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

    /// Without any permission, all keys would seem to be gone.
    pub(super) fn check_any(&self, flag: &'static str, prefix: &Prefix) -> Result<(), NoRights> {
        let Self::OfUser(view, Author::User { name, .. }) = self else {
            return Ok(());
        };
        let all = KeyRange::with_prefix(prefix.as_str().as_bytes());
        let roles = view.user(name).map(|it| it.roles).unwrap_or_default();
        let mut permissions = roles.iter().flat_map(|it| view.role(it)).flatten();
        let may_read_some = permissions.any(|it| {
            let overlaps = all.contains(it.range.start()) || it.range.contains(all.start());
            overlaps && it.kind != PermissionKind::Write
        });
        // The role `root` need not exist.
        match may_read_some || self.allow(all.start()) {
            true => Ok(()),
            false => Err(NoRights::NoKeys(flag, prefix.clone())),
        }
    }

    /// Differs between two rights of a server, unless they allow the same keys.
    pub(super) fn version(&self) -> Option<u64> {
        match self {
            Self::All => None,
            Self::OfUser(view, _) => Some(view.auth_revision()),
        }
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
