//! The records of a history.

use bytes::Bytes;
use quorate_core::{
    auth::AuthRequest,
    kv::{Event, KeyRange, KeyValue},
};

use super::{Beginning, Incident, NodeEvent, Observation, Request, Response, Told};
use crate::plan::{Expectation, Pace};

/// An observation with its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Nanoseconds since the start of the run, by a clock that faults do not affect.
    pub at_ns: u64,
    /// The observation.
    pub what: What,
}

/// The kinds of observations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum What {
    /// The history covers a whole run with these initial members.
    Cluster {
        /// Numbers of the members, from 1.
        members: Vec<u64>,
    },
    /// A client sent a request.
    Invoke {
        /// Number of the operation, unique in the history.
        op: u64,
        /// The client.
        client: u64,
        /// The member that the client is connected to.
        member: u64,
        /// The request.
        request: Request,
    },
    /// The client received the outcome. Without this record, the outcome of an operation is
    /// unknown.
    Return {
        /// The operation.
        op: u64,
        /// Its outcome.
        outcome: Outcome,
    },
    /// The client uses another token, or none, from now on.
    Token {
        /// The client.
        client: u64,
        /// The login that returned the token.
        login: Option<u64>,
    },
    /// An event of a client that observes an election.
    Observes {
        /// The client.
        client: u64,
        /// The event.
        seen: Observation,
    },
    /// A client requested a watch.
    WatchOpen(WatchOpen),
    /// The member confirmed the watch at this revision.
    WatchCreated {
        /// The watch.
        watch: u64,
        /// The revision in the response header.
        revision: i64,
    },
    /// A watch response with events.
    WatchEvents {
        /// The watch.
        watch: u64,
        /// The revision in the response header.
        revision: i64,
        /// Whether the response is a fragment that is followed by others.
        fragment: bool,
        /// The events.
        events: Vec<Event>,
    },
    /// Progress notification: all events up to this revision have been delivered.
    WatchProgress {
        /// The watch.
        watch: u64,
        /// The revision.
        revision: i64,
    },
    /// The watch ended. Clients resume a watch by opening a new one.
    WatchEnd {
        /// The watch.
        watch: u64,
        /// The reason.
        why: WatchEnd,
    },
    /// A committed log entry, as seen by the first member that applied it. It is recorded again
    /// only if another member saw something different.
    Committed {
        /// Log index.
        index: u64,
        /// Term of the leader that appended it.
        term: u64,
        /// Revision of the key space after the entry.
        revision: i64,
        /// The changes of keys, in order.
        events: Vec<Event>,
        /// The changes of leases.
        leases: Vec<LeaseChange>,
    },
    /// A committed log entry changed users or roles, or enabled or disabled authentication.
    /// Recorded like [`Self::Committed`], without hashes of passwords.
    AuthChanged {
        /// Log index.
        index: u64,
        /// The change.
        change: AuthRequest,
    },
    /// The members after a committed log entry that changed them. Recorded like [`Self::Committed`].
    Members {
        /// Log index.
        index: u64,
        /// Members that have a vote.
        voters: Vec<u64>,
        /// Members that have no vote, or not yet.
        others: Vec<u64>,
    },
    /// A new cluster was restored from the backups.
    Restored {
        /// The revision that was requested, or that of the newest backup.
        promised: i64,
        /// The revision of the new cluster.
        revision: i64,
        /// All of its keys.
        kvs: Vec<KeyValue>,
    },
    /// A backup cannot be restored, or there is none that should exist.
    NotRestored {
        /// The reason, on one line.
        text: String,
    },
    /// The reference model disagrees with the effects of an entry.
    Disputed {
        /// Log index of the entry.
        index: u64,
        /// The difference, on one line.
        text: String,
    },
    /// The state of a member after it applied an entry.
    Applied {
        /// The member.
        member: u64,
        /// Log index of the entry.
        index: u64,
        /// Term of the entry.
        term: u64,
        /// Revision of the key space.
        revision: i64,
        /// Hash of the member's complete replicated state.
        state_hash: u64,
    },
    /// A member's process started. It has only the state that was on disk.
    Started {
        /// The member.
        member: u64,
    },
    /// A member became the leader.
    Leader {
        /// The member.
        member: u64,
        /// The term.
        term: u64,
    },
    /// A member sent a Raft message to another one. Recorded only on request.
    Sent {
        /// Number of the message, unique in the history.
        message: u64,
        /// The sender.
        from: u64,
        /// The receiver.
        to: u64,
        /// The kind of message and its main fields, on one line.
        text: String,
    },
    /// The message arrived. Without this record it was lost, or still in flight at the end of the
    /// run.
    Arrived {
        /// The message.
        message: u64,
    },
    /// The rate of a member's clock from now on. It is 0 until the first such record.
    Clock {
        /// The member.
        member: u64,
        /// Deviation from true time in parts per million. Positive values are faster.
        rate_ppm: i64,
    },
    /// A member reports on its internal state.
    Told {
        /// The member.
        member: u64,
        /// The report.
        told: Told,
    },
    /// An event on a node that runs a program.
    Node {
        /// Its name.
        node: String,
        /// The event.
        event: NodeEvent,
    },
    /// A panic of a member or of the simulator ended the run.
    Panic {
        /// The panic message, on one line.
        text: String,
    },
    /// A member's monotonic clock jumped forward.
    ClockSkip {
        /// The member.
        member: u64,
        /// Size of the jump, milliseconds.
        by_ms: u64,
    },
    /// A fault began or ended.
    Fault(Incident),
    /// The following records belong to this [lineage](super::Lineage).
    Lineage {
        /// Its number.
        number: u64,
    },
    /// The first state of a lineage other than the first.
    Begins(Beginning),
    /// What members must keep to during faults.
    Bounds(Bounds),
    /// Members have a duty in some period. The place of this record in the history has no meaning.
    Expects(Expectation),
    /// The members whose data directories were used for `--force-new-cluster` or for a salvage.
    Directories(Vec<u64>),
    /// What clients can expect of a member that owes them service.
    Pace(Pace),
    /// The keys that the salvage, with which this lineage begins, has listed as missing.
    Lacks(Vec<Bytes>),
    /// A part of the users and roles with which a lineage begins, as the change that creates it.
    Inherits(AuthRequest),
    /// The operator has given up this lineage, so it need not recover. Its members may still run.
    Abandoned,
    /// A member has passed a message from a member of another lineage to Raft.
    Crossed {
        /// The receiver.
        member: u64,
        /// The sender.
        from: u64,
        /// The lineage of the sender.
        lineage: u64,
    },
    /// Number of times that the run reached a probe point of the product. Recorded once for each
    /// point, at the end.
    Passed {
        /// Name of the point.
        point: String,
        /// How often members reached it.
        times: u64,
    },
    /// The clients stop. All faults have ended: every link works, and every member runs except the lost ones.
    Quiet {
        /// How long a correct cluster may take from now on to recover, milliseconds.
        bound_ms: u64,
        /// Members that have failed permanently and need not recover.
        lost: Vec<u64>,
    },
}

