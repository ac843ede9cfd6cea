//! Maps every error to etcd's gRPC code and exact text. Clients match on both.

use quorate_auth::{JwtError, PasswordError};
use quorate_core::{
    Error, auth::AuthError, escape, members::MemberError, quota::QuotaError,
    version::DowngradeError,
};
use quorate_node::NodeError;
use quorate_proto::refusal::{PREFIX_KEY, Refusal};
use quorate_storage::Unreadable;
use tonic::{Code, Status};

/// What to do if a damaged value is not repaired.
pub(super) const LOST_VALUE_REMEDY: &str =
    "if no member has it, overwrite or delete the key, and then compact at the current revision";

/// What to do if a prefix is full.
const FULL_PREFIX_REMEDY: &str = "raise it with `quorate quota set PREFIX SIZE`; or delete keys there and compact the \
                                  history, after which no earlier change can be undone";

/// Why a call failed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApiError {
    /// The node or the core rejected the request.
    Node(NodeError),
    /// An undefined sort order or sort target.
    InvalidSortOption,
    /// The target of a downgrade is not a version.
    BadDowngradeVersion,
    /// A request to downgrade to etcd 3.6. It is refused, because etcd cannot read the files of Quorate.
    NoDowngrade,
    /// An action that Downgrade does not know.
    UnknownMethod,
    /// `client-api-version` metadata that is not UTF-8.
    InvalidClientApiVersion,
    /// A range stream with an unsupported sort order.
    RangeStreamSorted,
    /// A range stream with a revision filter.
    RangeStreamFiltered,
    /// Invalid peer URLs for a member.
    BadMemberUrls,
    /// A request to a learner that only voters answer. The code depends on the client.
    NotSupportedForLearner(Code),
    /// A downgrade before the cluster has a version. The code depends on the client.
    NoClusterVersion(Code),
    /// A token that is invalid or has expired.
    InvalidAuthToken,
    /// A request to grant a permission, without the permission.
    PermissionNotGiven,
    /// A new user or role whose name no snapshot can hold.
    NameTooLong,
    /// A password of more than 72 bytes.
    PasswordTooLong,
    /// A `hashedPassword` that is no hash of bcrypt in Base64.
    InvalidPasswordHash,
    /// A change of root's password, which the next start of the member with this name would undo.
    RootPasswordInFile(Box<str>),
    /// A login at a member that can only verify tokens.
    VerifyOnly,
    /// The system returned no random numbers, or signing failed.
    TokenUnavailable,
    /// Other responses use all memory below `--memory-limit`.
    NoMemory,
    /// The member sends as many snapshots as it may.
    TooManySnapshots,
    /// A response that is too large for a gRPC message.
    ResponseTooLarge,
}

impl From<NodeError> for ApiError {
    fn from(error: NodeError) -> Self {
        Self::Node(error)
    }
}

impl From<Error> for ApiError {
    fn from(error: Error) -> Self {
        Self::Node(NodeError::Refused(error))
    }
}

/// Values are read only after the permission for their keys was checked, so the error may name the key.
impl From<Unreadable> for ApiError {
    fn from(value: Unreadable) -> Self {
        Self::Node(value.into())
    }
}

impl From<AuthError> for ApiError {
    fn from(error: AuthError) -> Self {
        Error::from(error).into()
    }
}

impl From<PasswordError> for ApiError {
    fn from(error: PasswordError) -> Self {
        match error {
            PasswordError::TooLong => Self::PasswordTooLong,
            PasswordError::InvalidHash => Self::InvalidPasswordHash,
            PasswordError::Busy => NodeError::TooManyRequests.into(),
            PasswordError::NoEntropy => Self::TokenUnavailable,
        }
    }
}

impl From<JwtError> for ApiError {
    fn from(error: JwtError) -> Self {
        match error {
            JwtError::VerifyOnly => Self::VerifyOnly,
            JwtError::Signing => Self::TokenUnavailable,
        }
    }
}

