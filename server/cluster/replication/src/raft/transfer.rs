//! Transfers of leadership.
//!
//! openraft cannot cancel a transfer. The leader accepts no proposals and sends no heartbeats until
//! a later term begins.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use openraft::{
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
    ranking::{Follower, Links, Ranking, Reason},
    types::{TypeConfig, Vote},
};

/// An ID that no member has.
const NOBODY: MemberId = MemberId(0);

impl Consensus {
    /// Returns the member that should take over from this leader before it stops or is removed.
    pub fn best_transferee(&self) -> Option<MemberId> {
        self.successor(&[Reason::Leaving], &Links::new())
            .map(|(_, id)| id)
    }

    /// If this member leads, returns why it should hand over, and to whom. `reasons` are those that Raft does not
    /// know of.
    pub fn successor(&self, reasons: &[Reason], links: &Links) -> Option<(Reason, MemberId)> {
        self.leading_term()?;
        let own = [
            (!self.priorities.is_resting()).then_some(Reason::Priority),
            self.disks.is_outpaced().then_some(Reason::Disk),
            self.is_unreachable().then_some(Reason::Unreachable),
        ];
        let reasons: Vec<Reason> = own.iter().flatten().chain(reasons).copied().collect();
        let ranking = Ranking {
            leader_id: self.member_id(),
            priority: self.priority(),
            followers: &self.followers(),
            links,
        };
        ranking.successor(&reasons)
    }

    pub(super) fn followers(&self) -> Vec<Follower> {
        let silences = self.silences();
        let follower = |id: MemberId| {
            let silence = silences.get(&id).copied().unwrap_or(Duration::MAX);
            Follower {
                id,
                is_in_touch: silence < self.election_timeout() / 2,
                serves: self.reach.is_reached_by(id, self.election_timeout()),
                has_fast_disk: !self.disks.lags(id),
                merit: self.priorities.merit(id),
                stored: self.replicated(id),
                silence,
            }
        };
        let voters = self.leaders.voters().into_iter();
        voters
            .filter(|id| *id != self.member_id())
            .map(follower)
            .collect()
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
