//! The last few published revisions, for watchers that are almost caught up.
//!
//! Without them, a watcher that catches up during writes would find newer revisions in the store
//! each time it returns from a view, and would never become live again.

use std::collections::VecDeque;

use super::batch::Published;
use crate::limits::WatchLimits;

/// Consecutive revisions that end with the last published one.
#[derive(Debug, Default)]
pub(super) struct Recent {
    published: VecDeque<Published>,
    bytes: usize,
}

impl Recent {
    /// Adds the next revision, and removes the oldest ones beyond the limits.
    pub(super) fn push(&mut self, published: Published, limits: &WatchLimits) {
        self.bytes += published.bytes;
        self.published.push_back(published);
        while self.published.len() > limits.recent_revisions_max
            || self.bytes > limits.recent_bytes_max
        {
            let Some(oldest) = self.published.pop_front() else {
                break;
            };
            self.bytes -= oldest.bytes;
        }
    }

    /// Removes the revisions up to this one.
    pub(super) fn forget(&mut self, revision: i64) {
        while let Some(oldest) = self.published.pop_front_if(|it| it.revision <= revision) {
            self.bytes -= oldest.bytes;
        }
    }

    /// Removes all revisions, because the next one will not directly follow them.
    pub(super) fn clear(&mut self) {
        *self = Self::default();
    }

    /// Returns the revisions from `revision` on, or `None` if some of them have been removed.
    pub(super) fn since(&self, revision: i64) -> Option<impl Iterator<Item = &Published>> {
        let oldest = self.published.front()?.revision;
        let skip = usize::try_from(revision.checked_sub(oldest)?).ok()?;
        Some(self.published.iter().skip(skip))
    }

    /// The revisions are consecutive and end with `last`, and `bytes` is their total size.
    pub(super) fn invariant_consecutive(&self, last: i64) -> Result<(), &'static str> {
        let newest_first = self.published.iter().rev();
        if newest_first
            .zip((0..=last).rev())
            .any(|(one, revision)| one.revision != revision)
        {
            return Err("recent revisions have a gap");
        }
        if self.bytes != self.published.iter().map(|one| one.bytes).sum::<usize>() {
            return Err("bytes of recent revisions are wrong");
        }
        Ok(())
    }
}
