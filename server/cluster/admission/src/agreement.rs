//! Sends and answers the requests of the founders' [agreement](quorate_founding::agreement).

use futures_util::future::join_all;
use quorate_founding::{
    InitialData, OriginState,
    agreement::{Acceptor, Agreement, Ballot, Outcome, Request},
};
use quorate_ids::MemberId;
use quorate_proto::peer::{self, AgreeRequest, AgreeResponse};
use quorate_runtime::clock;
use tonic::Status;

use super::{ANSWER_TIMEOUT, Admission};

impl Admission {
    /// Makes one attempt to choose `nonce`. `round` is the highest one that earlier attempts have seen.
    /// Returns the origin that is chosen.
    pub async fn agree(
        &self,
        agreement: Agreement,
        nonce: u64,
        round: &mut u64,
    ) -> Option<OriginState> {
        let promised = self.directory.lock().await.identity().acceptor.promised;
        let mut attempt = agreement.attempt(nonce, promised.round.max(*round));
        loop {
            let request = attempt.request();
            let own = (self.member_id, self.accept(request).await.ok()?);
            let ask = async |id: MemberId| Some((id, self.ask_founder(id, request).await?));
            let answers = join_all(attempt.others().iter().copied().map(ask)).await;
            let answers: Vec<_> = answers.into_iter().flatten().chain([own]).collect();
            match attempt.answered(&answers) {
                Outcome::Continue(next) => attempt = next,
                Outcome::Chosen(origin) => return Some(origin),
                Outcome::Failed { round: highest } => {
                    *round = highest;
                    return None;
                }
            }
        }
    }

    async fn ask_founder(&self, id: MemberId, request: Request) -> Option<Acceptor> {
        let request = AgreeRequest {
            ballot: Some(to_wire(request.ballot)),
            nonce: request.nonce.unwrap_or(0),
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
        let Acceptor { promised, accepted } = self
            .accept(Request {
                data,
                ballot,
                nonce,
            })
            .await?;
        Ok(AgreeResponse {
            promised: Some(to_wire(promised)),
            accepted: accepted.map(|(ballot, _)| to_wire(ballot)),
            nonce: accepted.map_or(0, |(_, nonce)| nonce),
        })
    }

    /// Returns the answer of this member, when it is durable.
    async fn accept(&self, request: Request) -> Result<Acceptor, Status> {
        let mut directory = self.directory.lock().await;
        let identity = directory.identity();
        let noted = identity
            .founders
            .values()
            .copied()
            .chain([self.directory_id]);
        let acceptor = request.answer(self.origin_state(), noted, identity.acceptor);
        let refusal = || {
            Status::failed_precondition(
                "this member has different data, belongs to a cluster already, or has a new directory",
            )
        };
        let acceptor = acceptor.ok_or_else(refusal)?;
        let recorded = directory.record_acceptor(acceptor).await;
        recorded.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(acceptor)
    }
}

fn to_wire(ballot: Ballot) -> peer::Ballot {
    let (round, instance) = (ballot.round, ballot.directory_id);
    peer::Ballot { round, instance }
}

fn from_wire(wire: peer::Ballot) -> Ballot {
    let (round, directory_id) = (wire.round, wire.instance);
    Ballot {
        round,
        directory_id,
    }
}