impl From<ApiError> for Status {
    fn from(error: ApiError) -> Self {
        let (code, text) = code_and_text(&error);
        match error {
            ApiError::Node(NodeError::DamagedValue(value)) => {
                let value = value.name();
                Self::new(code, format!("{text}; it is {value}; {LOST_VALUE_REMEDY}"))
            }
            ApiError::Node(NodeError::PrefixFull(prefix)) => {
                let text = format!("{text}: {}; {FULL_PREFIX_REMEDY}", escape(&prefix));
                let mut status = Refusal::PrefixFull.mark(Self::new(code, text));
                let prefix = tonic::metadata::MetadataValue::from_bytes(&prefix);
                status.metadata_mut().insert_bin(PREFIX_KEY, prefix);
                status
            }
            ApiError::Node(NodeError::TooManyDeletions { keys_max }) => {
                let remedy = format!(
                    "delete at most {keys_max} keys at a time, with longer prefixes or `etcdctl del FIRST END`, \
                     and run `etcdctl compact --physical REVISION` with the current revision after each part"
                );
                Self::new(code, format!("{text}; {remedy}"))
            }
            ApiError::RootPasswordInFile(member) => {
                let remedy = "change that file on all members that have the flag, and restart them";
                Self::new(code, format!("{text} of the member {member:?}; {remedy}"))
            }
            _ => Self::new(code, text),
        }
    }
}

/// Returns the gRPC status for an error of the node.
pub fn status(error: NodeError) -> Status {
    ApiError::Node(error).into()
}

const NO_DOWNGRADE: &str = "etcdserver: Quorate has no downgrade; to move to any release of etcd, restore a snapshot with \
                            its etcdutl; to report an older version, start the members with --report-version=3.5.30";

fn code_and_text(error: &ApiError) -> (Code, &'static str) {
    match error {
        ApiError::Node(NodeError::Refused(error)) => of_core(*error),
        ApiError::Node(error) => of_node(error),
        ApiError::InvalidSortOption => (Code::InvalidArgument, "etcdserver: invalid sort option"),
        ApiError::BadDowngradeVersion => (
            Code::InvalidArgument,
            "etcdserver: wrong downgrade target version format",
        ),
        ApiError::NoDowngrade => (Code::FailedPrecondition, NO_DOWNGRADE),
        ApiError::UnknownMethod => (Code::Unknown, "etcdserver: unknown method"),
        ApiError::InvalidClientApiVersion => (
            Code::InvalidArgument,
            "etcdserver: invalid client api version",
        ),
        ApiError::RangeStreamSorted => (
            Code::Unimplemented,
            "RangeStream does not support custom sort orders",
        ),
        ApiError::RangeStreamFiltered => (
            Code::Unimplemented,
            "RangeStream does not support revision filters",
        ),
        ApiError::BadMemberUrls => (
            Code::InvalidArgument,
            "etcdserver: given member URLs are invalid",
        ),
        ApiError::NotSupportedForLearner(code) => {
            (*code, "etcdserver: rpc not supported for learner")
        }
        ApiError::NoClusterVersion(code) => {
            (*code, of_downgrade(DowngradeError::NoClusterVersion).1)
        }
        ApiError::InvalidAuthToken => (Code::Unauthenticated, "etcdserver: invalid auth token"),
        ApiError::PermissionNotGiven => (Code::InvalidArgument, "etcdserver: permission not given"),
        ApiError::NameTooLong => (
            Code::InvalidArgument,
            "quorate: the name of a user or role may have at most 32768 bytes; choose a shorter one",
        ),
        ApiError::InvalidPasswordHash => (
            Code::InvalidArgument,
            "quorate: hashedPassword must be a hash of bcrypt, encoded in Base64; or send the password itself",
        ),
        ApiError::RootPasswordInFile(_) => (
            Code::FailedPrecondition,
            "quorate: root's password comes from the --root-password-file",
        ),
        // These texts come from etcd's inner layers, which do not assign a code.
        ApiError::PasswordTooLong => (Code::Unknown, "bcrypt: password length exceeds 72 bytes"),
        ApiError::VerifyOnly => (
            Code::Unknown,
            "auth: token signing attempted with verify-only key",
        ),
        ApiError::TokenUnavailable => (Code::Internal, "quorate: cannot create a token"),
        ApiError::NoMemory => (
            Code::ResourceExhausted,
            "quorate: no memory for the response; read fewer keys at once, or raise --memory-limit",
        ),
        ApiError::TooManySnapshots => (
            Code::ResourceExhausted,
            "quorate: too many snapshots at once; stop clients that hang, or ask another member",
        ),
        ApiError::ResponseTooLarge => (
            Code::Unknown,
            "quorate: the request was executed, but its response is larger than 4 GiB",
        ),
    }
}

