//! Errors of locks and elections. As in etcd, they have a text but no specific code.

use quorate_core::Error;
use quorate_node::NodeError;
use quorate_runtime::stages;
use tonic::Status;

use crate::{audit, errors::ApiError};

/// An error of a lock or an election.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum QueueError {
    /// An error of the underlying request.
    Api(ApiError),
    /// The system returned no random numbers.
    NoLeaseId,
    /// The key was deleted before its turn came: its lease has ended, or a client has deleted it.
    SessionExpired,
    /// The caller is not the leader anymore.
    NotLeader,
    /// There is no leader.
    NoLeader,
    /// The request does not contain the leader.
    LeaderMissing,
}

impl From<ApiError> for QueueError {
    fn from(error: ApiError) -> Self {
        Self::Api(error)
    }
}

impl From<Error> for QueueError {
    fn from(error: Error) -> Self {
        Self::Api(error.into())
    }
}

impl From<QueueError> for Status {
    fn from(failure: QueueError) -> Self {
        let text = match failure {
            // Keeps the code UNAVAILABLE, so that clients try another member.
            QueueError::Api(error @ ApiError::Node(NodeError::Stopped)) => return error.into(),
            QueueError::Api(error) => {
                let status = Self::from(error);
                if audit::is_refusal(status.code()) {
                    stages::set_refused();
                }
                return Self::unknown(status.message());
            }
            QueueError::NoLeaseId => "no random lease id",
            QueueError::SessionExpired => "mutex: session is expired",
            QueueError::NotLeader => "election: not leader",
            QueueError::NoLeader => "election: no leader",
            QueueError::LeaderMissing => r#""leader" field must be provided"#,
        };
        Self::unknown(text)
    }
}
