//! Types for numbers that must not be mixed up.
//!
//! ```compile_fail
//! # use quorate_ids::{Index, Term};
//! let index: Index = Term(7);
//! ```

use std::fmt;

/// Declares a number that is formatted like a `u64`.
macro_rules! number {
    ($(#[$attribute:meta])* $name:ident) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub struct $name(pub u64);

        impl $name {
            /// The number, for the core, a message or a file.
            pub const fn get(self) -> u64 {
                self.0
            }
        }

        number!(@format $name: Debug, Display, LowerHex);
    };
    (@format $name:ident: $($format:ident),*) => {
        $(impl fmt::$format for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::$format::fmt(&self.0, f)
            }
        })*
    };
}

/// Declares an ID. Messages and the core write "none" as 0.
macro_rules! id {
    ($(#[$attribute:meta])* $name:ident) => {
        number!($(#[$attribute])* $name);

        impl $name {
            /// Returns `None` for 0.
            pub fn unless_zero(number: u64) -> Option<Self> {
                (number != 0).then_some(Self(number))
            }

            /// Returns 0 for `None`.
            pub fn or_zero(id: Option<Self>) -> u64 {
                id.map_or(0, Self::get)
            }
        }
    };
}

id! {
    /// The ID of a member, as in etcd.
    MemberId
}

id! {
    /// The ID of a cluster, as in etcd.
    ClusterId
}

id! {
    /// The random number of a data directory. Files, messages and the core call it `instance`.
    DirectoryId
}

number! {
    /// A term of Raft.
    #[derive(Default)]
    Term
}

number! {
    /// The index of a log entry as the API and the state count it: the first one is 1, as in etcd, so 0 is
    /// before all entries. The log's files and openraft count from 0, in plain numbers.
    #[derive(Default)]
    Index
}

impl Term {
    /// The term after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Index {
    /// After all entries.
    pub const MAX: Self = Self(u64::MAX);

    /// The index after this one.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// How many entries follow `earlier` up to this one; 0 if it is not earlier.
    pub const fn since(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}
