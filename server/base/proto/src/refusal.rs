//! Why a member refuses a call, for callers that act on the reason. The reason travels as a code in the metadata of
//! the status, so that the text is only for people.

use tonic::{Code, Status, metadata::MetadataValue};

const CODE_KEY: &str = "x-quorate-refusal";

/// Metadata key with the prefix of [`Refusal::PrefixFull`].
pub const PREFIX_KEY: &str = "x-quorate-prefix-bin";

/// Metadata key that marks [`Refusal::Removed`] if the refusing member has left the caller with `--force-new-cluster`.
pub const FORCED_KEY: &str = "x-quorate-forced";

/// The text of [`Refusal::Removed`], as in etcd.
pub const MEMBER_REMOVED: &str = "the member has been permanently removed from the cluster";

/// A reason. `Status::from` gives it its usual text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// The caller was removed from the cluster.
    Removed,
    /// The caller has another cluster ID.
    OtherCluster,
    /// The caller has the same cluster ID, but another lineage.
    OtherOrigin,
    /// The call is meant for a third member.
    Misdirected,
    /// The call is meant for another member, but has arrived at its own caller.
    OwnCall,
    /// The member takes no part in its cluster yet.
    NotJoined,
    /// The member has joined its cluster, but has not started Raft.
    Starting,
    /// The member takes over etcd, and has no status yet.
    ReadingEtcd,
    /// The member has no leader.
    NoLeader,
    /// The member has got no answer from a leader in time.
    Timeout,
    /// A new member may not add itself without the right password of root.
    NeedsRoot,
    /// A client writes to a prefix that has reached its quota.
    PrefixFull,
    /// Any other reason of a member of the caller's cluster, including those of later releases.
    Other,
}

/// Each reason with its code, its gRPC code and its text.
#[rustfmt::skip]
const REFUSALS: [(Refusal, &str, Code, &str); 13] = [
    (Refusal::Removed, "removed", Code::PermissionDenied, MEMBER_REMOVED),
    (Refusal::OtherCluster, "other-cluster", Code::FailedPrecondition, "cluster ID mismatch"),
    (Refusal::OtherOrigin, "other-origin", Code::FailedPrecondition, "origin mismatch"),
    (Refusal::Misdirected, "misdirected", Code::Unavailable, "another member answers at this address"),
    (Refusal::OwnCall, "own-call", Code::Unavailable, "another member answers at this address"),
    (Refusal::NotJoined, "not-joined", Code::Unavailable, "this member has not joined the cluster yet"),
    (Refusal::Starting, "starting", Code::Unavailable, "this member is starting"),
    (Refusal::ReadingEtcd, "reading-etcd", Code::Unavailable, "this member is reading the data of etcd"),
    (Refusal::NoLeader, "no-leader", Code::Unavailable, "no leader"),
    (Refusal::Timeout, "timeout", Code::Unavailable, "request timed out"),
    (Refusal::NeedsRoot, "needs-root", Code::PermissionDenied, "a new member needs the password of root"),
    (Refusal::PrefixFull, "prefix-full", Code::ResourceExhausted, "quorate: a prefix has reached its quota"),
    (Refusal::Other, "other", Code::Unavailable, "the member refuses the call"),
];

impl Refusal {
    /// Returns the reason of a failed call; `None` if no member has given one, as when the connection has failed.
    pub fn of(status: &Status) -> Option<Self> {
        let code = status.metadata().get(CODE_KEY)?;
        let known = REFUSALS.iter().find(|row| code == row.1);
        Some(known.map_or(Self::Other, |row| row.0))
    }

    /// The usual text.
    pub const fn text(self) -> &'static str {
        REFUSALS[self as usize].3
    }

    /// Adds this reason to a status with its own text.
    pub fn mark(self, mut status: Status) -> Status {
        let code = MetadataValue::from_static(REFUSALS[self as usize].1);
        status.metadata_mut().insert(CODE_KEY, code);
        status
    }
}

impl From<Refusal> for Status {
    fn from(refusal: Refusal) -> Self {
        refusal.mark(Self::new(REFUSALS[refusal as usize].2, refusal.text()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_counts_whatever_the_text_says() {
        for (refusal, ..) in REFUSALS {
            assert_eq!(Refusal::of(&refusal.into()), Some(refusal));
            let reworded = refusal.mark(Status::unavailable(MEMBER_REMOVED));
            assert_eq!(Refusal::of(&reworded), Some(refusal));
        }
        let mut later = Status::unavailable("a new reason");
        let code = MetadataValue::from_static("new");
        later.metadata_mut().insert(CODE_KEY, code);
        assert_eq!(Refusal::of(&later), Some(Refusal::Other));
        assert_eq!(Refusal::of(&Status::unavailable(MEMBER_REMOVED)), None);
    }
}
