//! Permission checks (docs/etcd/api.md §8, authorization): first determines what a request
//! accesses, then whether its author may access that.

use std::collections::BTreeSet;

use bytes::Bytes;
use quorate_core::{
    Command,
    auth::{AuthError, Author, Permission, PermissionKind},
    kv::{KeyRange, LeaseId},
    quota::QuotaChange,
    request::{Op, PutRequest, RangeRequest, TxnRequest},
};

use super::{Model, auth::User};

/// Read or write access to some keys.
type Touch = (PermissionKind, KeyRange);

impl Model {
    /// Checks whether the author may run a command.
    pub(super) fn authorize(&self, author: &Author, command: &Command) -> Result<(), AuthError> {
        if !self.auth.enabled || *author == Author::Member {
            return Ok(());
        }
        match command {
            Command::Put(request) => self.authorize_touches(author, self.put_touches(request)),
            Command::DeleteRange(request) => {
                let mut touches = vec![write(&request.range)];
                if request.prev_kv {
                    touches.push(read(&request.range));
                }
                self.authorize_touches(author, touches)
            }
            Command::Txn(request) | Command::BoundedTxn { request, .. } => {
                self.authorize_txn(author, request)
            }
            Command::Compact { .. }
            | Command::Alarm { .. }
            | Command::Auth(_)
            | Command::Quota(QuotaChange::Set { .. } | QuotaChange::Delete { .. })
            | Command::Downgrade { .. } => self.authorize_admin(author),
            Command::LeaseGrant { .. } => self.authorize_anyone(author),
            Command::LeaseRevoke { id } => {
                self.authorize_lease_keys(author, *id, PermissionKind::Write)
            }
            Command::LeaseRenew { .. }
            | Command::Quota(QuotaChange::Mark(_))
            | Command::LeaseExpire { .. }
            | Command::LeaseRenewalsFlushed { .. }
            | Command::Authenticate { .. }
            | Command::Members(_)
            | Command::MemberAttributes(_)
            | Command::RequireRaise
            | Command::RaiseRevision { .. }
            | Command::ClusterVersion { .. } => Err(AuthError::PermissionDenied),
        }
    }

    /// Checks whether the author may read a range.
    ///
    /// # Errors
    ///
    /// [`AuthError::UserEmpty`], [`AuthError::AuthOldRevision`], [`AuthError::PermissionDenied`].
    pub fn authorize_range(
        &self,
        author: &Author,
        request: &RangeRequest,
    ) -> Result<(), AuthError> {
        self.authorize_touches(author, vec![read(&request.range)])
    }

    /// Checks whether the author may watch a range.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_range`].
    pub fn authorize_watch(&self, author: &Author, range: &KeyRange) -> Result<(), AuthError> {
        self.authorize_touches(author, vec![read(&watched(range))])
    }

    /// Checks whether the author may run both branches of a transaction.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_range`].
    pub fn authorize_txn(&self, author: &Author, request: &TxnRequest) -> Result<(), AuthError> {
        self.authorize_touches(author, self.txn_touches(request))
    }

    /// Checks whether the author has a token that is not older than its password.
    ///
    /// # Errors
    ///
    /// [`AuthError::UserEmpty`], [`AuthError::AuthOldRevision`].
    pub fn authorize_anyone(&self, author: &Author) -> Result<(), AuthError> {
        let Author::User {
            name,
            auth_revision,
        } = author
        else {
            return match *author == Author::Anonymous && self.auth.enabled {
                true => Err(AuthError::UserEmpty),
                false => Ok(()),
            };
        };
        let is_void = match self.auth.users.get(name) {
            Some(user) => *auth_revision < user.since,
            None => *auth_revision < self.auth.revision,
        };
        match is_void && self.auth.enabled {
            true => Err(AuthError::AuthOldRevision),
            false => Ok(()),
        }
    }

    /// Checks whether the author has a valid token and may access all keys of a lease.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_range`].
    pub fn authorize_lease_keys(
        &self,
        author: &Author,
        id: LeaseId,
        kind: PermissionKind,
    ) -> Result<(), AuthError> {
        self.authorize_anyone(author)?;
        let keys = self.lease_keys(id).into_iter();
        let touches = keys.map(|key| (kind, KeyRange::Key(key))).collect();
        self.authorize_touches(author, touches)
    }

    /// Checks whether the author has a valid token and may read all keys of all leases.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_range`].
    pub fn authorize_all_leases(&self, author: &Author) -> Result<(), AuthError> {
        self.authorize_anyone(author)?;
        let keys = self.leases.keys().flat_map(|id| self.lease_keys(*id));
        let touches = keys.map(|key| read(&KeyRange::Key(key))).collect();
        self.authorize_touches(author, touches)
    }

    /// Checks whether the author has the role `root`. Its token may be older than the last change
    /// of the auth state.
    ///
    /// # Errors
    ///
    /// [`AuthError::UserEmpty`], [`AuthError::UserNotFound`], [`AuthError::AuthOldRevision`],
    /// [`AuthError::PermissionDenied`].
    pub fn authorize_admin(&self, author: &Author) -> Result<(), AuthError> {
        let name = match author {
            _ if !self.auth.enabled => return Ok(()),
            Author::Member => return Ok(()),
            Author::Anonymous => "",
            Author::User { name, .. } => name,
        };
        if name.is_empty() {
            return Err(AuthError::UserEmpty);
        }
        let user = self.auth.users.get(name).ok_or(AuthError::UserNotFound)?;
        self.authorize_anyone(author)?;
        match user.is_root() {
            true => Ok(()),
            false => Err(AuthError::PermissionDenied),
        }
    }

