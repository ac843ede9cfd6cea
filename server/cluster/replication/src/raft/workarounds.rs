//! What Quorate needs from Raft about leadership, and openraft has no call for. Each function names the behaviour of
//! openraft that it relies on, and has a test that fails if an update changes that behaviour. For [`deposing`], that is the
//! planted bug `own-vote-keeps-leader`.
//!
//! Several of them lift the *lease*, during which openraft refuses votes after a message of its leader. That is safe,
//! because no read and no keep-alive of Quorate relies on a lease; see [`read_index`](super::read_index).

use openraft::{
    errors::RaftError,
    raft::{TransferLeaderRequest, VoteRequest, VoteResponse},
};
use quorate_ids::{MemberId, Term};

use super::{
    applier::Raft,
    convert,
    types::{TypeConfig, Vote},
};
use crate::leadership::Leader;

#[cfg(test)]
#[cfg(not(madsim))]
mod tests;

/// An ID that no member has.
const NOBODY: MemberId = MemberId(0);

/// Ends the leadership of this member in `term`, by voting for nobody in the next one. Wasting a vote is always safe.
///
/// Relies on openraft granting a vote to a candidate that is no member, if its log is longer.
///
/// openraft's own means do something else. With `quorum_loss_probe_interval`, a leader pauses its heartbeats after one
/// election timeout without answers, also if it was only paused itself, and it still leads. After the deadline of a
/// transfer, a leader can step down only by campaigning, which delays the others if it cannot hear their votes.
pub(super) async fn resign(raft: &Raft, term: Term) {
    let longer_log = convert::log_id(term.next(), 0);
    let request = VoteRequest::new(Vote::new(term.next().get(), NOBODY), Some(longer_log));
    // This fails only if Raft has stopped.
    let _ = vote_despite_leader(raft, request).await;
}

/// Handles a request for this member's vote in a transfer of leadership, even if its leader is still in contact.
///
/// Relies on openraft lifting the lease if the request names the vote of this member as the one that hands over.
///
/// The peer protocol does not say which leader hands over, so this disables openraft's guard against a delayed transfer
/// from an earlier leader. The guard is for configurations in which a term can have several leaders. Here the successor
/// of the leader of term T campaigns in term T + 1. Any later leader has at least that term, so its followers refuse the
/// request by its term alone.
pub(super) async fn vote_despite_leader(
    raft: &Raft,
    mut request: VoteRequest<TypeConfig>,
) -> Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>> {
    request.leadership_transfer_from = Some(raft.with_raft_state(|state| *state.vote_ref()).await?);
    raft.vote(request).await
}

/// Starts an election in which the others vote although they have heard from `leader` recently.
///
/// Relies on openraft accepting a transfer to this member that the leader has not sent, and ignoring it if this member
/// has another vote by now.
pub(super) async fn campaign_despite(raft: &Raft, leader: Leader, member_id: MemberId) {
    let vote = Vote::new_committed(leader.term.get(), leader.id);
    let request = TransferLeaderRequest::new(vote, member_id, None);
    // This fails only if Raft has stopped.
    let _ = raft.handle_transfer_leader(request).await;
}

/// Lets this member vote at once after its start. openraft would keep the lease of the `saved` vote for an election
/// timeout.
///
/// Relies on openraft lifting the lease when the leader hands over to another member. It stays lifted for the rest of
/// the term, so the leadership machine refuses pre-votes itself while it hears the leader.
pub(super) async fn forget_leader(raft: &Raft, saved: Vote) {
    let request = TransferLeaderRequest::new(saved, NOBODY, None);
    // This fails only if Raft has stopped.
    let _ = raft.handle_transfer_leader(request).await;
}

/// Returns the vote that a leader adopts when a peer refuses it with the vote of a later term.
///
/// That vote can be for the leader itself, if its directory was set back. openraft would adopt it, and go on
/// leading the earlier term. A vote for the peer deposes the leader, and elects nobody: in that term, the peer
/// has voted for another member.
pub(super) fn deposing(higher: Vote, member_id: MemberId, peer_id: MemberId) -> Vote {
    match higher.leader_id.voted_for == member_id {
        true => Vote::new(higher.leader_id.term, peer_id),
        false => higher,
    }
}
