//! Handles Raft calls from other members.

use std::{
    future,
    sync::{Arc, OnceLock},
};

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};
use openraft::raft::AppendError;
use quorate_ids::{Index, Term};
use quorate_net::Meter;
use quorate_proto::peer::{self, snapshot_request::Part};
use quorate_storage::Progress;
use tonic::Status;

use super::{
    applier::Raft,
    contact::LeaderContact,
    convert,
    disks::Disks,
    divergence::Verdict,
    failover,
    log_store::LogStore,
    network::Network,
    priorities::Priorities,
    progress::Acknowledged,
    reach::Reach,
    snapshot::{
        receive::{self, Receiver},
        send::Transfers,
    },
    stalls::StallWatch,
    transfer,
};
use crate::{
    peers::PeersMetrics,
    replica::{HashMark, Replica},
};

/// Handles Raft calls from other members.
#[derive(Clone)]
pub(super) struct RaftService {
    pub(super) raft: Raft,
    pub(super) replica: Arc<Replica>,
    pub(super) snapshots: Receiver,
    pub(super) transfers: Transfers,
    pub(super) contact: LeaderContact,
    pub(super) acknowledged: Acknowledged,
    pub(super) disks: Disks,
    pub(super) reach: Reach,
    priorities: Priorities,
    pub(super) log_store: LogStore,
    pub(super) verdict: Verdict,
    pub(super) stalls: StallWatch,
    inflow: Meter,
}

fn stopped(error: impl std::fmt::Display) -> Status {
    Status::unavailable(error.to_string())
}

impl RaftService {
    /// It shares what it knows of the other members with `network`.
    pub(super) fn new(
        raft: Raft,
        network: Network,
        snapshots: Receiver,
        contact: LeaderContact,
        verdict: Verdict,
    ) -> Self {
        Self {
            raft,
            replica: network.replica,
            snapshots,
            transfers: network.transfers,
            contact,
            acknowledged: network.acknowledged,
            disks: network.disks,
            reach: network.reach,
            priorities: network.priorities,
            log_store: network.log_store,
            verdict,
            stalls: network.stalls,
            inflow: network.peers.inflow().clone(),
        }
    }

    /// Appends the entries of each request, and answers in order. A broken or malformed request
    /// stream ends the answers, and so does one that contradicts committed entries.
    ///
    /// A request of an earlier term is refused here, because openraft would use its commit index. If
    /// the cluster has lost that entry, a new leader would apply its own entries as the committed ones.
    pub(super) fn append(
        &self,
        requests: impl Stream<Item = Result<peer::AppendRequest, Status>> + Unpin + Send + 'static,
    ) -> BoxStream<'static, Result<peer::AppendResponse, Status>> {
        let higher_vote = Arc::new(OnceLock::new());
        let parts = (requests, self.clone(), higher_vote.clone(), None);
        let requests = stream::unfold(parts, |parts| async move {
            let (mut requests, service, higher_vote, open) = parts;
            let request = requests.next().await?.ok()?;
            let durable = request.leader_durable.map(convert::log_id_from_wire);
            service.disks.set_majority_us(request.majority_sync_us);
            let mut applied = Index(0);
            if let Some(mark) = request.applied.map(HashMark::from) {
                service.replica.running_hash.compare(mark);
                applied = mark.index;
            }
            let commit_stall_ms = request.commit_stall_ms;
            let request = convert::append_from_wire(request).ok()?;
            let entries = request.entries.iter().map(|entry| entry.log_id);
            let others = [request.prev_log_id, request.leader_commit, durable];
            let ids = entries.chain(others.into_iter().flatten());
            let (verdict, log) = (&service.verdict, &service.log_store);
            verdict.check_leader(log, &request.vote, ids).ok()?;
            let leader = request.vote.leader_id;
            let term = convert::term_of_vote(&request.vote);
            let open = open.unwrap_or_else(|| service.contact.open(term));
            service.contact.heard(term);
            let progress = Progress {
                term,
                last: durable.as_ref().map(convert::log_position),
            };
            service.acknowledged.note(leader.voted_for, progress);
            if let Some(own) = log.saved_vote()
                && convert::term_of_vote(&own) > term
            {
                higher_vote.get_or_init(|| own);
                return None;
            }
            let committed = request
                .leader_commit
                .as_ref()
                .map_or(Index(0), convert::entry_index);
            service.stalls.heard(committed, applied, commit_stall_ms);
            Some((request, (requests, service, higher_vote, Some(open))))
        });
        let refusal = stream::once(async move { higher_vote.get().copied() })
            .filter_map(future::ready)
            .map(|own| Ok(Err(AppendError::HigherVote(own))));
        let answers = self.raft.stream_append(Box::pin(requests)).chain(refusal);
        let (disks, reach) = (self.disks.clone(), self.reach.clone());
        let (priorities, stalls) = (self.priorities.clone(), self.stalls.clone());
        let to_wire = move |answer: Result<_, _>| {
            Ok(peer::AppendResponse {
                sync_us: disks.own_us(),
                received_bytes: stalls.received_bytes(),
                cannot_store: stalls.cannot_store(),
                is_cut_off: reach.is_cut_off(),
                candidacy: Some(priorities.candidacy()),
                ..convert::appended_to_wire(answer.map_err(stopped)?)
            })
        };
        Box::pin(answers.map(to_wire))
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
        self.acknowledged
            .note_term(candidate.voted_for, Term(candidate.term));
        let answer = match is_transfer {
            true => transfer::vote_despite_leader(&self.raft, request).await,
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
        let mut answer = answer.map_err(stopped)?;
        // After `Consensus::forget_leader`, openraft grants pre-votes for the rest of the term.
        let silence = self.contact.silence(convert::term_of_vote(&answer.vote));
        answer.vote_granted &= silence.is_none_or(|it| it >= self.contact.silence_max());
        if is_early {
            answer.vote_granted = failover::grants_early(&self.contact, &request, &answer);
        } else if request.last_log_id < answer.last_log_id {
            self.disks.note_shorter_candidate();
        }
        Ok(peer::VoteResponse {
            has_slow_disk: self.disks.is_slow() || self.priorities.is_last_resort(),
            ..convert::vote_response_to_wire(&answer)
        })
    }

    /// Handles a transfer of leadership to this member, which then starts an election at once, or
    /// to another one.
    pub(super) async fn transfer_leader(
        &self,
        request: peer::TransferLeaderRequest,
    ) -> Result<peer::TransferLeaderResponse, Status> {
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
        let (verdict, log) = (self.verdict.clone(), self.log_store.clone());
        let parts = receive::while_flowing(parts, self.inflow.clone()).map(move |request| {
            let request = request?;
            if let Some(Part::Head(head)) = &request.part {
                let last = head.last_log_id.map(convert::log_id_from_wire);
                verdict.check_leader(&log, &convert::vote_from_wire(head.vote)?, last)?;
            }
            Ok(request)
        });
        let mut answers =
            (self.snapshots).serve(self.raft.clone(), self.log_store.clone(), peers, parts);
        stream::poll_fn(move |cx| answers.poll_recv(cx))
    }
}
