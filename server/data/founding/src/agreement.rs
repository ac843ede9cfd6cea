//! The founders of a cluster agree on the nonce of its origin.
//!
//! They cannot use Raft for this, because no member may take part in Raft without an origin. So they
//! run single-decree Paxos (Lamport, "Paxos Made Simple"), with the state of each acceptor in its
//! identity file. A founder that has an origin no longer answers; the others adopt it from there.

use std::{fmt, str::FromStr};

use quorate_core::members::majority;
use quorate_ids::{DirectoryId, MemberId};

use crate::{InitialData, NotAnOrigin, Origin, OriginState, origin::number};

/// Orders the attempts of founders to agree on a nonce.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Ballot {
    /// Higher than that of all earlier attempts that the founder knows; at least 1.
    pub round: u64,
    /// The ID of its data directory, which makes the ballot unique.
    pub directory_id: u64,
}

/// What a founder has answered in these attempts: the state of an acceptor in Paxos.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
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

/// Sets of voters. A quorum has a majority of each.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Quorum(pub(crate) Vec<Vec<MemberId>>);

impl Quorum {
    pub(crate) fn is_among(&self, ids: &[MemberId]) -> bool {
        self.0.iter().all(|voters| {
            let present = voters.iter().filter(|id| ids.contains(id));
            present.count() >= majority(voters.len())
        })
    }
}

/// An agreement that a founder is to start.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Agreement {
    pub(crate) data: InitialData,
    pub(crate) directory_id: DirectoryId,
    pub(crate) others: Vec<MemberId>,
    pub(crate) quorum: Quorum,
}

/// One attempt to agree. Its request goes to the founder itself, and only when that answer is durable to
/// the [others](Self::others). So a ballot is not used again after a crash.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Attempt {
    agreement: Agreement,
    request: Request,
    /// The nonce to propose if no acceptor has accepted another one.
    nonce: u64,
}

/// Asks a founder to promise a ballot, or to accept its nonce.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Request {
    /// The data of the asking founder.
    pub data: InitialData,
    /// Its ballot.
    pub ballot: Ballot,
    /// The nonce to accept.
    pub nonce: Option<u64>,
}

/// What follows from the answers to a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// Send the next request.
    Continue(Attempt),
    /// This origin is chosen. Its nonce may be that of another attempt.
    Chosen(OriginState),
    /// The next attempt needs a round above this one.
    Failed {
        /// The highest round in the answers.
        round: u64,
    },
}

impl Agreement {
    /// Begins an attempt for `nonce`. `round` is the highest one that the founder has promised or seen.
    pub fn attempt(self, nonce: u64, round: u64) -> Attempt {
        debug_assert_ne!(nonce, 0, "0 stands for no nonce in messages");
        let ballot = Ballot {
            round: round.saturating_add(1),
            directory_id: self.directory_id.get(),
        };
        let request = Request {
            data: self.data,
            ballot,
            nonce: None,
        };
        Attempt {
            agreement: self,
            request,
            nonce,
        }
    }
}

impl Attempt {
    /// The request to send.
    pub fn request(&self) -> Request {
        self.request
    }

    /// The other founders to ask.
    pub fn others(&self) -> &[MemberId] {
        &self.agreement.others
    }

    /// Handles the answers that have arrived, including that of the founder itself.
    pub fn answered(mut self, answers: &[(MemberId, Acceptor)]) -> Outcome {
        let agreeing = answers
            .iter()
            .filter(|(_, it)| it.promised == self.request.ballot);
        let ids: Vec<MemberId> = agreeing.clone().map(|(id, _)| *id).collect();
        if !self.agreement.quorum.is_among(&ids) {
            let rounds = answers.iter().map(|(_, it)| it.promised.round);
            let round = rounds.fold(self.request.ballot.round, u64::max);
            return Outcome::Failed { round };
        }
        if let Request {
            data,
            nonce: Some(nonce),
            ..
        } = self.request
        {
            return Outcome::Chosen(OriginState::Known(Origin { data, nonce }));
        }
        let accepted = agreeing.filter_map(|(_, it)| it.accepted).max();
        self.request.nonce = Some(accepted.map_or(self.nonce, |(_, nonce)| nonce));
        Outcome::Continue(self)
    }
}

impl Request {
    /// Returns the answer of a founder, which must be durable before it is sent. There is none if the
    /// founder has other data, or an origin.
    ///
    /// `noted` are its own directory ID and those that it has recorded. It has recorded that of the asking
    /// founder, unless it has lost its directory since, and with it its promises. In a takeover, no
    /// introduction comes before the agreement.
    pub fn answer(
        self,
        own: OriginState,
        mut noted: impl Iterator<Item = DirectoryId>,
        acceptor: Acceptor,
    ) -> Option<Acceptor> {
        let is_known =
            self.data == InitialData::Etcd || noted.any(|it| it.get() == self.ballot.directory_id);
        let takes_part = is_known && own == OriginState::Undecided(self.data);
        takes_part.then(|| acceptor.after(self.ballot, self.nonce))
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
