//! Handles Raft calls from other members.

use std::{
    future,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use openraft::raft::AppendError;
use quorate_ids::{Index, Term};
use quorate_proto::peer::{self, snapshot_request::Part};
use quorate_runtime::clock;
use quorate_storage::Progress;
use tonic::Status;

use super::{
    applier::Raft,
    convert,
    divergence::Verdict,
    merging::Merger,
    network::Network,
    snapshot::receive::{self, Receiver},
    workarounds,
};
use crate::{
    leadership::{Event, LeaderNote, LeaderRequest, PreVoteRequest},
    peers::PeersMetrics,
    replica::HashMark,
};

/// Handles Raft calls from other members.
#[derive(Clone)]
pub(super) struct RaftService {
    pub(super) raft: Raft,
    pub(super) network: Arc<Network>,
    pub(super) snapshots: Receiver,
    pub(super) verdict: Verdict,
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

impl RaftService {
    /// Appends the entries of each request, and answers in order. A broken or malformed request
    /// stream ends the answers, and so does one that contradicts committed entries.
    ///
    /// A request of an earlier term is refused here, because openraft would use its commit index. If
    /// the cluster has lost that entry, a new leader would apply its own entries as the committed ones.
    pub(super) fn append(
        &self,
        requests: impl Stream<Item = Result<peer::AppendRequest, Status>> + Unpin + Send + 'static,
    ) -> BoxStream<'static, Result<peer::AppendResponse, Status>> {
        let (higher_vote, merger) = (Arc::new(OnceLock::new()), Merger::default());
        let requests = merger.merge(requests);
        let parts = (requests, self.clone(), higher_vote.clone(), None);
        let requests = stream::unfold(parts, |parts| async move {
            let (mut requests, service, higher_vote, open) = parts;
            let request = requests.next().await?;
            let durable = request.leader_durable.map(convert::log_id_from_wire);
            let network = &service.network;
            let mut applied = Index(0);
            if let Some(mark) = request.applied.map(HashMark::from) {
                network.replica.running_hash.compare(mark);
                applied = mark.index;
            }
            let note = LeaderNote {
                majority_sync: Duration::from_micros(request.majority_sync_us),
                commit_stall: Duration::from_millis(request.commit_stall_ms),
            };
            let request = convert::append_from_wire(request).ok()?;
            let entries = request.entries.iter().map(|entry| entry.log_id);
            let others = [request.prev_log_id, request.leader_commit, durable];
            let ids = entries.chain(others.into_iter().flatten());
            let (verdict, log) = (&service.verdict, &network.log_store);
            verdict.check_leader(log, &request.vote, ids).ok()?;
            let leader = request.vote.leader_id;
            let term = convert::term_of_vote(&request.vote);
            let open = open.unwrap_or_else(|| network.machine.open_stream(term));
            let progress = Progress {
                term,
                last: durable.as_ref().map(convert::log_position),
            };
            network.acknowledged.note(leader.voted_for, progress);
            let later_vote = (log.saved_vote()).filter(|own| convert::term_of_vote(own) > term);
            let committed = request.leader_commit.as_ref();
            network.machine.record(Event::Heard(LeaderRequest {
                term,
                is_from_replaced_leader: later_vote.is_some(),
                committed: committed.map_or(Index(0), convert::entry_index),
                applied,
                note,
            }));
            if let Some(own) = later_vote {
                higher_vote.get_or_init(|| own);
                return None;
            }
            Some((request, (requests, service, higher_vote, Some(open))))
        });
        let refusal = stream::once(async move { higher_vote.get().copied() })
            .filter_map(future::ready)
            .map(|own| Ok(Err(AppendError::HigherVote(own))));
        let answers = self.raft.stream_append(Box::pin(requests)).chain(refusal);
        let machine = self.network.machine.clone();
        let to_wire = move |answer: Result<_, _>| {
            let report = machine.lock().report(clock::now());
            Ok(peer::AppendResponse {
                sync_us: convert::micros(report.sync),
                received_bytes: report.received_bytes,
                cannot_store: report.cannot_store,
                is_cut_off: report.is_cut_off,
                candidacy: Some(report.candidacy),
                ..convert::appended_to_wire(answer.map_err(stopped)?)
            })
        };
        merger.split(answers.map(to_wire))
    }

    /// Handles a request for this member's vote.
    pub(super) async fn vote(
        &self,
        request: peer::VoteRequest,
    ) -> Result<peer::VoteResponse, Status> {
        self.verdict.check()?;
        let is_transfer = request.leadership_transfer;
        let request = convert::vote_request_from_wire(request)?;
        let candidate = request.vote.leader_id;
        self.network
            .acknowledged
            .note_term(candidate.voted_for, Term(candidate.term));
        let answer = match is_transfer {
            true => workarounds::vote_despite_leader(&self.raft, request).await,
            false => self.raft.vote(request).await,
        };
        Ok(convert::vote_response_to_wire(&answer.map_err(stopped)?))
    }

    /// Handles a pre-vote request, which does not change this member's state.
    pub(super) async fn pre_vote(
        &self,
        request: peer::VoteRequest,
    ) -> Result<peer::VoteResponse, Status> {
        let is_early = request.leader_is_gone;
        let request = convert::vote_request_from_wire(request)?;
        let answer = self.raft.pre_vote(request.clone()).await;
        let answer = answer.map_err(stopped)?;
        let own_rank = (answer.last_log_id, self.network.peers.member_id());
        let is_better = (request.last_log_id, request.vote.leader_id.voted_for) > own_rank;
        let request = PreVoteRequest {
            term: convert::term_of_vote(&request.vote),
            own_term: convert::term_of_vote(&answer.vote),
            is_early,
            has_shorter_log: request.last_log_id < answer.last_log_id,
            is_granted_by_raft: answer.vote_granted,
        };
        let machine = &self.network.machine;
        if request.has_shorter_log && !is_early {
            machine.record(Event::ShorterCandidate);
        }
        let granted = machine.lock().grants_pre_vote(clock::now(), &request);
        // An early election has a ranking of its own.
        if granted && is_better && !is_early {
            machine.record(Event::BetterCandidate);
        }
        let has_slow_disk = machine.lock().is_last_resort();
        Ok(peer::VoteResponse {
            granted,
            has_slow_disk,
            ..convert::vote_response_to_wire(&answer)
        })
    }

    /// Handles a transfer of leadership to this member, which then starts an election at once, or
    /// to another one.
    pub(super) async fn transfer_leader(
        &self,
        request: peer::TransferLeaderRequest,
    ) -> Result<peer::TransferLeaderResponse, Status> {
        if request.slow_sync_us > 0 {
            let sync = Duration::from_micros(request.slow_sync_us);
            self.network.machine.record(Event::LeaderWasSlow(sync));
        }
        let request = convert::transfer_from_wire(request)?;
        let answer = self
            .raft
            .handle_transfer_leader(request)
            .await
            .map_err(stopped)?;
        let declined = answer
            .err()
            .map(|error| error.to_string())
            .unwrap_or_default();
        Ok(peer::TransferLeaderResponse { declined })
    }

    /// Receives a checkpoint into a file and installs it.
    pub(super) fn snapshot<S>(
        &self,
        peers: PeersMetrics,
        parts: S,
    ) -> impl Stream<Item = Result<peer::SnapshotResponse, Status>> + Send + use<S>
    where
        S: Stream<Item = Result<peer::SnapshotRequest, Status>> + Unpin + Send + 'static,
    {
        let (verdict, log) = (self.verdict.clone(), self.network.log_store.clone());
        let parts = receive::while_flowing(parts, self.network.peers.inflow().clone()).map(
            move |request| {
                let request = request?;
                if let Some(Part::Head(head)) = &request.part {
                    let ids = head.term_edges.iter().copied().chain(head.last_log_id);
                    let ids = ids.map(convert::log_id_from_wire);
                    verdict.check_leader(&log, &convert::vote_from_wire(head.vote)?, ids)?;
                }
                Ok(request)
            },
        );
        let mut answers = (self.snapshots).serve(
            self.raft.clone(),
            self.network.log_store.clone(),
            peers,
            parts,
        );
        stream::poll_fn(move |cx| answers.poll_recv(cx))
    }
}
