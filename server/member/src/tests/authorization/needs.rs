//! The permissions that calls need according to docs/etcd/api.md §8, and the expected results.

use quorate_proto::authpb::permission::Type;

use super::users::{Standing, User};

/// The permission that a call needs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Needs {
    /// None. Even an invalid token is accepted.
    Nothing,
    /// None, but a token must be valid if there is one.
    NoBadToken,
    /// A valid token.
    Token,
    /// To be this user, or root.
    Being(&'static str),
    /// Access to keys: type, first letter, and the letter after the last.
    Keys(&'static [(Type, u8, u8)]),
    /// The same, for a stream that ends without an error if the permission is missing.
    Silently(&'static [(Type, u8, u8)]),
    /// The role `root`.
    Root,
}

/// The result of a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    Allowed,
    Denied,
    NoUser,
    BadToken,
    Ended,
}

impl Needs {
    /// Returns the expected result for `user`.
    pub(super) fn verdict(self, user: &User) -> Verdict {
        let allowed = match self {
            Self::Nothing => return Verdict::Allowed,
            Self::NoBadToken => user.standing != Standing::Forged,
            Self::Token => matches!(user.standing, Standing::User | Standing::Root),
            Self::Being(name) => user.name == name || user.standing == Standing::Root,
            Self::Keys(keys) | Self::Silently(keys) => keys
                .iter()
                .all(|&(kind, first, end)| user.may(kind, first, end)),
            Self::Root => user.standing == Standing::Root,
        };
        match user.standing {
            _ if allowed => Verdict::Allowed,
            _ if matches!(self, Self::Silently(_)) => Verdict::Ended,
            Standing::Nobody => Verdict::NoUser,
            Standing::Forged => Verdict::BadToken,
            Standing::User | Standing::Root => Verdict::Denied,
        }
    }
}

impl Verdict {
    /// Converts an error to a verdict, by its text, because some services use one code for all
    /// errors. Any other error means that the permission check has passed.
    pub(super) fn of(error: &str) -> Self {
        if error.contains("permission denied") {
            Self::Denied
        } else if error.contains("user name is empty") {
            Self::NoUser
        } else if error.contains("invalid auth token") {
            Self::BadToken
        } else if error.contains("the stream has ended") {
            Self::Ended
        } else {
            Self::Allowed
        }
    }

    /// The entry in the table.
    pub(super) fn sign(self) -> &'static str {
        match self {
            Self::Allowed => "yes",
            Self::Denied => ".",
            Self::NoUser => "login",
            Self::BadToken => "token",
            Self::Ended => "ends",
        }
    }
}
