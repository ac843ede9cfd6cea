//! Carries out the probes of the [leadership machine](crate::leadership).

use std::{future, time::Duration};

use futures_util::{StreamExt as _, future::join_all, stream::FuturesUnordered};
use openraft::raft::VoteRequest;
use quorate_ids::{MemberId, Term};
use quorate_proto::peer::{self, VersionRequest};
use quorate_runtime::clock;
use quorate_storage::LogPosition;
use tonic::Code;

use super::{convert, network::Network, traffic::TracedPeer, types::Vote};
use crate::{
    leadership::{PreVote, Probe, ProbeResult, Rank},
    peers::PeerClient,
};

pub(super) async fn ask(network: &Network, probe: Probe) -> ProbeResult {
    let (peers, election_timeout) = (&network.peers, network.election_timeout);
    match probe {
        Probe::Ports(leader) => {
            (peers.others().into_iter()).for_each(PeerClient::keep_connected);
            let is_answered = match leader.and_then(|id| peers.get(id)) {
                Some(leader) => answers(&leader, election_timeout).await,
                None => true,
            };
            ProbeResult::Ports { is_answered }
        }
        Probe::Dial(leader) => {
            let is_refused = match peers.get(leader.id) {
                Some(peer) => peer.is_refused().await,
                None => false,
            };
            ProbeResult::Dial { leader, is_refused }
        }
        Probe::PreVotes {
            term,
            last,
            voters,
            timeout,
        } => {
            let asked = voters
                .into_iter()
                .map(|id| pre_vote(network, id, term, last));
            let answers = gather(asked.collect(), election_timeout, timeout).await;
            ProbeResult::PreVotes { term, answers }
        }
        Probe::Links(voters) => {
            let ask = async |id| Some((id, peers.get(id)?.neighbours(election_timeout).await));
            let links = join_all(voters.into_iter().map(ask)).await;
            ProbeResult::Links(links.into_iter().flatten().collect())
        }
    }
}

/// Waits up to `first_limit` for the first answer, however long the links are, and then up to `rest_limit` for the
/// others. So a silent member costs only that time.
async fn gather<T>(
    calls: FuturesUnordered<impl Future<Output = Option<T>>>,
    first_limit: Duration,
    rest_limit: Duration,
) -> Vec<T> {
    let mut calls = calls.filter_map(future::ready);
    let (mut answers, mut deadline) = (Vec::new(), clock::now() + first_limit);
    while let Ok(Some(answer)) = clock::timeout_at(deadline, calls.next()).await {
        answers.push(answer);
        deadline = deadline.min(clock::now() + rest_limit);
    }
    answers
}

/// Whether a member answers a call, even if with a refusal.
async fn answers(member: &PeerClient, timeout: Duration) -> bool {
    let mut rpc = member.rpc();
    match clock::timeout(timeout, rpc.version(VersionRequest {})).await {
        Ok(Err(status)) => status.code() != Code::Unavailable,
        answer => answer.is_ok(),
    }
}

async fn pre_vote(
    network: &Network,
    member_id: MemberId,
    term: Term,
    last: Option<LogPosition>,
) -> Option<PreVote> {
    let vote = Vote::new(term.next().get(), network.peers.member_id());
    let request = VoteRequest::new(vote, last.map(convert::position_to_log_id));
    let request = peer::VoteRequest {
        leader_is_gone: true,
        ..convert::vote_request_to_wire(&request)
    };
    let voter = TracedPeer::new(network.peers.clone(), member_id, network.tap.clone());
    let answer = voter.pre_vote(request).await.ok()?;
    let last = answer.last_log_id.map(convert::log_id_from_wire);
    let rank = Rank {
        last: last.as_ref().map(convert::log_position),
        has_fast_disk: !answer.has_slow_disk,
        member_id,
    };
    let is_granted = answer.granted;
    Some(PreVote { rank, is_granted })
}
