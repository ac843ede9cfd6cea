//! Commands: the changes that a log entry can make to the replicated state.

use bytes::Bytes;

use crate::{
    alarm::{Alarm, AlarmAction},
    auth::{AuthRequest, Author},
    kv::LeaseId,
    members::MemberChange,
    quota::QuotaChange,
    request::{DeleteRangeRequest, PutRequest, TxnRequest},
    validate::Valid,
    version::Version,
};

/// A committed log entry, as applied by every replica.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// Log index; strictly increasing.
    pub index: u64,
    /// Term of the leader that appended the entry.
    pub term: u64,
    /// Cluster time in milliseconds, set by that leader. If it is less than that of an earlier
    /// entry, the state machine uses the earlier value, so cluster time never decreases.
    pub time_ms: u64,
    /// Who issued the command; decides its permissions.
    pub author: Author,
    /// The change to make.
    pub command: Command,
}

/// A change of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Command {
    /// Put one key.
    Put(Valid<PutRequest>),
    /// Delete a range of keys.
    DeleteRange(Valid<DeleteRangeRequest>),
    /// Run a transaction that may write.
    Txn(Valid<TxnRequest>),
    /// Run a transaction whose compares examine many keys. Fails if they are too many.
    BoundedTxn {
        /// The transaction.
        request: Valid<TxnRequest>,
        /// Maximum number of keys that the compares may examine, including those that were deleted since
        /// the compact revision. All members use this value, even if they are configured differently.
        keys_max: u64,
    },
    /// Discard the history below a revision.
    Compact {
        /// The oldest revision that remains readable.
        revision: i64,
    },
    /// Create a lease.
    LeaseGrant {
        /// Chosen by the client, or by the member that received the request if the client sent 0.
        id: LeaseId,
        /// Time to live in seconds, already raised to the cluster's minimum.
        ttl_s: i64,
    },
    /// Revoke a lease and delete its keys.
    LeaseRevoke {
        /// The lease.
        id: LeaseId,
    },
    /// Persist keep-alives that the leader has answered from memory. An empty batch only advances
    /// cluster time.
    LeaseRenew {
        /// At most [`crate::limits::LEASE_BATCH_MAX`].
        renewals: Vec<Renewal>,
    },
    /// Revoke leases that the leader of `term` found expired. Has no effect in another term.
    LeaseExpire {
        /// The term in which the proposer was the leader.
        term: u64,
        /// At most [`crate::limits::LEASE_BATCH_MAX`].
        ids: Vec<LeaseId>,
    },
    /// Sent by the leader of `term` before it transfers leadership or stops: all keep-alives that
    /// it acknowledged are replicated, and it acknowledges no more. Has no effect in another term.
    LeaseRenewalsFlushed {
        /// The term in which the proposer was the leader.
        term: u64,
    },
    /// Raise or clear an alarm.
    Alarm {
        /// Whether to raise or to clear the alarm.
        action: AlarmAction,
        /// The alarm.
        alarm: Alarm,
    },
    /// Change users, roles or permissions, or enable or disable authentication.
    Auth(Valid<AuthRequest>),
    /// Issue a simple token to a user whose password was checked. Fails if users or roles have
    /// changed since the check.
    Authenticate {
        /// The user's name.
        user: String,
        /// The auth revision at which the password was checked.
        auth_revision: u64,
        /// The random part of the token, chosen by the member that received the request.
        secret: String,
    },
    /// Add, remove or change members. The log entry also contains Raft's new configuration.
    Members(MemberChange),
    /// Publish a member's name, client URLs and data directory. Has no effect if there is no such
    /// member, or if it is already registered with another data directory.
    MemberAttributes(MemberAttributes),
    /// Set the cluster version: the newest version that all members support.
    ClusterVersion {
        /// The version.
        version: Version,
    },
    /// Start or cancel a downgrade of the cluster. As in etcd 3.5, this only records it.
    Downgrade {
        /// The version to which the members will be downgraded. `None` cancels the downgrade.
        target: Option<Version>,
    },
    /// Set, delete or mark the quota of a prefix.
    Quota(QuotaChange),
    /// Make a [raise](crate::raise) of the revision pending.
    RequireRaise,
    /// Carry out the pending raise, and compact all earlier revisions. Has no effect if none is pending.
    RaiseRevision {
        /// The new revision. If it is not higher than the present one, the next one is used.
        revision: i64,
    },
}

impl Command {
    /// The version from which on members can apply this command. `None` means all supported releases. An older
    /// member would stop, so the command must not be proposed before the cluster has this version.
    pub fn since(&self) -> Option<Version> {
        match self {
            Self::Quota(_) => Some(Version::QUOTAS),
            Self::RequireRaise | Self::RaiseRevision { .. } => Some(Version::RAISES),
            Self::Members(_)
            | Self::Downgrade { .. }
            | Self::BoundedTxn { .. }
            | Self::Put(_)
            | Self::DeleteRange(_)
            | Self::Txn(_)
            | Self::Compact { .. }
            | Self::LeaseGrant { .. }
            | Self::LeaseRevoke { .. }
            | Self::LeaseRenew { .. }
            | Self::LeaseExpire { .. }
            | Self::LeaseRenewalsFlushed { .. }
            | Self::Alarm { .. }
            | Self::Auth(_)
            | Self::Authenticate { .. }
            | Self::MemberAttributes(_)
            | Self::ClusterVersion { .. } => None,
        }
    }
}

/// A keep-alive that the leader has acknowledged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Renewal {
    /// The lease.
    pub id: LeaseId,
    /// Cluster time of the renewal, in milliseconds.
    pub renewed_at_ms: u64,
}

/// The attributes that a member publishes about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberAttributes {
    /// The member ID.
    pub member_id: u64,
    /// Its human-readable name.
    pub name: String,
    /// Its advertised client URLs.
    pub client_urls: Vec<String>,
    /// Random ID of the member's data directory, never 0; see
    /// [`Member::instance`](crate::members::Member::instance).
    pub instance: u64,
}

/// The content of a log entry: an encoded command and its metadata (see [`crate::codec`]).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// Identifies the request on the member that received it. That member responds to its client
    /// when it applies the entry with this ID. Does not affect the state.
    pub request_id: u64,
    /// Cluster time in milliseconds; 0 until the leader has set it.
    pub time_ms: u64,
    /// The encoded author and command.
    pub command: Bytes,
}
