//! The permissions that each command requires.

use super::{AuthError, Author, PermissionKind, authorize::Rights, table::AuthTable};
use crate::{
    command::Command,
    kv::{KeyRange, LeaseId},
    lease::table::LeaseTable,
    quota::QuotaChange,
    request::{DeleteRangeRequest, Op, PutRequest, TxnRequest},
};

impl AuthTable {
    /// Checks whether an author may run a command.
    ///
    /// # Errors
    ///
    /// [`AuthError`] if not.
    pub(crate) fn authorize(
        &self,
        author: &Author,
        command: &Command,
        leases: &LeaseTable,
    ) -> Result<(), AuthError> {
        if !self.enabled {
            return Ok(());
        }
        let keys = || KeysNeeded {
            rights: self.rights(author),
            leases,
        };
        match command {
            Command::Put(request) => keys().put(request),
            Command::DeleteRange(request) => keys().delete_range(request),
            Command::Txn(request) | Command::BoundedTxn { request, .. } => keys().txn(request),
            Command::LeaseRevoke { id } => {
                self.authorize_anyone(author)?;
                keys().lease(PermissionKind::Write, *id)
            }
            Command::LeaseGrant { .. } => self.authorize_anyone(author),
            Command::Compact { .. }
            | Command::Alarm { .. }
            | Command::Auth(_)
            | Command::Quota(QuotaChange::Set { .. } | QuotaChange::Delete { .. })
            | Command::Downgrade { .. } => self.authorize_admin(author),
            Command::LeaseRenew { .. }
            | Command::LeaseExpire { .. }
            | Command::LeaseRenewalsFlushed { .. }
            | Command::Authenticate { .. }
            | Command::Members(_)
            | Command::MemberAttributes(_)
            | Command::Quota(QuotaChange::Mark(_))
            | Command::RequireRaise
            | Command::RaiseRevision { .. }
            | Command::ClusterVersion { .. } => self.authorize_member(author),
        }
    }
}

/// Checks the keys of requests against the permissions of their author. A request that touches no
/// key needs no permission and no token (corner case 37).
pub(crate) struct KeysNeeded<'a> {
    pub(crate) rights: Rights<'a>,
    pub(crate) leases: &'a LeaseTable,
}

impl KeysNeeded<'_> {
    /// Attaching a key to a lease requires write permission for all keys of that lease, since the
    /// lease also decides when they are deleted.
    fn put(&self, request: &PutRequest) -> Result<(), AuthError> {
        let range = KeyRange::Key(request.key.clone());
        self.rights.check(PermissionKind::Write, &range)?;
        if let Some(id) = request.lease {
            self.lease(PermissionKind::Write, id)?;
        }
        self.prev_kv(request.prev_kv, &range)
    }

    fn delete_range(&self, request: &DeleteRangeRequest) -> Result<(), AuthError> {
        self.prev_kv(request.prev_kv, &request.range)?;
        self.rights.check(PermissionKind::Write, &request.range)
    }

    /// Returning previous values requires read permission.
    fn prev_kv(&self, asked_for: bool, range: &KeyRange) -> Result<(), AuthError> {
        if asked_for {
            self.rights.check(PermissionKind::Read, range)?;
        }
        Ok(())
    }

    /// Checks all compares and both branches, including the one that will not run (corner case
    /// 133).
    pub(crate) fn txn(&self, request: &TxnRequest) -> Result<(), AuthError> {
        for compare in &request.compares {
            self.rights.check(PermissionKind::Read, &compare.range)?;
        }
        let ops = request.success.iter().chain(&request.failure);
        ops.into_iter().try_for_each(|op| match op {
            Op::Range(request) => self.rights.check(PermissionKind::Read, &request.range),
            Op::Put(request) => self.put(request),
            Op::DeleteRange(request) => self.delete_range(request),
            Op::Txn(nested) => self.txn(nested),
        })
    }

    /// Checks all keys attached to a lease. A lease that does not exist needs no permission.
    pub(crate) fn lease(&self, kind: PermissionKind, id: LeaseId) -> Result<(), AuthError> {
        match self.leases.get(id) {
            Some(lease) => self.rights.check_all(kind, &lease.keys),
            None => Ok(()),
        }
    }
}