fn of_core(error: Error) -> (Code, &'static str) {
    match error {
        Error::KeyNotProvided => (Code::InvalidArgument, "etcdserver: key is not provided"),
        Error::KeyNotFound => (Code::InvalidArgument, "etcdserver: key not found"),
        Error::ValueProvided => (Code::InvalidArgument, "etcdserver: value is provided"),
        Error::LeaseProvided => (Code::InvalidArgument, "etcdserver: lease is provided"),
        Error::TooManyOps => (
            Code::InvalidArgument,
            "etcdserver: too many operations in txn request",
        ),
        Error::TooManyTxnKeys => (
            Code::InvalidArgument,
            "etcdserver: transaction reads too many keys",
        ),
        Error::DuplicateKey => (
            Code::InvalidArgument,
            "etcdserver: duplicate key given in txn request",
        ),
        Error::Compacted => (
            Code::OutOfRange,
            "etcdserver: mvcc: required revision has been compacted",
        ),
        Error::FutureRevision => (
            Code::OutOfRange,
            "etcdserver: mvcc: required revision is a future revision",
        ),
        Error::LeaseNotFound => (Code::NotFound, "etcdserver: requested lease not found"),
        Error::LeaseExists => (Code::FailedPrecondition, "etcdserver: lease already exists"),
        Error::LeaseTtlTooLarge => (Code::OutOfRange, "etcdserver: too large lease TTL"),
        Error::NoSpace => (
            Code::ResourceExhausted,
            "etcdserver: mvcc: database space exceeded",
        ),
        Error::Corrupt => (Code::DataLoss, "etcdserver: corrupt cluster"),
        Error::Member(error) => of_members(error),
        Error::Auth(error) => of_auth(error),
        Error::Downgrade(error) => of_downgrade(error),
        Error::Quota(error) => of_quota(error),
    }
}

/// Not part of etcd's API, like the errors below.
const FULL_PREFIX: (Code, &str) = (Code::ResourceExhausted, Refusal::PrefixFull.text());

fn of_quota(error: QuotaError) -> (Code, &'static str) {
    match error {
        QuotaError::InvalidPrefix => (
            Code::InvalidArgument,
            "quorate: the prefix of a quota must have 1 to 1024 bytes; for all keys, use --quota-backend-bytes",
        ),
        QuotaError::ZeroLimit => (
            Code::InvalidArgument,
            "quorate: the limit of a quota must not be 0; for no limit, delete the quota",
        ),
        QuotaError::TooMany => (
            Code::FailedPrecondition,
            "quorate: there may be at most 256 quotas; delete another one first",
        ),
        QuotaError::NotFound => (
            Code::NotFound,
            "quorate: this prefix has no quota; see `quorate quota list`",
        ),
        QuotaError::Full(_) => FULL_PREFIX,
    }
}

fn of_members(error: MemberError) -> (Code, &'static str) {
    let failed_precondition = |text| (Code::FailedPrecondition, text);
    match error {
        MemberError::NotFound => (Code::NotFound, "etcdserver: member not found"),
        MemberError::IdExists => failed_precondition("etcdserver: member ID already exist"),
        MemberError::PeerUrlExists => failed_precondition("etcdserver: Peer URLs already exists"),
        MemberError::NotLearner => {
            failed_precondition("etcdserver: can only promote a learner member")
        }
        MemberError::LearnerNotReady => failed_precondition(
            "etcdserver: can only promote a learner member which is in sync with leader",
        ),
        MemberError::TooManyLearners => {
            failed_precondition("etcdserver: too many learner members in cluster")
        }
        // etcd intends FAILED_PRECONDITION, but loses the code on the way to the client.
        MemberError::NotEnoughStarted => (
            Code::Unknown,
            "etcdserver: re-configuration failed due to not enough started members",
        ),
        MemberError::Unhealthy => (Code::Unavailable, "etcdserver: unhealthy cluster"),
        // Not part of etcd's API.
        MemberError::IsRunning => failed_precondition("the member to be replaced is running"),
    }
}

fn of_downgrade(error: DowngradeError) -> (Code, &'static str) {
    match error {
        DowngradeError::InvalidTarget => (
            Code::InvalidArgument,
            "etcdserver: invalid downgrade target version",
        ),
        DowngradeError::InProgress => (
            Code::FailedPrecondition,
            "etcdserver: cluster has a downgrade job in progress",
        ),
        DowngradeError::NotInProgress => (
            Code::FailedPrecondition,
            "etcdserver: no inflight downgrade job",
        ),
        DowngradeError::NoClusterVersion => (
            Code::Unavailable,
            "etcdserver: cluster version not found during downgrade",
        ),
    }
}

