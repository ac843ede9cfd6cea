//! Requests of scenarios, and the interface of everything that can answer them.

use std::time::Duration;

use quorate_core::{
    alarm::{Alarm, AlarmAction, AlarmKind},
    auth::AuthRequest,
    request::{DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest},
    watch::{CreateRequest, WatchResponse},
};

use super::{answer::Answer, errors::Failure};

/// Something that behaves like a single etcd server with clients.
pub trait Executor {
    /// Sends a request on behalf of a logged-in user, or without a token.
    ///
    /// # Errors
    ///
    /// Returns the server's error.
    fn call(&mut self, user: Option<&str>, request: Request) -> Result<Answer, Failure>;

    /// Sends a request on a watch stream and opens the stream if necessary. A stream belongs to the
    /// user who opened it.
    fn watch(&mut self, user: Option<&str>, stream: &str, request: WatchRequest);

    /// Returns all responses since the last call. Waits until the stream has no more.
    fn receive(&mut self, stream: &str) -> Vec<WatchResponse>;

    /// Restarts the server. All streams end, and users have to log in again.
    fn restart(&mut self);

    /// Lets the time pass.
    fn wait(&mut self, time: Duration);

    /// Whether this is etcd itself. Its answers differ where a scenario says so.
    fn is_reference(&self) -> bool {
        false
    }

    /// Whether it also has the version 3.7.
    fn is_etcd_3_7(&self) -> bool {
        false
    }
}

/// Server flags.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// `--max-txn-ops`.
    pub max_txn_ops: usize,
    /// `--max-request-bytes`.
    pub max_request_bytes: usize,
    /// Whether `--auth-token` is `jwt`. Such a token is valid for the auth revision at which it was
    /// issued, a simple one for the current revision.
    pub has_jwt: bool,
    /// `--watch-progress-notify-interval`.
    pub progress_notify_interval: Duration,
}

impl Default for Settings {
    fn default() -> Self {
        Self {
            max_txn_ops: 128,
            max_request_bytes: 1_572_864,
            has_jwt: false,
            progress_notify_interval: Duration::from_secs(600),
        }
    }
}

/// A gRPC call. Numbers have plain types so that invalid values can be sent.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Request {
    /// KV/Range.
    Range {
        /// The request.
        request: RangeRequest,
        /// Whether the member may answer from its local state.
        serializable: bool,
    },
    /// KV/Put.
    Put(PutRequest),
    /// KV/DeleteRange.
    DeleteRange(DeleteRangeRequest),
    /// KV/Txn.
    Txn(TxnRequest),
    /// KV/Compact.
    Compact {
        /// The oldest revision that stays readable.
        revision: i64,
        /// Whether to wait until old revisions are removed.
        physical: bool,
    },
    /// Lease/LeaseGrant.
    LeaseGrant {
        /// Must not be 0: the server would choose an id that cannot be recorded.
        id: i64,
        /// Time to live, seconds.
        ttl_s: i64,
    },
    /// Lease/LeaseRevoke of a lease.
    LeaseRevoke(i64),
    /// Lease/LeaseKeepAlive with a single request for a lease.
    LeaseKeepAlive(i64),
    /// Lease/LeaseTimeToLive.
    LeaseTimeToLive {
        /// The lease.
        id: i64,
        /// Whether to list its keys.
        keys: bool,
    },
    /// Lease/LeaseLeases.
    LeaseLeases,
    /// Maintenance/HashKV of a revision, or of the newest one for 0.
    HashKv(i64),
    /// Maintenance/Alarm with action GET, for alarms of this kind or of all.
    Alarms(Option<AlarmKind>),
    /// Maintenance/Alarm.
    Alarm(AlarmAction, Alarm),
    /// A change of users, roles or authentication. The field for the password hash has the
    /// password.
    Auth(AuthRequest),
    /// Auth/AuthStatus.
    AuthStatus,
    /// Auth/Authenticate. The executor keeps the token for the user's next calls.
    Authenticate {
        /// The user.
        name: String,
        /// The password.
        password: String,
    },
    /// Auth/UserGet of a user.
    UserGet(String),
    /// Auth/UserList.
    UserList,
    /// Auth/RoleGet of a role.
    RoleGet(String),
    /// Auth/RoleList.
    RoleList,
}

/// A message on a watch stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WatchRequest {
    /// Create a watcher.
    Create(CreateRequest),
    /// Cancel the watcher with this id.
    Cancel(i64),
    /// Request the progress of the stream.
    Progress,
}
