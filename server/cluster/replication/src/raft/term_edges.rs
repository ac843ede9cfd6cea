//! Remembers where the terms of the committed log begin and end, even after these entries are purged.
//!
//! A leader that was [rolled back](super::divergence) has committed other entries in place of the lost ones. The ID of
//! its snapshot does not show this, so the leader sends these edges with the snapshot. Checkpoints keep the edges, so a
//! leader also knows those from before its start, and those of a snapshot that it has installed.

use std::{
    collections::BTreeSet,
    sync::{Arc, Mutex, MutexGuard},
};

use quorate_proto::peer;

use super::{convert, types::LogId};

/// Number of entries that are remembered. Each change of the term adds two.
const EDGES_MAX: usize = 1024;

/// For each recent change of the term, the IDs of the last committed entry of the old term and of the first committed
/// entry of the new term. Clones share the list.
#[derive(Clone, Default)]
pub(super) struct TermEdges(Arc<Mutex<BTreeSet<LogId>>>);

impl TermEdges {
    /// Remembers two consecutive applied entries if their terms differ.
    pub(super) fn note(&self, previous: Option<LogId>, next: LogId) {
        if let Some(previous) = previous.filter(|it| it.leader_id != next.leader_id) {
            self.add([previous, next]);
        }
    }

    /// Remembers the edges in the description of a checkpoint.
    pub(super) fn recall(&self, description: &peer::StoredMembership) {
        let stored = description.term_edges.iter().copied();
        self.add(stored.map(convert::log_id_from_wire));
    }

    fn add(&self, ids: impl IntoIterator<Item = LogId>) {
        let mut edges = self.lock();
        edges.extend(ids);
        while edges.len() > EDGES_MAX {
            edges.pop_first();
        }
    }

    pub(super) fn all(&self) -> Vec<peer::LogId> {
        let edges = self.lock();
        edges.iter().copied().map(convert::log_id_to_wire).collect()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<LogId>> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

#[cfg(test)]
mod tests {
    use quorate_ids::Term;

    use super::*;

    #[test]
    fn only_the_latest_changes_of_the_term_are_kept() {
        // Each term has three entries.
        let at = |index: u64| convert::log_id(Term(index / 3), index);
        let sent = |index| convert::log_id_to_wire(at(index));
        let edges = TermEdges::default();
        edges.note(None, at(0));
        (1..8).for_each(|index| edges.note(Some(at(index - 1)), at(index)));
        assert_eq!(edges.all(), [2, 3, 5, 6].map(sent));

        (8..4000).for_each(|index| edges.note(Some(at(index - 1)), at(index)));
        assert_eq!(edges.all().len(), EDGES_MAX);
        assert!(edges.all().ends_with(&[sent(3998), sent(3999)]));
    }
}