/// The bounds of a plan with [`Lasting`](crate::plan::Lasting).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// The longest gap in the service.
    pub serve_ms: u64,
    /// Additional time for throttled links.
    pub catch_up_ms: u64,
    /// The size of a member's files.
    pub disk_bytes: u64,
}

/// The outcome of an operation, from its client's point of view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The operation succeeded.
    Ok(Response),
    /// The operation was rejected for this [`reason`]. It has no effect, now or later.
    Failed(String),
    /// The client cannot know the outcome, for example after a timeout or a broken connection.
    Unknown(String),
}

/// Error messages that oracles check. Those of members are etcd's texts.
pub mod reason {
    /// Client or member noticed that the deadline had passed.
    pub const DEADLINE_EXCEEDED: &str = "context deadline exceeded";
    /// The lease does not exist.
    pub const LEASE_NOT_FOUND: &str = "etcdserver: requested lease not found";
    /// The requested revision has been compacted.
    pub const COMPACTED: &str = "etcdserver: mvcc: required revision has been compacted";
    /// The requested revision does not exist yet.
    pub const FUTURE: &str = "etcdserver: mvcc: required revision is a future revision";
    /// A NOSPACE alarm is raised, or the write would exceed a limit.
    pub const NO_SPACE: &str = "etcdserver: mvcc: database space exceeded";
    /// The beginning of the refusal of a put to a full prefix.
    pub const PREFIX_FULL: &str = "quorate: a prefix has reached its quota";
    /// Part of the reason why a member halts whose release is too old for the cluster.
    pub const TOO_OLD: &str = "server version is lower than determined cluster version";
    /// Part of the reason why a member halts that has diverged.
    pub const DIVERGED: &str = "has diverged from its cluster";
    /// The user lacks the permission.
    pub const DENIED: &str = "etcdserver: permission denied";
    /// A value cannot be read on this member.
    pub const DAMAGED_VALUE: &str = "quorate: a value is damaged";
    /// The beginning of the error of a member that fails alone.
    pub const DISK_FULL: &str = "quorate: the disk of this member is full";
    /// The request has no token.
    pub const NO_TOKEN: &str = "etcdserver: user name is empty";
    /// The token is unknown, expired or revoked.
    pub const BAD_TOKEN: &str = "etcdserver: invalid auth token";
    /// The token was issued before the last change of users or roles.
    pub const OLD_TOKEN: &str = "etcdserver: revision of auth store is old";
    /// The election has no candidates.
    pub const NO_LEADER: &str = "election: no leader";
    /// The given key is no longer the leader's key.
    pub const NOT_LEADER: &str = "election: not leader";
    /// The caller's key was deleted while it waited for the lock.
    pub const SESSION_EXPIRED: &str = "mutex: session is expired";
    /// Login while authentication is disabled.
    pub const NOT_ENABLED: &str = "etcdserver: authentication is not enabled";
    /// A request needs a newer cluster version.
    pub const NOT_SUPPORTED: &str = "not supported before all members are upgraded";
    /// Unknown user or wrong password.
    pub const BAD_PASSWORD: &str = "etcdserver: authentication failed, invalid user ID or password";
}

