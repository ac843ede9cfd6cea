//! Results of commands and reads.

use bytes::Bytes;

use crate::{
    alarm::Alarm,
    kv::{KeyValue, LeaseId},
    selection::AppliedTxn,
};

/// The result of a successful command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Response {
    /// The result of a put.
    Put(PutResponse),
    /// The result of a delete.
    DeleteRange(DeleteRangeResponse),
    /// The result of a transaction.
    Txn(AppliedTxn),
    /// The history was discarded logically; the old versions are removed in the background.
    Compact,
    /// The lease was granted.
    LeaseGrant {
        /// The lease ID.
        id: LeaseId,
        /// The granted time to live in seconds.
        ttl_s: i64,
    },
    /// The lease was revoked.
    LeaseRevoke,
    /// The renewals were applied.
    LeaseRenew,
    /// The expired leases were revoked.
    LeaseExpire {
        /// Number of leases that this entry revoked. 0 if the proposal came from an earlier term.
        expired: usize,
    },
    /// All acknowledged keep-alives are replicated.
    LeaseRenewalsFlushed,
    /// An alarm was raised or cleared.
    Alarm {
        /// The alarm; `None` if the alarm to clear was not raised.
        alarm: Option<Alarm>,
    },
    /// Users, roles, permissions or the state of authentication were changed.
    Auth,
    /// A simple token was issued.
    Authenticate {
        /// The token: the secret, a dot and the log index of the entry.
        token: String,
    },
    /// The members were changed.
    Members,
    /// The member's attributes were published.
    MemberAttributes,
    /// The cluster version was set.
    ClusterVersion,
    /// A downgrade was started or cancelled.
    Downgrade,
    /// A quota was set, deleted or marked.
    Quota,
    /// A raise of the revision was required or carried out.
    Raise,
}

/// The result of a range read. In a transaction, `revision` is the revision that the read saw.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RangeResponse {
    /// Current revision at the time of the read, not the requested one.
    pub revision: i64,
    /// The key-value pairs.
    pub kvs: Vec<KeyValue>,
    /// Whether there are more keys than the limit.
    pub more: bool,
    /// Number of keys in the range at the requested revision, regardless of limit and filter.
    pub count: i64,
}

/// The first keys of a range.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Page {
    /// The key-value pairs, in key order.
    pub kvs: Vec<KeyValue>,
    /// Whether the range has more keys after these.
    pub more: bool,
}

/// The result of a put.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PutResponse {
    /// The revision of the put.
    pub revision: i64,
    /// The previous key-value pair, if requested and present.
    pub prev_kv: Option<KeyValue>,
}

/// The result of a delete.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeleteRangeResponse {
    /// The revision of the delete, or the current one if nothing was deleted.
    pub revision: i64,
    /// Number of deleted keys.
    pub deleted: i64,
    /// The deleted key-value pairs in key order, if requested.
    pub prev_kvs: Vec<KeyValue>,
}

/// The result of a transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TxnResponse<R = RangeResponse> {
    /// Revision after the transaction; 0 in the result of a nested one, as in etcd.
    pub revision: i64,
    /// Whether all compares held.
    pub succeeded: bool,
    /// The results of the operations of the executed branch, in order.
    pub responses: Vec<OpResponse<R>>,
}

/// The result of one operation of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpResponse<R = RangeResponse> {
    /// The result of a read.
    Range(R),
    /// The result of a put.
    Put(PutResponse),
    /// The result of a delete.
    DeleteRange(DeleteRangeResponse),
    /// The result of a nested transaction.
    Txn(TxnResponse<R>),
}

impl<R> TxnResponse<R> {
    /// Converts the results of all reads, including those of nested transactions.
    pub fn map_ranges<S>(self, convert: &mut impl FnMut(R) -> S) -> TxnResponse<S> {
        let responses = self.responses.into_iter().map(|response| match response {
            OpResponse::Range(range) => OpResponse::Range(convert(range)),
            OpResponse::Put(put) => OpResponse::Put(put),
            OpResponse::DeleteRange(deleted) => OpResponse::DeleteRange(deleted),
            OpResponse::Txn(nested) => OpResponse::Txn(nested.map_ranges(convert)),
        });
        TxnResponse {
            revision: self.revision,
            succeeded: self.succeeded,
            responses: responses.collect(),
        }
    }
}

/// A lease in the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LeaseInfo {
    /// The lease ID.
    pub id: LeaseId,
    /// Granted time to live in seconds.
    pub ttl_s: i64,
    /// Cluster time in milliseconds of the grant or of the last *replicated* renewal.
    pub renewed_at_ms: u64,
    /// The attached keys, in key order.
    pub keys: Vec<Bytes>,
}

/// A checksum of the key space at a revision, compatible with etcd (docs/etcd/api.md §9.3). Only
/// hashes with equal revisions and equal compact revisions are comparable.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct HashKv {
    /// CRC-32C of all versions after the compact revision up to `revision`, and of older versions
    /// that are live at `revision`.
    pub hash: u32,
    /// The hashed revision.
    pub revision: i64,
    /// The compact revision, -1 if there was no compaction (corner case 72).
    pub compact_revision: i64,
}
