//! The users that make the calls: one for each kind of permission.

use quorate_proto::authpb::{Permission, permission::Type};

/// A user, or a client without one.
#[derive(Clone, Copy, Debug)]
pub(super) struct User {
    /// The name, which is also the password.
    pub(super) name: &'static str,
    /// The permissions of its role: type, first letter, and the letter after the last. All keys
    /// consist of a single letter.
    pub(super) permissions: &'static [(Type, u8, u8)],
    pub(super) standing: Standing,
}

/// The credentials of a client.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// No token.
    Nobody,
    /// An invalid token.
    Forged,
    /// A valid token of a user with a role of the same name.
    User,
    /// A valid token of a user with the role `root`.
    Root,
}

/// The end of an unbounded range.
const OPEN: u8 = b'z' + 1;

/// The columns of the table.
pub(super) const USERS: &[User] = &[
    User {
        name: "nobody",
        permissions: &[],
        standing: Standing::Nobody,
    },
    User {
        name: "forged",
        permissions: &[],
        standing: Standing::Forged,
    },
    user("none", &[]),
    user("read", &[(Type::Read, b'a', b'd')]),
    user("write", &[(Type::Write, b'a', b'd')]),
    user("both", &[(Type::Readwrite, b'a', b'd')]),
    user("key", &[(Type::Readwrite, b'a', b'b')]),
    user(
        "parts",
        &[
            (Type::Read, b'a', b'c'),
            (Type::Readwrite, b'c', b'd'),
            (Type::Write, b'a', b'b'),
            (Type::Write, b'b', b'c'),
        ],
    ),
    user(
        "gap",
        &[(Type::Readwrite, b'a', b'b'), (Type::Readwrite, b'c', b'd')],
    ),
    user("all", &[(Type::Readwrite, b'a', OPEN)]),
    User {
        name: "root",
        permissions: &[],
        standing: Standing::Root,
    },
];

const fn user(name: &'static str, permissions: &'static [(Type, u8, u8)]) -> User {
    User {
        name,
        permissions,
        standing: Standing::User,
    }
}

impl User {
    /// Returns whether the user may read or write every key from `first` up to, but not including,
    /// `end`. Checks each letter separately, to be independent of the implementation under test.
    pub(super) fn may(&self, kind: Type, first: u8, end: u8) -> bool {
        self.standing == Standing::Root
            || (first..end).all(|letter| {
                self.permissions.iter().any(|&(granted, from, to)| {
                    (granted == kind || granted == Type::Readwrite) && (from..to).contains(&letter)
                })
            })
    }
}

/// Converts a permission for the request that grants it.
pub(super) fn permission(&(kind, first, end): &(Type, u8, u8)) -> Permission {
    let range_end = if end == OPEN { 0 } else { end };
    Permission {
        perm_type: kind.into(),
        key: vec![first].into(),
        range_end: vec![range_end].into(),
    }
}
