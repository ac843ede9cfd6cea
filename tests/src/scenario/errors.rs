//! gRPC codes and messages of etcd's errors, from `docs/etcd/errors.md`.

use std::fmt;

use quorate_core::{
    Error, auth::AuthError, members::MemberError, quota::QuotaError, version::DowngradeError,
};

/// An error that a client receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The name of the gRPC code.
    pub code: String,
    /// The message.
    pub text: String,
}

/// The format that Go clients print and that `cancel_reason` of a watch response has.
impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "rpc error: code = {} desc = {}", self.code, self.text)
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let prefix = match error {
            Error::Compacted | Error::FutureRevision | Error::NoSpace => "etcdserver: mvcc: ",
            // This text comes from an inner layer of etcd that assigns no gRPC code.
            Error::Auth(AuthError::NoPasswordUser) => "auth: ",
            _ => "etcdserver: ",
        };
        Self {
            code: code(error).to_owned(),
            text: format!("{prefix}{error}"),
        }
    }
}

fn code(error: Error) -> &'static str {
    match error {
        Error::KeyNotProvided
        | Error::KeyNotFound
        | Error::ValueProvided
        | Error::LeaseProvided
        | Error::TooManyOps
        | Error::TooManyTxnKeys
        | Error::DuplicateKey => "InvalidArgument",
        Error::Compacted | Error::FutureRevision | Error::LeaseTtlTooLarge => "OutOfRange",
        Error::LeaseNotFound => "NotFound",
        Error::LeaseExists => "FailedPrecondition",
        Error::Quota(QuotaError::InvalidPrefix | QuotaError::ZeroLimit) => "InvalidArgument",
        Error::Quota(QuotaError::TooMany) => "FailedPrecondition",
        Error::Quota(QuotaError::NotFound) => "NotFound",
        Error::NoSpace | Error::Quota(QuotaError::Full(_)) => "ResourceExhausted",
        Error::Corrupt => "DataLoss",
        Error::Member(error) => match error {
            MemberError::NotFound => "NotFound",
            MemberError::NotEnoughStarted => "Unknown",
            MemberError::Unhealthy => "Unavailable",
            _ => "FailedPrecondition",
        },
        Error::Downgrade(error) => match error {
            DowngradeError::InvalidTarget => "InvalidArgument",
            DowngradeError::NoClusterVersion => "Unavailable",
            DowngradeError::InProgress | DowngradeError::NotInProgress => "FailedPrecondition",
        },
        Error::Auth(error) => match error {
            AuthError::UserEmpty
            | AuthError::RoleEmpty
            | AuthError::InvalidAuthManagement
            | AuthError::AuthOldRevision
            | AuthError::AuthFailed => "InvalidArgument",
            AuthError::PermissionDenied => "PermissionDenied",
            AuthError::NoPasswordUser => "Unknown",
            _ => "FailedPrecondition",
        },
    }
}