/// A watch request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchOpen {
    /// Number of the watch, unique in the history.
    pub watch: u64,
    /// The client.
    pub client: u64,
    /// The member that the client is connected to.
    pub member: u64,
    /// The keys.
    pub keys: KeyRange,
    /// The first revision to deliver; 0 starts after the creation of the watch.
    pub start_revision: i64,
    /// Whether events include the previous key-value pair.
    pub prev_kv: bool,
    /// Whether puts are filtered out.
    pub no_put: bool,
    /// Whether deletes are filtered out.
    pub no_delete: bool,
}

impl WatchOpen {
    /// Whether `event` matches the keys and filters, regardless of its revision.
    pub fn wants(&self, event: &Event) -> bool {
        let filtered = match event {
            Event::Put { .. } => self.no_put,
            Event::Delete { .. } => self.no_delete,
        };
        !filtered && self.keys.contains(event.key())
    }
}

/// Why a watch ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchEnd {
    /// The client closed it.
    Closed,
    /// The stream broke.
    Broken,
    /// The member cancelled it because it needs revisions that were compacted, up to this one.
    Compacted(i64),
    /// The member cancelled it for another reason.
    Cancelled(String),
    /// The client has no permission to read the keys.
    Denied,
}

/// The effect of a log entry on one lease, or on all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseChange {
    /// The lease was granted.
    Granted {
        /// The lease.
        lease: i64,
        /// Time to live, seconds.
        ttl_s: i64,
    },
    /// A renewal was replicated.
    Renewed {
        /// The lease.
        lease: i64,
    },
    /// The lease was revoked or expired.
    Ended {
        /// The lease.
        lease: i64,
    },
    /// A leader resigned or stopped after it had replicated all renewals that it acknowledged.
    Settled,
    /// The leader may acknowledge renewals that are not replicated. Implied by [`Self::Renewed`].
    Unsettled,
}
