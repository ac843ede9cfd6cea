//! Remembers where the terms of the committed log begin and end, even after these entries are purged.
//!
//! A leader that was [rolled back](super::divergence) has committed other entries in place of the lost ones. The ID of
//! its snapshot does not show this, so the leader sends these edges with the snapshot. They are kept only in memory: a
//! leader knows the edges among the entries that it has applied since its start.

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
};

use super::types::LogId;

/// Number of entries that are remembered. Each change of the term adds two.
const EDGES_MAX: usize = 128;

/// For each recent change of the term, the IDs of the last committed entry of the old term and of the first committed
/// entry of the new term. Clones share the list.
#[derive(Clone, Default)]
pub(super) struct TermEdges(Arc<Mutex<VecDeque<LogId>>>);

impl TermEdges {
    /// Remembers two consecutive applied entries if their terms differ.
    pub(super) fn note(&self, previous: Option<LogId>, next: LogId) {
        if let Some(previous) = previous.filter(|it| it.leader_id != next.leader_id) {
            let mut edges = self.lock();
            edges.extend([previous, next]);
            let excess = edges.len().saturating_sub(EDGES_MAX);
            edges.drain(..excess);
        }
    }

    pub(super) fn all(&self) -> Vec<LogId> {
        self.lock().iter().copied().collect()
    }

    fn lock(&self) -> MutexGuard<'_, VecDeque<LogId>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

#[cfg(test)]
mod tests {
    use quorate_ids::Term;

    use super::*;
    use crate::raft::convert::log_id;

    #[test]
    fn only_the_latest_changes_of_the_term_are_kept() {
        // Each term has three entries.
        let at = |index: u64| log_id(Term(index / 3), index);
        let edges = TermEdges::default();
        edges.note(None, at(0));
        (1..8).for_each(|index| edges.note(Some(at(index - 1)), at(index)));
        assert_eq!(edges.all(), [2, 3, 5, 6].map(at));

        (8..1000).for_each(|index| edges.note(Some(at(index - 1)), at(index)));
        assert_eq!(edges.all().len(), EDGES_MAX);
        assert!(edges.all().ends_with(&[at(998), at(999)]));
    }
}
