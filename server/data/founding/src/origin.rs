//! The origin of a cluster's lineage, as the identity file and the messages between members have it.
//! [`lineage`](crate::lineage) has the rules.

use std::{fmt, str::FromStr};

/// Identifies a lineage. Members with different origins never exchange messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Origin {
    /// What the lineage began with.
    pub data: InitialData,
    /// A random number, which distinguishes lineages that began with the same data. Never 0.
    pub nonce: u64,
}

/// What a lineage began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum InitialData {
    /// Nothing.
    Empty,
    /// A restored state with this hash.
    Restored(u64),
    /// The log of a member that was started with `--force-new-cluster`. The number is the nonce of its
    /// previous origin, or 0 if it had none.
    Forced(u64),
    /// Unknown: a build before release 0.1.0 founded the cluster, and an upgrade added the origin.
    Upgraded,
    /// The data of a cluster of etcd. The nonce is the directory ID of the member whose log was chosen.
    Etcd,
}

/// What a member knows about the origin of its lineage.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum OriginState {
    /// It has this data, but no lineage yet.
    Undecided(InitialData),
    /// It has this origin.
    Known(Origin),
    /// Its cluster was founded by a build without origins, and it has not stored one since.
    Missing,
}

impl OriginState {
    /// Whether the member belongs to a lineage.
    pub fn has_lineage(self) -> bool {
        !matches!(self, Self::Undecided(_))
    }

    /// What the member or its lineage began with, if that is known.
    pub fn data(self) -> Option<InitialData> {
        match self {
            Self::Undecided(data) | Self::Known(Origin { data, .. }) => Some(data),
            Self::Missing => None,
        }
    }
}

/// A text does not have the form that `Display` gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an origin")]
pub struct NotAnOrigin;

pub(crate) fn number(digits: &str) -> Result<u64, NotAnOrigin> {
    u64::from_str_radix(digits, 16).map_err(|_| NotAnOrigin)
}

impl fmt::Display for InitialData {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => out.write_str("empty"),
            Self::Restored(hash) => write!(out, "restored:{hash:016x}"),
            Self::Forced(nonce) => write!(out, "forced:{nonce:016x}"),
            Self::Upgraded => out.write_str("upgraded"),
            Self::Etcd => out.write_str("etcd"),
        }
    }
}

impl FromStr for InitialData {
    type Err = NotAnOrigin;

    fn from_str(text: &str) -> Result<Self, NotAnOrigin> {
        match text.split_once(':') {
            None if text == "empty" => Ok(Self::Empty),
            None if text == "upgraded" => Ok(Self::Upgraded),
            None if text == "etcd" => Ok(Self::Etcd),
            Some(("restored", hash)) => number(hash).map(Self::Restored),
            Some(("forced", nonce)) => number(nonce).map(Self::Forced),
            _ => Err(NotAnOrigin),
        }
    }
}

/// `DATA/NONCE`, `DATA` while there is no nonce, or `none`.
impl fmt::Display for OriginState {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Undecided(data) => data.fmt(out),
            Self::Known(Origin { data, nonce }) => write!(out, "{data}/{nonce:016x}"),
            Self::Missing => out.write_str("none"),
        }
    }
}

impl FromStr for OriginState {
    type Err = NotAnOrigin;

    fn from_str(text: &str) -> Result<Self, NotAnOrigin> {
        match text.split_once('/') {
            None if text == "none" => Ok(Self::Missing),
            None => text.parse().map(Self::Undecided),
            Some((data, nonce)) => Ok(Self::Known(Origin {
                data: data.parse()?,
                nonce: number(nonce)?,
            })),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_are_read_back() {
        for text in [
            "none",
            "empty",
            "restored:00000000000000a1",
            "empty/00000000000000b2",
            "restored:00000000000000a1/00000000000000b2",
            "forced:0000000000000000/00000000000000b2",
            "upgraded/00000000000000b2",
            "etcd",
            "etcd/00000000000000b2",
        ] {
            assert_eq!(text.parse::<OriginState>().unwrap().to_string(), text);
        }
        for text in [
            "/",
            "empty/",
            "empty:1",
            "restored",
            "none/1",
            "empty/1/2",
            "ü",
        ] {
            assert_eq!(text.parse::<OriginState>(), Err(NotAnOrigin), "{text}");
        }
    }
}
