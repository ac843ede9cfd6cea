//! Users and roles with everything that is stored of them, for exports and imports.

use std::ops::Bound;

use super::{Credential, Permission};
use crate::view::View;

/// All data of a user except the name.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UserContent {
    /// How the user authenticates.
    pub credential: Credential,
    /// The names of the user's roles.
    pub roles: Vec<String>,
}

/// All data of a role except the name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoleContent {
    /// The permissions that were granted to it.
    pub permissions: Vec<Permission>,
}

impl View {
    /// All users with their credentials, by name in ascending order. For exports.
    pub fn user_contents(&self) -> impl Iterator<Item = (&str, UserContent)> {
        self.auth.users(Bound::Unbounded).map(|(name, user)| {
            let content = UserContent {
                credential: user.credential.clone(),
                roles: user.roles.clone(),
            };
            (name, content)
        })
    }

    /// The oldest auth revision whose tokens are valid for this user, if the user exists.
    pub fn credential_revision(&self, name: &str) -> Option<u64> {
        Some(self.auth.users.get(name)?.credential_revision)
    }

    /// All roles with the permissions that were granted to them, by name in ascending order. For
    /// exports.
    pub fn role_contents(&self) -> impl Iterator<Item = (&str, RoleContent)> {
        self.auth.roles(Bound::Unbounded).map(|(name, role)| {
            let permissions = role.permissions().to_vec();
            (name, RoleContent { permissions })
        })
    }
}