fn of_auth(error: AuthError) -> (Code, &'static str) {
    let failed_precondition = |text| (Code::FailedPrecondition, text);
    let invalid = |text| (Code::InvalidArgument, text);
    match error {
        AuthError::RootUserNotFound => failed_precondition("etcdserver: root user does not exist"),
        AuthError::RootRoleNotGranted => {
            failed_precondition("etcdserver: root user does not have root role")
        }
        AuthError::UserExists => failed_precondition("etcdserver: user name already exists"),
        AuthError::UserEmpty => invalid("etcdserver: user name is empty"),
        AuthError::UserNotFound => failed_precondition("etcdserver: user name not found"),
        AuthError::RoleExists => failed_precondition("etcdserver: role name already exists"),
        AuthError::RoleNotFound => failed_precondition("etcdserver: role name not found"),
        AuthError::RoleEmpty => invalid("etcdserver: role name is empty"),
        AuthError::RoleNotGranted => {
            failed_precondition("etcdserver: role is not granted to the user")
        }
        AuthError::PermissionNotGranted => {
            failed_precondition("etcdserver: permission is not granted to the role")
        }
        AuthError::PermissionDenied => (Code::PermissionDenied, "etcdserver: permission denied"),
        AuthError::InvalidAuthManagement => invalid("etcdserver: invalid auth management"),
        AuthError::AuthOldRevision => invalid("etcdserver: revision of auth store is old"),
        AuthError::AuthNotEnabled => {
            failed_precondition("etcdserver: authentication is not enabled")
        }
        AuthError::AuthFailed => {
            invalid("etcdserver: authentication failed, invalid user ID or password")
        }
        // This text comes from etcd's inner layers, which do not assign a code.
        AuthError::NoPasswordUser => (
            Code::Unknown,
            "auth: authentication failed, password was given for no password user",
        ),
    }
}

fn of_node(error: &NodeError) -> (Code, &'static str) {
    match error {
        NodeError::Refused(error) => of_core(*error),
        NodeError::NoLeader => (Code::Unavailable, "etcdserver: no leader"),
        NodeError::NotProposed => (Code::DeadlineExceeded, "context deadline exceeded"),
        NodeError::Timeout => (Code::Unavailable, "etcdserver: request timed out"),
        NodeError::LeaderFailed => (
            Code::Unavailable,
            "etcdserver: request timed out, possibly due to previous leader failure",
        ),
        NodeError::DiskFull => (
            Code::Unavailable,
            "quorate: the disk of this member is full; use another member, and free space here",
        ),
        NodeError::DamagedValue(_) => (
            Code::Unavailable,
            "quorate: a value is damaged on this member's disk, and was not repaired yet; try another member, but a write may have taken effect",
        ),
        NodeError::PrefixFull(_) => FULL_PREFIX,
        NodeError::TooManyValues => (
            Code::InvalidArgument,
            "quorate: the transaction would compare more than 256 MiB of values; compare fewer keys, or their revisions",
        ),
        NodeError::TooManyDeletions { .. } => (
            Code::ResourceExhausted,
            "quorate: the delete needs more memory than --memory-limit leaves, and nothing was deleted",
        ),
        NodeError::TooLarge => (Code::InvalidArgument, "etcdserver: request is too large"),
        // etcd intends RESOURCE_EXHAUSTED, but loses the code on the way to the client.
        NodeError::TooManyRequests => (Code::Unknown, "etcdserver: too many requests"),
        // Not part of etcd's API.
        NodeError::NotSupported => (
            Code::FailedPrecondition,
            "not supported before all members are upgraded",
        ),
        NodeError::NotLeader => (Code::FailedPrecondition, "etcdserver: not leader"),
        NodeError::BadLeaderTransferee => (
            Code::FailedPrecondition,
            "etcdserver: bad leader transferee",
        ),
        NodeError::LeaderTransferTimeout => (
            Code::Unknown,
            "etcdserver: request timed out, leader transfer took too long",
        ),
        NodeError::Stopped => (Code::Unavailable, "etcdserver: server stopped"),
    }
}

#[cfg(test)]
mod tests;
