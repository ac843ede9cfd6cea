//! Transfers of leadership.
//!
//! openraft cannot cancel a transfer. The leader accepts no proposals and sends no heartbeats until
//! a later term begins.

use std::sync::atomic::Ordering::Relaxed;

use openraft::{
    async_runtime::watch::WatchReceiver as _,
    errors::RaftError,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
};
use quorate_core::probe;
use quorate_ids::{MemberId, Term};
use quorate_runtime::BoxFuture;

use super::{
    applier::Raft,
    consensus::Consensus,
    convert,
    types::{TypeConfig, Vote},
};

/// An ID that no member has.
const NOBODY: MemberId = MemberId(0);

impl Consensus {
    /// Returns the best target for a transfer of leadership, if this member leads: the voter with
    /// the longest log and, among equals, the one with the latest contact. Voters with slow disks come
    /// after the others, and silent ones last. A voter with a higher priority than this choice replaces it,
    /// once that voter has been healthy for long enough. It need not wait if the choice has priority 0.
    pub fn best_transferee(&self) -> Option<MemberId> {
        let likeliest = self.transferee(None)?;
        self.transferee(self.priorities.better_than(likeliest))
    }

    fn transferee(&self, preferred: Option<MemberId>) -> Option<MemberId> {
        let (voters, silences) = (self.leaders.voters(), self.silences());
        let silence_max = self.election_timeout() / 2;
        let metrics = self.leaders.data_metrics.borrow_watched();
        let (matched, heard) = (metrics.replication.as_ref()?, metrics.heartbeat.as_ref()?);
        let others = matched.iter();
        let others = others.filter(|(id, _)| **id != self.member_id() && voters.contains(id));
        let likeliest = others.max_by_key(|(id, last)| {
            let heard = heard.get(id).copied().flatten();
            let is_in_touch = silences.get(id).is_some_and(|it| *it < silence_max);
            let is_preferred = Some(**id) == preferred;
            (
                is_in_touch,
                !self.disks.lags(**id),
                is_preferred,
                **last,
                heard,
            )
        });
        likeliest.map(|(id, _)| *id)
    }

    /// Starts a transfer of leadership to `to`, without waiting for its end.
    pub fn transfer_leader(&self, to: MemberId) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            probe!(LeaderHandsOver if self.leading_term().is_some() && to != self.member_id());
            if let Some(term) = self.leading_term() {
                self.transferred_term.store(term.get(), Relaxed);
            }
            let _ = self.raft.trigger().transfer_leader(to).await;
        })
    }

    /// Begins a new term if this member has started a transfer, but all other voters were removed
    /// just before. Nobody else could end the transfer.
    pub(super) async fn end_impossible_transfer(&self) {
        let term = self.transferred_term.load(Relaxed);
        if self.sole_voter_term() != Some(Term(term)) {
            return;
        }
        probe!(TransferImpossible);
        tracing::info!(term, "no voter is left to take over; starting an election");
        self.resign(Term(term)).await;
        self.elect().await;
    }

    /// Ends the leadership of this member in `term`.
    pub(super) async fn resign(&self, term: Term) {
        // A leader steps down only by voting for another member. Wasting a vote is always safe.
        let longer_log = convert::log_id(term.next(), 0);
        let request = VoteRequest::new(Vote::new(term.next().get(), NOBODY), Some(longer_log));
        // This fails only if Raft has stopped.
        let _ = vote_despite_leader(&self.raft, request).await;
    }

    /// Lets this member vote at once after its start. openraft would refuse votes for one election
    /// timeout, to protect reads that rely on the leader's lease. Quorate has no such reads.
    pub(super) async fn forget_leader(&self) {
        if let Some(vote) = self.log_store.saved_vote() {
            let request = TransferLeaderRequest::new(vote, NOBODY, None);
            // This fails only if Raft has stopped.
            let _ = self.raft.handle_transfer_leader(request).await;
        }
    }
}

/// Handles a request for this member's vote, even if its leader is still in contact.
pub(super) async fn vote_despite_leader(
    raft: &Raft,
    mut request: VoteRequest<TypeConfig>,
) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
    // The peer protocol does not say which leader hands over.
    request.leadership_transfer_from = Some(raft.with_raft_state(|state| *state.vote_ref()).await?);
    raft.vote(request).await
}
