//! Names, keys and values of etcd's buckets (docs/etcd/cli.md §5.2).

use serde::{Deserialize, Serialize};

pub(crate) const ALARM: &str = "alarm";
pub(crate) const AUTH: &str = "auth";
pub(crate) const ROLES: &str = "authRoles";
pub(crate) const USERS: &str = "authUsers";
pub(crate) const CLUSTER: &str = "cluster";
pub(crate) const KEY: &str = "key";
pub(crate) const LEASE: &str = "lease";
pub(crate) const MEMBERS: &str = "members";
pub(crate) const MEMBERS_REMOVED: &str = "members_removed";
pub(crate) const META: &str = "meta";

/// Times and authors of revisions, in blocks by their first revision. etcd ignores this bucket.
pub(crate) const STAMPS: &str = "quorateStamps";

/// The limit of each prefix that has a quota, as a big-endian number. etcd ignores this bucket, too.
pub(crate) const QUOTAS: &str = "quorateQuotas";

/// Keys in the bucket `auth`.
pub(crate) const ENABLED: &[u8] = b"authEnabled";
pub(crate) const REVISION: &[u8] = b"authRevision";

/// Keys in the bucket `meta`.
pub(crate) const APPLIED_INDEX: &[u8] = b"consistent_index";
pub(crate) const APPLIED_TERM: &[u8] = b"term";
pub(crate) const STORAGE_VERSION: &[u8] = b"storageVersion";
pub(crate) const SCHEDULED: &[u8] = b"scheduledCompactRev";
pub(crate) const FINISHED: &[u8] = b"finishedCompactRev";

/// In the bucket `meta` of an incremental snapshot: the revision after which its versions begin.
pub(crate) const BASE: &[u8] = b"quorateBaseRevision";

/// A lease, as in `lease.proto` of etcd.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
pub(crate) struct Lease {
    #[prost(int64, tag = "1")]
    pub(crate) id: i64,
    /// Granted time to live, seconds.
    #[prost(int64, tag = "2")]
    pub(crate) ttl_s: i64,
}

/// A member, as JSON.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Member {
    pub(crate) id: u64,
    #[serde(rename = "peerURLs")]
    pub(crate) peer_urls: Vec<String>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_learner: bool,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub(crate) name: String,
    #[serde(default, rename = "clientURLs", skip_serializing_if = "Vec::is_empty")]
    pub(crate) client_urls: Vec<String>,
}

/// A revision as a key: the numbers in big-endian order, separated by `_`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RevisionKey {
    pub(crate) main: i64,
    pub(crate) sub: i64,
    /// Whether the version is a deletion.
    pub(crate) is_tombstone: bool,
}

impl RevisionKey {
    /// Size without the mark of a deletion.
    pub(crate) const BYTES: usize = 17;

    pub(crate) fn of(main: i64) -> Self {
        Self {
            main,
            sub: 0,
            is_tombstone: false,
        }
    }

    pub(crate) fn encode(self, out: &mut Vec<u8>) {
        out.extend(self.main.to_be_bytes());
        out.push(b'_');
        out.extend(self.sub.to_be_bytes());
        if self.is_tombstone {
            out.push(b't');
        }
    }

    pub(crate) fn decode(key: &[u8]) -> Option<Self> {
        let (revision, mark) = key.split_at_checked(Self::BYTES)?;
        let (main, rest) = revision.split_first_chunk()?;
        let (separator, sub) = rest.split_first()?;
        let is_tombstone = match mark {
            b"" => false,
            b"t" => true,
            _ => return None,
        };
        (*separator == b'_').then_some(Self {
            main: i64::from_be_bytes(*main),
            sub: i64::from_be_bytes(sub.try_into().ok()?),
            is_tombstone,
        })
    }
}
