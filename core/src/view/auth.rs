//! Read access to users and roles, and permission checks.
//!
//! While authentication is off, all checks succeed.

use std::ops::Bound;

use bytes::Bytes;

use super::View;
use crate::{
    auth::{AuthError, Author, Permission, PermissionKind, UserInfo, needs::KeysNeeded},
    command::Command,
    kv::{KeyRange, LeaseId},
    request::{RangeRequest, TxnRequest},
};

impl View {
    /// Whether authentication is on.
    pub fn auth_enabled(&self) -> bool {
        self.auth.enabled()
    }

    /// The auth revision: incremented by each change of users, roles and permissions; 1 initially.
    pub fn auth_revision(&self) -> u64 {
        self.auth.revision()
    }

    /// The names of all users, in ascending order.
    pub fn users(&self) -> impl Iterator<Item = &str> + '_ {
        self.auth.users(Bound::Unbounded).map(|(name, _)| name)
    }

    /// Returns a user.
    ///
    /// # Errors
    ///
    /// [`AuthError::UserNotFound`].
    pub fn user(&self, name: &str) -> Result<UserInfo, AuthError> {
        self.auth.user(name)
    }

    /// The names of all roles, in ascending order. Does not include a role `root` that was granted
    /// but never added (corner case 122).
    pub fn roles(&self) -> impl Iterator<Item = &str> + '_ {
        self.auth.roles(Bound::Unbounded).map(|(name, _)| name)
    }

    /// Returns a role's permissions, sorted by the start of their ranges and then by `range_end` as
    /// encoded on the wire. The role `root` has a single permission for all keys, whatever was
    /// granted to it.
    ///
    /// # Errors
    ///
    /// [`AuthError::RoleNotFound`].
    pub fn role(&self, name: &str) -> Result<Vec<Permission>, AuthError> {
        self.auth.role(name)
    }

    /// Returns the hash of a user's password, to verify a login.
    ///
    /// # Errors
    ///
    /// In this order: [`AuthError::AuthNotEnabled`], [`AuthError::AuthFailed`] if there is no such
    /// user, [`AuthError::NoPasswordUser`] (corner case 129).
    pub fn password_hash(&self, name: &str) -> Result<&str, AuthError> {
        self.auth.password_hash(name)
    }

    /// Checks whether an author may run a command. The same check runs again when the command is
    /// applied.
    ///
    /// # Errors
    ///
    /// [`AuthError`] if not. Checks of keys, here and in the methods below, return in this order:
    /// [`AuthError::UserEmpty`] without a token, [`AuthError::AuthOldRevision`] if the token is
    /// older than the last change of the auth state, [`AuthError::PermissionDenied`].
    pub fn authorize(&self, author: &Author, command: &Command) -> Result<(), AuthError> {
        self.auth.authorize(author, command, &self.leases)
    }

    /// Checks whether an author may read a range.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize`].
    pub fn authorize_range(
        &self,
        author: &Author,
        request: &RangeRequest,
    ) -> Result<(), AuthError> {
        let rights = self.auth.rights(author);
        rights.check(PermissionKind::Read, &request.range)
    }

    /// Checks whether an author may run both branches of a transaction. An empty transaction needs
    /// no permission and no token (corner case 37).
    ///
    /// # Errors
    ///
    /// As [`Self::authorize`].
    pub fn authorize_txn(&self, author: &Author, request: &TxnRequest) -> Result<(), AuthError> {
        self.keys_needed(author).txn(request)
    }

    /// Checks whether an author may watch a range. An empty start key stands for `"\0"`, as in
    /// [`CreateRequest`](crate::watch::CreateRequest).
    ///
    /// # Errors
    ///
    /// As [`Self::authorize`].
    pub fn authorize_watch(&self, author: &Author, range: &KeyRange) -> Result<(), AuthError> {
        let rights = self.auth.rights(author);
        if range.start().is_empty() {
            let end = Bytes::copy_from_slice(range.wire_end());
            let range = KeyRange::from_wire(Bytes::from_static(b"\0"), end);
            return rights.check(PermissionKind::Read, &range);
        }
        rights.check(PermissionKind::Read, range)
    }

    /// Checks whether an author may access all keys attached to a lease: read access to list them
    /// with the time to live, write access for a keep-alive or a revoke. A lease that has no keys
    /// or does not exist requires only a valid token.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize`].
    pub fn authorize_lease_keys(
        &self,
        author: &Author,
        id: LeaseId,
        kind: PermissionKind,
    ) -> Result<(), AuthError> {
        self.auth.authorize_anyone(author)?;
        self.keys_needed(author).lease(kind, id)
    }

    /// Checks whether an author may list all leases, which requires read access to all of their
    /// keys.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize`].
    pub fn authorize_all_leases(&self, author: &Author) -> Result<(), AuthError> {
        self.auth.authorize_anyone(author)?;
        let rights = self.auth.rights(author);
        let mut leases = self.leases.from(Bound::Unbounded);
        leases.try_for_each(|(_, lease)| rights.check_all(PermissionKind::Read, &lease.keys))
    }

    /// Checks whether an author may use requests that need only a valid token: list members or
    /// alarms, or read a member's status or a lease's time to live. The token may be older than the
    /// last change of the auth state, but not older than the user's password.
    ///
    /// # Errors
    ///
    /// [`AuthError::UserEmpty`], [`AuthError::AuthOldRevision`].
    pub fn authorize_anyone(&self, author: &Author) -> Result<(), AuthError> {
        self.auth.authorize_anyone(author)
    }

    /// Checks whether an author may use administrative requests, which require the role `root`. The
    /// token may be older than the last change of the auth state (corner case 136), but not older
    /// than the user's password.
    ///
    /// # Errors
    ///
    /// [`AuthError::UserEmpty`] without a token, [`AuthError::UserNotFound`] if the user was
    /// deleted, [`AuthError::AuthOldRevision`], [`AuthError::PermissionDenied`].
    pub fn authorize_admin(&self, author: &Author) -> Result<(), AuthError> {
        self.auth.authorize_admin(author)
    }

    /// Checks whether an author may read a user's roles: administrators and the user itself may
    /// (corner case 143).
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_admin`].
    pub fn authorize_user(&self, author: &Author, user: &str) -> Result<(), AuthError> {
        self.auth.authorize_user(author, user)
    }

    /// Checks whether an author may read a role's permissions: administrators and users with this
    /// role may (corner case 143).
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_admin`].
    pub fn authorize_role(&self, author: &Author, role: &str) -> Result<(), AuthError> {
        self.auth.authorize_role(author, role)
    }

    fn keys_needed(&self, author: &Author) -> KeysNeeded<'_> {
        KeysNeeded {
            rights: self.auth.rights(author),
            leases: &self.leases,
        }
    }
}
