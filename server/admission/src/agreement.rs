//! The founders of a cluster agree on the nonce of its origin.
//!
//! They cannot use Raft for this, because no member may take part in Raft without an origin. So they
//! run single-decree Paxos (Lamport, "Paxos Made Simple"), with the state of each acceptor in its
//! identity file. A founder that has an origin no longer answers; the others adopt it from there.

use std::iter;

use futures_util::future::join_all;
use quorate_ids::MemberId;
use quorate_proto::peer::{self, AgreeRequest, AgreeResponse};
use quorate_runtime::clock;
use quorate_storage::{Acceptor, Ballot, InitialData, OriginState};
use tonic::Status;

use super::{ANSWER_TIMEOUT, Admission};

impl Admission {
    /// Makes one attempt to choose `nonce` with these other founders. `round` is the highest one that
    /// earlier attempts have seen. Returns the nonce that is chosen, which may be that of another attempt.
    pub async fn agree(
        &self,
        data: InitialData,
        nonce: u64,
        others: &[MemberId],
        is_quorum: impl Fn(&[MemberId]) -> bool,
        round: &mut u64,
    ) -> Option<u64> {
        let own_id = self.member_id;
        let promised = self.directory.lock().await.identity().acceptor.promised;
        let ballot = Ballot {
            round: promised.round.max(*round).saturating_add(1),
            directory_id: self.directory_id.get(),
        };
        let mut ask = async |nonce| {
            // The own promise comes first, so that this ballot is not used again after a crash.
            let own = self.answer_ballot(data, ballot, nonce).await.ok()?;
            let ask = async |id: MemberId| Some((id, self.ask_founder(id, ballot, nonce).await?));
            let answers = join_all(others.iter().copied().map(ask)).await;
            let answers = answers.into_iter().flatten();
            let mut acceptors: Vec<(MemberId, Acceptor)> =
                iter::once((own_id, own)).chain(answers).collect();
            let rounds = acceptors
                .iter()
                .map(|(_, acceptor)| acceptor.promised.round);
            *round = rounds.fold(*round, u64::max);
            acceptors.retain(|(_, acceptor)| acceptor.promised == ballot);
            let (ids, acceptors): (Vec<MemberId>, Vec<Acceptor>) = acceptors.into_iter().unzip();
            is_quorum(&ids).then_some(acceptors)
        };
        let promises = ask(None).await?;
        let accepted = promises
            .iter()
            .filter_map(|acceptor| acceptor.accepted)
            .max();
        let nonce = accepted.map_or(nonce, |(_, nonce)| nonce);
        ask(Some(nonce)).await.map(|_| nonce)
    }

    async fn ask_founder(
        &self,
        id: MemberId,
        ballot: Ballot,
        nonce: Option<u64>,
    ) -> Option<Acceptor> {
        let request = AgreeRequest {
            ballot: Some(to_wire(ballot)),
            nonce: nonce.unwrap_or(0),
        };
        let mut rpc = self.peers.get(id)?.rpc();
        let answer = clock::timeout(ANSWER_TIMEOUT, rpc.agree(request)).await;
        let answer = answer.ok()?.ok()?.into_inner();
        Some(Acceptor {
            promised: from_wire(answer.promised?),
            accepted: answer.accepted.map(|it| (from_wire(it), answer.nonce)),
        })
    }

    /// Answers a founder that has this `data`.
    pub async fn answer_founder(
        &self,
        data: InitialData,
        request: AgreeRequest,
    ) -> Result<AgreeResponse, Status> {
        let ballot = request.ballot.map(from_wire);
        let ballot = ballot.ok_or_else(|| Status::invalid_argument("the ballot is missing"))?;
        let nonce = Some(request.nonce).filter(|nonce| *nonce != 0);
        let Acceptor { promised, accepted } = self.answer_ballot(data, ballot, nonce).await?;
        Ok(AgreeResponse {
            promised: Some(to_wire(promised)),
            accepted: accepted.map(|(ballot, _)| to_wire(ballot)),
            nonce: accepted.map_or(0, |(_, nonce)| nonce),
        })
    }

    /// Promises a ballot or accepts its nonce, unless a later one was promised. Returns what is durable.
    async fn answer_ballot(
        &self,
        data: InitialData,
        ballot: Ballot,
        nonce: Option<u64>,
    ) -> Result<Acceptor, Status> {
        let mut directory = self.directory.lock().await;
        if self.peers.origin_state() != OriginState::Undecided(data) {
            let reason = "this member has other data, or an origin";
            return Err(Status::failed_precondition(reason));
        }
        let acceptor = directory.identity().acceptor.after(ballot, nonce);
        let recorded = directory.record_acceptor(acceptor).await;
        recorded.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(acceptor)
    }
}

fn to_wire(
    Ballot {
        round,
        directory_id,
    }: Ballot,
) -> peer::Ballot {
    peer::Ballot {
        round,
        instance: directory_id,
    }
}

fn from_wire(
    peer::Ballot {
        round,
        instance: directory_id,
    }: peer::Ballot,
) -> Ballot {
    Ballot {
        round,
        directory_id,
    }
}
