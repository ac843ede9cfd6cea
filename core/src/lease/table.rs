//! The replicated lease table: time to live, last replicated renewal and attached keys.

use std::ops::Bound;

use bytes::Bytes;
use imbl::{OrdMap, OrdSet};

use crate::{
    error::Error, kv::LeaseId, limits::LEASE_TTL_MAX_S, response::LeaseInfo,
    store::size::deletion_bytes,
};

/// Estimated memory for a lease without its keys, bytes. Includes what the leader needs to renew and
/// expire it. Measured with a million leases.
const LEASE_BYTES: u64 = 512;

/// Estimated memory for a key of a lease in addition to its length, bytes.
const KEY_OVERHEAD_BYTES: usize = 64;

/// All leases by id. Cloning is O(1).
#[derive(Clone, Debug, Default)]
pub(crate) struct LeaseTable {
    by_id: OrdMap<LeaseId, Lease>,
    /// Estimated memory for the keys of all leases, bytes.
    keys_bytes: u64,
    /// The memory that the deletions of these keys will take, bytes.
    deletions_bytes: u64,
}

/// One lease.
#[derive(Clone, Debug)]
pub(crate) struct Lease {
    /// Granted time to live, seconds; at least 1.
    pub(crate) ttl_s: i64,
    /// Cluster time of the grant or of the last replicated renewal, milliseconds.
    pub(crate) renewed_at_ms: u64,
    /// The keys whose latest version is attached to this lease.
    pub(crate) keys: OrdSet<Bytes>,
}

impl LeaseTable {
    /// Estimated size of all leases and their copies of keys, bytes.
    pub(crate) fn size_bytes(&self) -> u64 {
        self.by_id.len() as u64 * LEASE_BYTES + self.keys_bytes
    }

    /// See [`crate::View::expiry_memory_bytes`].
    pub(crate) fn expiry_bytes(&self) -> u64 {
        (self.deletions_bytes).saturating_sub(self.by_id.len() as u64 * LEASE_BYTES)
    }

    pub(crate) fn len(&self) -> usize {
        self.by_id.len()
    }

    /// Adds a lease without keys and returns its time to live. The server enforces its own minimum
    /// before; here the minimum is one second.
    ///
    /// # Errors
    ///
    /// [`Error::LeaseTtlTooLarge`], then [`Error::LeaseExists`].
    pub(crate) fn grant(&mut self, id: LeaseId, ttl_s: i64, now_ms: u64) -> Result<i64, Error> {
        if ttl_s > LEASE_TTL_MAX_S {
            return Err(Error::LeaseTtlTooLarge);
        }
        if self.contains(id) {
            return Err(Error::LeaseExists);
        }
        let ttl_s = ttl_s.max(1);
        self.by_id.insert(
            id,
            Lease {
                ttl_s,
                renewed_at_ms: now_ms,
                keys: OrdSet::new(),
            },
        );
        Ok(ttl_s)
    }

    /// Updates the time of a lease's last renewal, which never decreases and never exceeds
    /// `now_ms`. Returns the resulting time, or `None` if there is no such lease.
    pub(crate) fn renew(&mut self, id: LeaseId, renewed_at_ms: u64, now_ms: u64) -> Option<u64> {
        let lease = self.by_id.get_mut(&id)?;
        lease.renewed_at_ms = lease.renewed_at_ms.max(renewed_at_ms.min(now_ms));
        Some(lease.renewed_at_ms)
    }

    /// Returns a copy of the table with all renewal times set to zero. Copies every lease.
    pub(crate) fn without_renewals(&self) -> Self {
        let leases = self.by_id.iter().map(|(id, lease)| {
            let lease = Lease {
                renewed_at_ms: 0,
                ..lease.clone()
            };
            (*id, lease)
        });
        Self {
            by_id: leases.collect(),
            ..*self
        }
    }

    /// Removes a lease. The caller must delete its keys.
    pub(crate) fn remove(&mut self, id: LeaseId) -> Option<Lease> {
        let removed = self.by_id.remove(&id)?;
        for key in &removed.keys {
            self.keys_bytes -= key_bytes(key);
            self.deletions_bytes -= deletion_bytes(key);
        }
        Some(removed)
    }

    /// Detaches a key from one lease and attaches it to another. Leases that do not exist are
    /// ignored: when a lease is revoked, it is removed before its keys.
    pub(crate) fn move_key(&mut self, key: &[u8], from: Option<LeaseId>, to: Option<LeaseId>) {
        if from == to {
            return;
        }
        if let Some(lease) = from.and_then(|id| self.by_id.get_mut(&id))
            && lease.keys.remove(key).is_some()
        {
            self.keys_bytes -= key_bytes(key);
            self.deletions_bytes -= deletion_bytes(key);
        }
        if let Some(lease) = to.and_then(|id| self.by_id.get_mut(&id)) {
            // Copies the key, since a shared reference would keep the memory of this version
            // allocated after later puts.
            if lease.keys.insert(Bytes::copy_from_slice(key)).is_none() {
                self.keys_bytes += key_bytes(key);
                self.deletions_bytes += deletion_bytes(key);
            }
        }
    }

    pub(crate) fn contains(&self, id: LeaseId) -> bool {
        self.by_id.contains_key(&id)
    }

    pub(crate) fn get(&self, id: LeaseId) -> Option<&Lease> {
        self.by_id.get(&id)
    }

    /// Returns a lease with all of its keys.
    pub(crate) fn info(&self, id: LeaseId) -> Option<LeaseInfo> {
        let lease = self.get(id)?;
        Some(LeaseInfo {
            id,
            ttl_s: lease.ttl_s,
            renewed_at_ms: lease.renewed_at_ms,
            keys: lease.keys.iter().cloned().collect(),
        })
    }

    /// The leases starting at an id, in ascending order.
    pub(crate) fn from(&self, from: Bound<LeaseId>) -> impl Iterator<Item = (LeaseId, &Lease)> {
        self.by_id
            .range((from, Bound::Unbounded))
            .map(|(id, lease)| (*id, lease))
    }

    /// The highest lease id.
    pub(crate) fn last(&self) -> Option<LeaseId> {
        self.by_id.get_max().map(|(id, _)| *id)
    }

    /// Checks that leases and keys refer to each other consistently.
    ///
    /// `attached`: the lease and key of each key in the store that has a lease.
    pub(crate) fn validate(&self, attached: impl Iterator<Item = (LeaseId, Bytes)>) {
        let mut attachments = 0;
        for (id, key) in attached {
            let lease = self.by_id.get(&id).expect("a key's lease exists");
            assert!(
                lease.keys.contains(&key),
                "lease {id:?} lacks its key {key:?}"
            );
            attachments += 1;
        }
        let known: usize = self.by_id.values().map(|lease| lease.keys.len()).sum();
        assert_eq!(
            known, attachments,
            "a lease has a key that is not attached to it"
        );
        let keys = || self.by_id.values().flat_map(|lease| lease.keys.iter());
        let sum = |bytes: fn(&[u8]) -> u64| keys().map(|key| bytes(key)).sum::<u64>();
        assert_eq!(self.keys_bytes, sum(key_bytes));
        assert_eq!(self.deletions_bytes, sum(deletion_bytes));
        assert!(
            self.by_id
                .values()
                .all(|lease| (1..=LEASE_TTL_MAX_S).contains(&lease.ttl_s))
        );
    }
}

/// Estimated memory for the copy of a key that its lease has, bytes.
pub(crate) fn key_bytes(key: &[u8]) -> u64 {
    (key.len() + KEY_OVERHEAD_BYTES) as u64
}
