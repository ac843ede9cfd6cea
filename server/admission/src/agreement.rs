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
use quorate_storage::{Ballot, InitialData, Pledge, Provenance};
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
        let promised = self.directory.lock().await.identity().pledge.promised;
        let ballot = Ballot {
            round: promised.round.max(*round).saturating_add(1),
            instance: self.directory_id.get(),
        };
        let mut ask = async |nonce| {
            // The own promise comes first, so that this ballot is not used again after a crash.
            let own = self.pledge(data, ballot, nonce).await.ok()?;
            let ask = async |id: MemberId| Some((id, self.ask_founder(id, ballot, nonce).await?));
            let answers = join_all(others.iter().copied().map(ask)).await;
            let answers = answers.into_iter().flatten();
            let mut pledges: Vec<(MemberId, Pledge)> =
                iter::once((own_id, own)).chain(answers).collect();
            let rounds = pledges.iter().map(|(_, pledge)| pledge.promised.round);
            *round = rounds.fold(*round, u64::max);
            pledges.retain(|(_, pledge)| pledge.promised == ballot);
            let (ids, pledges): (Vec<MemberId>, Vec<Pledge>) = pledges.into_iter().unzip();
            is_quorum(&ids).then_some(pledges)
        };
        let promises = ask(None).await?;
        let accepted = promises.iter().filter_map(|pledge| pledge.accepted).max();
        let nonce = accepted.map_or(nonce, |(_, nonce)| nonce);
        ask(Some(nonce)).await.map(|_| nonce)
    }

    async fn ask_founder(
        &self,
        id: MemberId,
        ballot: Ballot,
        nonce: Option<u64>,
    ) -> Option<Pledge> {
        let request = AgreeRequest {
            ballot: Some(to_wire(ballot)),
            nonce: nonce.unwrap_or(0),
        };
        let mut rpc = self.peers.get(id)?.rpc();
        let answer = clock::timeout(ANSWER_TIMEOUT, rpc.agree(request)).await;
        let answer = answer.ok()?.ok()?.into_inner();
        Some(Pledge {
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
        let Pledge { promised, accepted } = self.pledge(data, ballot, nonce).await?;
        Ok(AgreeResponse {
            promised: Some(to_wire(promised)),
            accepted: accepted.map(|(ballot, _)| to_wire(ballot)),
            nonce: accepted.map_or(0, |(_, nonce)| nonce),
        })
    }

    /// Promises a ballot or accepts its nonce, unless a later one was promised. Returns what is durable.
    async fn pledge(
        &self,
        data: InitialData,
        ballot: Ballot,
        nonce: Option<u64>,
    ) -> Result<Pledge, Status> {
        let mut directory = self.directory.lock().await;
        if self.peers.provenance() != Provenance::Undecided(data) {
            let reason = "this member has other data, or an origin";
            return Err(Status::failed_precondition(reason));
        }
        let pledge = directory.identity().pledge.after(ballot, nonce);
        let recorded = directory.record_pledge(pledge).await;
        recorded.map_err(|error| Status::unavailable(error.to_string()))?;
        Ok(pledge)
    }
}

fn to_wire(Ballot { round, instance }: Ballot) -> peer::Ballot {
    peer::Ballot { round, instance }
}

fn from_wire(peer::Ballot { round, instance }: peer::Ballot) -> Ballot {
    Ballot { round, instance }
}
