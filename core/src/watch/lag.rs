//! Finds the watchers that lag, for monitoring.

use std::cmp::Reverse;

use super::Hub;
use crate::kv::KeyRange;

/// A watcher that does not receive new events yet.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Lag {
    /// Its keys.
    pub range: KeyRange,
    /// Number of published revisions for which nothing is queued yet.
    pub revisions: i64,
    /// Memory that its queued events keep alive, bytes.
    pub queued_bytes: usize,
}

impl Hub {
    /// Returns the number of watchers that lag, and up to `limit` of them, the furthest behind first.
    /// Visits all watchers, unless all are live.
    pub fn lagging(&self, limit: usize) -> (usize, Vec<Lag>) {
        if self.counts().behind == 0 {
            return (0, Vec::new());
        }
        let watchers = self.watchers.values();
        let mut behind: Vec<_> = watchers
            .filter_map(|watcher| Some((self.published - watcher.first_missing()? + 1, watcher)))
            .collect();
        behind.sort_by_key(|(revisions, _)| Reverse(*revisions));
        let lags = behind.iter().take(limit).map(|(revisions, watcher)| Lag {
            range: watcher.spec.range.clone(),
            revisions: *revisions,
            queued_bytes: watcher.queued_bytes,
        });
        (behind.len(), lags.collect())
    }
}