    /// Checks whether the author may read a user's roles: only its own, unless it has the role
    /// `root`.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_admin`].
    pub fn authorize_user(&self, author: &Author, user: &str) -> Result<(), AuthError> {
        match author {
            Author::User { name, .. } if name == user => self.authorize_anyone(author),
            Author::Anonymous if user.is_empty() => Ok(()),
            _ => self.authorize_admin(author),
        }
    }

    /// Checks whether the author may read a role's permissions: only of its own roles, unless it
    /// has the role `root`.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_admin`].
    pub fn authorize_role(&self, author: &Author, role: &str) -> Result<(), AuthError> {
        let has_it = |name| Some(self.auth.users.get(name)?.roles.contains(role));
        match author {
            Author::User { name, .. } if has_it(name) == Some(true) => {
                self.authorize_anyone(author)
            }
            _ => self.authorize_admin(author),
        }
    }

    fn put_touches(&self, request: &PutRequest) -> Vec<Touch> {
        let key = KeyRange::Key(request.key.clone());
        let mut touches = vec![write(&key)];
        for attached in request.lease.into_iter().flat_map(|id| self.lease_keys(id)) {
            touches.push(write(&KeyRange::Key(attached)));
        }
        if request.prev_kv {
            touches.push(read(&key));
        }
        touches
    }

    fn txn_touches(&self, request: &TxnRequest) -> Vec<Touch> {
        let compares = request.compares.iter();
        let mut touches: Vec<Touch> = compares.map(|compare| read(&compare.range)).collect();
        for op in request.success.iter().chain(&request.failure) {
            match op {
                Op::Range(request) => touches.push(read(&request.range)),
                Op::Put(request) => touches.extend(self.put_touches(request)),
                Op::DeleteRange(request) => {
                    if request.prev_kv {
                        touches.push(read(&request.range));
                    }
                    touches.push(write(&request.range));
                }
                Op::Txn(nested) => touches.extend(self.txn_touches(nested)),
            }
        }
        touches
    }

    fn lease_keys(&self, id: LeaseId) -> Vec<Bytes> {
        self.lease(id).map_or(Vec::new(), |lease| lease.keys)
    }

    fn authorize_touches(&self, author: &Author, touches: Vec<Touch>) -> Result<(), AuthError> {
        let mut touches = touches.iter();
        touches.try_for_each(|(kind, range)| self.authorize_access(author, *kind, range))
    }

    /// Checks whether the author may read or write a range.
    ///
    /// # Errors
    ///
    /// As [`Self::authorize_range`].
    pub fn authorize_access(
        &self,
        author: &Author,
        kind: PermissionKind,
        range: &KeyRange,
    ) -> Result<(), AuthError> {
        let (name, auth_revision) = match author {
            _ if !self.auth.enabled => return Ok(()),
            Author::Member => return Ok(()),
            Author::Anonymous => return Err(AuthError::UserEmpty),
            Author::User {
                name,
                auth_revision,
            } => (name, *auth_revision),
        };
        if auth_revision < self.auth.revision {
            return Err(AuthError::AuthOldRevision);
        }
        let user = self.auth.users.get(name);
        let user = user.ok_or(AuthError::PermissionDenied)?;
        match user.is_root() || is_covered(range, &self.granted(user, kind)) {
            true => Ok(()),
            false => Err(AuthError::PermissionDenied),
        }
    }

    /// The ranges that a user may read or write because of its roles.
    fn granted(&self, user: &User, kind: PermissionKind) -> Vec<KeyRange> {
        let roles = user
            .roles
            .iter()
            .filter_map(|role| self.auth.roles.get(role));
        let grants = |permission: &&Permission| {
            permission.kind == kind || permission.kind == PermissionKind::ReadWrite
        };
        let permissions = roles.flatten().filter(grants);
        permissions
            .map(|permission| permission.range.clone())
            .collect()
    }
}

/// The range of a watch, in which an empty start key means the first possible key (docs/etcd/api.md
/// §6).
pub(crate) fn watched(range: &KeyRange) -> KeyRange {
    let mut range = range.clone();
    let (KeyRange::Key(start) | KeyRange::From(start) | KeyRange::Range { start, .. }) = &mut range;
    if start.is_empty() {
        *start = Bytes::from_static(b"\0");
    }
    range
}

fn read(range: &KeyRange) -> Touch {
    (PermissionKind::Read, range.clone())
}

fn write(range: &KeyRange) -> Touch {
    (PermissionKind::Write, range.clone())
}

/// Whether every key of `range` is in one of the ranges `by`. It is enough to check the bounds of
/// all ranges, because keys between two adjacent bounds are in the same ranges. An empty range is
/// checked as its start key.
fn is_covered(range: &KeyRange, by: &[KeyRange]) -> bool {
    let mut keys = BTreeSet::new();
    for range in by.iter().chain([range]) {
        let (start, end) = ends(range);
        keys.insert(start.clone());
        keys.extend(end);
    }
    let (start, end) = ends(range);
    keys.retain(|key| *key == start || (start < *key && end.as_ref().is_none_or(|end| key < end)));
    let mut keys = keys.iter();
    keys.all(|key| by.iter().any(|other| super::keys::is_inside(key, other)))
}

/// The start key and the exclusive end key, which is `None` if there is no end.
fn ends(range: &KeyRange) -> (Bytes, Option<Bytes>) {
    match range {
        KeyRange::Key(key) => (key.clone(), Some([key.as_ref(), b"\0"].concat().into())),
        KeyRange::Range { start, end } => (start.clone(), Some(end.clone())),
        KeyRange::From(start) => (start.clone(), None),
    }
}
