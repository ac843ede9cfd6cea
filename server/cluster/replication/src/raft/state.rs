//! The current state of Raft, for consistency checks in tests.

use openraft::{alias::LogIdListOf, async_runtime::watch::WatchReceiver as _};

use super::{
    applier::Raft,
    convert,
    log_store::LogStore,
    status::RaftStatus,
    types::{LogId, TypeConfig},
};

/// Vote and log of a member at one point in time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RaftState {
    /// Term of the durable vote.
    pub term: u64,
    /// The candidate that got the vote, if any.
    pub voted_for: Option<u64>,
    /// Whether the candidate is known to have the votes of a majority.
    pub is_granted: bool,
    /// Whether the member leads in this term.
    pub leads: bool,
    /// Last purged index; 0 if no entry was purged.
    pub purged: u64,
    /// The remaining entries: each term with the last index of its entries, in order.
    pub log: Vec<(u64, u64)>,
    /// Highest index that is known to be committed.
    pub committed: u64,
    /// Highest index that is applied.
    pub applied: u64,
}

fn entry_index(log_id: &LogId) -> u64 {
    convert::entry_index(log_id).get()
}

/// Returns `None` if Raft has stopped.
pub(super) async fn of(raft: &Raft, status: &RaftStatus, store: &LogStore) -> Option<RaftState> {
    if status.is_stopped() {
        return None;
    }
    let (store, data) = (store.clone(), status.data.clone());
    let looked_at = raft.with_raft_state(move |state| {
        let (purged, log) = log(&state.log_ids);
        let data = data.borrow_watched();
        let index = |log_id: &Option<_>| log_id.as_ref().map_or(0, entry_index);
        RaftState {
            purged,
            log,
            leads: state.server_state.is_leader() && state.vote_ref().committed,
            committed: index(&data.local_committed),
            applied: index(&data.last_applied),
            ..vote(&store)
        }
    });
    looked_at.await.ok()
}

fn vote(log_store: &LogStore) -> RaftState {
    let vote = log_store.saved_vote();
    RaftState {
        term: vote.map_or(0, |vote| vote.leader_id.term),
        voted_for: vote.map(|vote| vote.leader_id.voted_for.get()),
        is_granted: vote.is_some_and(|vote| vote.committed),
        ..RaftState::default()
    }
}

/// Returns the last purged index, and the later terms with the last index of each.
fn log(ids: &LogIdListOf<TypeConfig>) -> (u64, Vec<(u64, u64)>) {
    let purged = ids.purged().map_or(0, entry_index);
    let mut terms = Vec::new();
    let mut last = ids
        .last()
        .filter(|last| entry_index(last) > purged)
        .copied();
    while let Some(log_id) = last {
        let term = log_id.leader_id.term;
        terms.push((term, entry_index(&log_id)));
        // Find the first entry of this term. Terms never decrease along the log.
        let is_older = |index: u64| ids.get(index).is_none_or(|id| id.leader_id.term < term);
        let (mut older, mut newer) = (purged, log_id.index + 1);
        // Indexes start at 1, as those of `entry_index`. All entries up to `older` are of older
        // terms.
        while older + 1 < newer {
            let middle = older.midpoint(newer);
            if is_older(middle - 1) {
                older = middle;
            } else {
                newer = middle;
            }
        }
        last = (older > purged).then(|| ids.get(older - 1)).flatten();
    }
    terms.reverse();
    (purged, terms)
}

#[cfg(test)]
mod tests {
    use quorate_ids::Term;

    use super::*;

    #[test]
    fn lists_the_terms_of_a_log() {
        let id = |term, index| convert::log_id(Term(term), index);
        let ids = LogIdListOf::<TypeConfig>::new(Some(id(1, 2)), [id(1, 4), id(3, 5), id(4, 9)]);
        assert_eq!(log(&ids), (3, vec![(1, 5), (3, 6), (4, 10)]));
        let ids = LogIdListOf::<TypeConfig>::new(None, [id(0, 0), id(2, 1)]);
        assert_eq!(log(&ids), (0, vec![(0, 1), (2, 2)]));
        let ids = LogIdListOf::<TypeConfig>::new(Some(id(7, 9)), []);
        assert_eq!(log(&ids), (10, vec![]));
        assert_eq!(log(&LogIdListOf::<TypeConfig>::default()), (0, vec![]));
    }
}
