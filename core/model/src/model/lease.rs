//! Leases. The keys of a lease are found by a search through all keys.

use quorate_core::{
    Error, LeaseChange, Response,
    command::Renewal,
    kv::{KeyRange, LeaseId},
    request::{DeleteRangeRequest, PutRequest},
    response::LeaseInfo,
};

use super::{Model, keys::Draft};

/// The greatest time to live, seconds (docs/etcd/api.md §7).
const TTL_MAX_S: i64 = 9_000_000_000;

#[derive(Clone, Debug, Default)]
pub(super) struct Lease {
    pub(super) ttl_s: i64,
    pub(super) renewed_at_ms: u64,
}

impl Model {
    /// Returns a lease with its keys, in key order.
    pub fn lease(&self, id: LeaseId) -> Option<LeaseInfo> {
        let lease = self.leases.get(&id)?;
        let keys = self.moment(self.revision()).keys.values();
        let attached = keys.filter(|kv| kv.lease == Some(id));
        Some(LeaseInfo {
            id,
            ttl_s: lease.ttl_s,
            renewed_at_ms: lease.renewed_at_ms,
            keys: attached.map(|kv| kv.key.clone()).collect(),
        })
    }

    /// All leases in ascending order: id, time to live in seconds, and cluster time of the last
    /// renewal.
    pub fn leases(&self) -> impl Iterator<Item = (LeaseId, i64, u64)> {
        let leases = self.leases.iter();
        leases.map(|(id, lease)| (*id, lease.ttl_s, lease.renewed_at_ms))
    }

    /// Whether a leader has settled the leases, and no lease was renewed since.
    pub fn lease_renewals_flushed(&self) -> bool {
        self.lease_renewals_flushed
    }

    /// Checks that the lease of a put exists.
    pub(super) fn check_lease(&self, request: &PutRequest) -> Result<(), Error> {
        match request.lease {
            Some(id) if !self.leases.contains_key(&id) => Err(Error::LeaseNotFound),
            _ => Ok(()),
        }
    }

    pub(super) fn grant(
        &mut self,
        id: LeaseId,
        ttl_s: i64,
        changes: &mut Vec<LeaseChange>,
    ) -> Result<Response, Error> {
        if ttl_s > TTL_MAX_S {
            return Err(Error::LeaseTtlTooLarge);
        }
        if self.leases.contains_key(&id) {
            return Err(Error::LeaseExists);
        }
        let ttl_s = ttl_s.max(1);
        let at_ms = self.time_ms;
        let renewed_at_ms = at_ms;
        self.leases.insert(
            id,
            Lease {
                ttl_s,
                renewed_at_ms,
            },
        );
        changes.push(LeaseChange::Granted { id, ttl_s, at_ms });
        Ok(Response::LeaseGrant { id, ttl_s })
    }

    /// Renews leases. Renewal times never exceed the current time and never decrease.
    pub(super) fn renew(
        &mut self,
        renewals: &[Renewal],
        changes: &mut Vec<LeaseChange>,
    ) -> Response {
        self.lease_renewals_flushed = false;
        for Renewal { id, renewed_at_ms } in renewals {
            if let Some(lease) = self.leases.get_mut(id) {
                let renewed_at_ms = (*renewed_at_ms).min(self.time_ms);
                lease.renewed_at_ms = lease.renewed_at_ms.max(renewed_at_ms);
                changes.push(LeaseChange::Renewed {
                    id: *id,
                    renewed_at_ms: lease.renewed_at_ms,
                });
            }
        }
        Response::LeaseRenew
    }

    /// Removes leases with their keys. Leases that do not exist are ignored. Returns the number of
    /// removed leases.
    pub(super) fn revoke(
        &mut self,
        draft: &mut Draft,
        ids: &[LeaseId],
        changes: &mut Vec<LeaseChange>,
    ) -> usize {
        let before = changes.len();
        for id in ids {
            if self.leases.remove(id).is_some() {
                changes.push(LeaseChange::Ended { id: *id });
            }
        }
        for kv in draft.keys.clone().into_values() {
            if kv.lease.is_some_and(|id| !self.leases.contains_key(&id)) {
                draft.delete(&DeleteRangeRequest {
                    range: KeyRange::Key(kv.key),
                    prev_kv: false,
                });
            }
        }
        changes.len() - before
    }
}
