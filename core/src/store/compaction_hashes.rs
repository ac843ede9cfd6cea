//! Hashes of the last compact revisions, as `HashKV` returned them before the compaction.
//!
//! A compaction changes the hashes of all revisions that remain readable. To compare members, an
//! operator or program queries one after the other, and a compaction of the queried revision could
//! happen in between. Therefore this revision keeps its hash, as in etcd. etcd computes it when it
//! removes the old versions and forgets it at a restart. Here the hashes are part of the replicated
//! state: they depend only on the log and are stored in checkpoints, so all members return the same
//! hash at any time.
//!
//! Hashing all keys would take too long while a compaction is applied. Instead, a clone of the
//! store is kept, which is O(1), and the hash is computed from it on first use: normally by
//! [`crate::View::hash_compactions`] on a separate thread.

use std::sync::{Arc, Mutex};

use super::{NEVER_COMPACTED, Store};
use crate::{limits::COMPACTION_HASHES_MAX, response::HashKv};

/// The hashes of the last [`COMPACTION_HASHES_MAX`] compactions, ordered by revision. Clones share
/// them, so each hash is computed only once.
#[derive(Clone, Debug, Default)]
pub(crate) struct CompactionHashes(Arc<[Arc<CompactionHash>]>);

#[derive(Debug)]
struct CompactionHash {
    revision: i64,
    source: Mutex<Source>,
}

#[derive(Debug)]
enum Source {
    /// The store before the compaction, from which the hash has yet to be computed.
    Store(Box<Store>),
    Known(HashKv),
}

impl CompactionHash {
    /// Does not wait while the hash is being computed.
    fn is_known(&self) -> bool {
        let source = self.source.try_lock();
        source.is_ok_and(|source| matches!(*source, Source::Known(_)))
    }

    /// Returns the hash. The first call reads the whole store.
    fn get(&self) -> HashKv {
        let mut source = self.source.lock().expect("hashing does not panic");
        match &*source {
            Source::Known(hash) => *hash,
            Source::Store(store) => {
                let hash = store.compute_hash(self.revision);
                *source = Source::Known(hash);
                hash
            }
        }
    }
}

impl CompactionHashes {
    /// Returns the hash at a revision if it is one of the last compact revisions.
    pub(super) fn at(&self, revision: i64) -> Option<HashKv> {
        let hash = self.0.iter().find(|hash| hash.revision == revision)?;
        Some(hash.get())
    }

    /// Iterates over all hashes and computes the missing ones.
    pub(crate) fn iter(&self) -> impl Iterator<Item = HashKv> + '_ {
        self.0.iter().map(|hash| hash.get())
    }

    /// Whether all hashes are computed.
    pub(crate) fn are_known(&self) -> bool {
        self.0.iter().all(|hash| hash.is_known())
    }

    /// Adds a compaction of the store `before` to a revision greater than those of all earlier
    /// ones.
    pub(super) fn note(&mut self, revision: i64, mut before: Store) {
        // Not needed to compute the hash, and would keep earlier stores alive.
        before.compaction_hashes = Self::default();
        self.push(revision, Source::Store(Box::new(before)));
    }

    /// Adds a hash from a checkpoint. Returns `false` if it cannot follow the existing ones.
    #[must_use]
    pub(crate) fn restore(&mut self, hash: HashKv) -> bool {
        let last = self.0.last().map_or(NEVER_COMPACTED, |last| last.revision);
        let follows = self.0.len() < COMPACTION_HASHES_MAX
            && hash.revision > last.max(0)
            && (last..hash.revision).contains(&hash.compact_revision);
        if follows {
            self.push(hash.revision, Source::Known(hash));
        }
        follows
    }

    fn push(&mut self, revision: i64, source: Source) {
        let added = Arc::new(CompactionHash {
            revision,
            source: Mutex::new(source),
        });
        let surplus = (self.0.len() + 1).saturating_sub(COMPACTION_HASHES_MAX);
        let kept = self.0.iter().skip(surplus).cloned();
        self.0 = kept.chain([added]).collect();
    }
}
