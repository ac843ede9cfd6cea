//! The origin of a cluster's lineage, as the identity file and the messages between members have it.
//! `server/admission/src/origin.rs` has the rules.

use std::{fmt, str::FromStr};

/// Identifies a lineage. Members with different origins never exchange messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Origin {
    /// What the lineage began with.
    pub data: InitialData,
    /// A random number, which distinguishes lineages that began with the same data. Never 0.
    pub nonce: u64,
}

/// What a lineage began with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InitialData {
    /// Nothing.
    Empty,
    /// A restored state with this hash.
    Restored(u64),
    /// The log of a member that was started with `--force-new-cluster`. The number is the nonce of its
    /// previous origin, or 0 if it had none.
    Forced(u64),
    /// Unknown: an earlier release founded the cluster, and an upgrade added the origin.
    Upgraded,
    /// The data of a cluster of etcd. The nonce is the directory ID of the member whose log was chosen.
    Etcd,
}

/// What a member knows about the origin of its lineage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OriginState {
    /// It has this data, but no lineage yet.
    Undecided(InitialData),
    /// It has this origin.
    Known(Origin),
    /// Its cluster was founded by a release without origins, and it has not stored one since.
    Missing,
}

/// Orders the attempts of founders to agree on a nonce.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ballot {
    /// Higher than that of all earlier attempts that the founder knows; at least 1.
    pub round: u64,
    /// The ID of its data directory, which makes the ballot unique.
    pub directory_id: u64,
}

/// What a founder has answered in these attempts: the state of an acceptor in Paxos.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Acceptor {
    /// It accepts nothing from an earlier ballot.
    pub promised: Ballot,
    /// The last ballot that it has accepted, with its nonce.
    pub accepted: Option<(Ballot, u64)>,
}

impl Acceptor {
    /// Returns the state after a request to promise `ballot`, or to accept its `nonce`. The request
    /// has succeeded if [`Self::promised`] is `ballot` afterwards.
    pub fn after(self, ballot: Ballot, nonce: Option<u64>) -> Self {
        match ballot < self.promised {
            true => self,
            false => Self {
                promised: ballot,
                accepted: nonce.map(|nonce| (ballot, nonce)).or(self.accepted),
            },
        }
    }
}

/// A text does not have the form that `Display` gives it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not an origin")]
pub struct NotAnOrigin;

fn number(digits: &str) -> Result<u64, NotAnOrigin> {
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

/// Also accepts the empty text, which is what releases without origins send.
impl FromStr for OriginState {
    type Err = NotAnOrigin;

    fn from_str(text: &str) -> Result<Self, NotAnOrigin> {
        match text.split_once('/') {
            None if ["", "none"].contains(&text) => Ok(Self::Missing),
            None => text.parse().map(Self::Undecided),
            Some((data, nonce)) => Ok(Self::Known(Origin {
                data: data.parse()?,
                nonce: number(nonce)?,
            })),
        }
    }
}

/// Round and directory ID of the promised ballot, and then those of the accepted one with its nonce.
impl fmt::Display for Acceptor {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Ballot {
            round,
            directory_id,
        } = self.promised;
        write!(out, "{round:x} {directory_id:016x}")?;
        match self.accepted {
            Some((
                Ballot {
                    round,
                    directory_id,
                },
                nonce,
            )) => {
                write!(out, " {round:x} {directory_id:016x} {nonce:016x}")
            }
            None => Ok(()),
        }
    }
}

impl FromStr for Acceptor {
    type Err = NotAnOrigin;

    fn from_str(text: &str) -> Result<Self, NotAnOrigin> {
        let numbers: Result<Vec<u64>, _> = text.split(' ').map(number).collect();
        let ballot = |round, directory_id| Ballot {
            round,
            directory_id,
        };
        let (promised, accepted) = match numbers?[..] {
            [a, b] => (ballot(a, b), None),
            [a, b, c, d, nonce] => (ballot(a, b), Some((ballot(c, d), nonce))),
            _ => return Err(NotAnOrigin),
        };
        Ok(Self { promised, accepted })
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

    #[test]
    fn a_promise_excludes_earlier_ballots_and_keeps_what_was_accepted() {
        let ballot = |round, directory_id| Ballot {
            round,
            directory_id,
        };
        let promised = Acceptor::default().after(ballot(1, 9), None);
        assert_eq!(promised.after(ballot(1, 8), Some(5)), promised);
        let accepted = promised.after(ballot(1, 9), Some(6));
        let later = accepted.after(ballot(2, 1), None);
        assert_eq!(later.promised, ballot(2, 1));
        assert_eq!(later.accepted, Some((ballot(1, 9), 6)));
        for acceptor in [promised, later] {
            assert_eq!(acceptor.to_string().parse(), Ok(acceptor));
        }
    }
}
