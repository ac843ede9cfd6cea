//! The reasons why a request can fail. The server maps them to etcd's status codes and messages.

use crate::{auth::AuthError, members::MemberError, quota::QuotaError, version::DowngradeError};

/// Why a request was rejected. A rejected command changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, thiserror::Error)]
pub enum Error {
    /// An empty key.
    #[error("key is not provided")]
    KeyNotProvided,
    /// `ignore_value` or `ignore_lease` for a key that does not exist, or an operation without a
    /// request.
    #[error("key not found")]
    KeyNotFound,
    /// `ignore_value` together with a value.
    #[error("value is provided")]
    ValueProvided,
    /// `ignore_lease` together with a lease.
    #[error("lease is provided")]
    LeaseProvided,
    /// More operations or compares than allowed, or transactions nested too deeply.
    #[error("too many operations in txn request")]
    TooManyOps,
    /// A transaction examines more keys than the proposer allows.
    #[error("transaction reads too many keys")]
    TooManyTxnKeys,
    /// A branch of a transaction could write the same key twice.
    #[error("duplicate key given in txn request")]
    DuplicateKey,
    /// The revision is below the compact revision; for a compaction, it may also be equal to it.
    #[error("required revision has been compacted")]
    Compacted,
    /// The revision is above the current one.
    #[error("required revision is a future revision")]
    FutureRevision,
    /// No lease has this ID.
    #[error("requested lease not found")]
    LeaseNotFound,
    /// A lease with this ID already exists.
    #[error("lease already exists")]
    LeaseExists,
    /// A time to live above [`crate::limits::LEASE_TTL_MAX_S`].
    #[error("too large lease TTL")]
    LeaseTtlTooLarge,
    /// The NOSPACE alarm is raised.
    #[error("database space exceeded")]
    NoSpace,
    /// The CORRUPT alarm is raised.
    #[error("corrupt cluster")]
    Corrupt,
    /// An error about the members of the cluster.
    #[error(transparent)]
    Member(#[from] MemberError),
    /// A downgrade was not started or cancelled.
    #[error(transparent)]
    Downgrade(#[from] DowngradeError),
    /// An error about users, roles or permissions.
    #[error(transparent)]
    Auth(#[from] AuthError),
    /// An error about the quota of a prefix.
    #[error(transparent)]
    Quota(#[from] QuotaError),
}
