//! Reads keys and their history apart from their values, for tools that show a store.

use std::ops::Bound;

use bytes::Bytes;

use crate::{
    error::Error,
    kv::{KeyRange, LeaseId},
    store::{record::Record, size::deletion_bytes},
    values::{Load, NotLoaded},
    view::View,
};

/// A version of a key, without its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Outline<'a> {
    /// The key.
    pub key: &'a [u8],
    /// Revision of the put or of the deletion.
    pub revision: i64,
    /// Revision of the put that created the key; 0 for a deletion.
    pub create_revision: i64,
    /// Number of puts since then, including the first; 0 for a deletion.
    pub version: i64,
    /// Length of the value, also if it is stored outside of the state.
    pub value_bytes: usize,
    /// The lease that the key is attached to.
    pub lease: Option<LeaseId>,
}

impl<'a> Outline<'a> {
    fn of(record: &'a Record) -> Self {
        let generation = record.generation();
        Self {
            key: record.key(),
            revision: record.at().main,
            create_revision: generation.map_or(0, |it| it.create_revision),
            version: generation.map_or(0, |it| it.version),
            value_bytes: record.value_bytes(),
            lease: record.lease(),
        }
    }

    /// What this version counts towards a quota: its key, its value, and a fixed overhead.
    pub fn size_bytes(&self) -> u64 {
        deletion_bytes(self.key) + self.value_bytes as u64
    }

    /// Whether the key was deleted.
    pub fn is_deletion(&self) -> bool {
        self.version == 0
    }
}

impl View {
    /// Iterates over the keys of a range that exist at a revision, in key order. 0 means the current one.
    ///
    /// # Errors
    ///
    /// As [`Self::range`].
    pub fn outlines(
        &self,
        range: &KeyRange,
        revision: i64,
    ) -> Result<impl Iterator<Item = Outline<'_>> + use<'_>, Error> {
        let (at, histories) = (self.readable(revision)?, self.store.histories(range));
        Ok(histories.filter_map(move |history| history.live_at(at).map(Outline::of)))
    }

    /// Counts the keys of [`Self::outlines`]. Visits only the parts of the range that have changed since
    /// the revision.
    ///
    /// # Errors
    ///
    /// As [`Self::range`].
    pub fn count(&self, range: &KeyRange, revision: i64) -> Result<usize, Error> {
        let at = self.readable(revision)?;
        Ok(self.store.histories(range).count_live(at))
    }

    fn readable(&self, revision: i64) -> Result<i64, Error> {
        self.store.check_revision(revision)?;
        Ok(if revision > 0 {
            revision
        } else {
            self.revision()
        })
    }

    /// Iterates over the keys of a range, including deleted ones, in key order. Each item has the
    /// versions of one key that are not compacted, newest first.
    pub fn histories(
        &self,
        range: &KeyRange,
    ) -> impl Iterator<Item = impl Iterator<Item = Outline<'_>> + use<'_>> + use<'_> {
        let compacted = self.compact_revision();
        self.store.histories(range).map(move |history| {
            let positions = history.logical_start(compacted)..history.len();
            positions
                .rev()
                .map(|position| Outline::of(history.get(position)))
        })
    }

    /// Iterates over the changes since the compact revision, newest first.
    pub fn newest_changes(&self) -> impl Iterator<Item = Outline<'_>> {
        let changes = self.store.changes_after(self.compact_revision().max(1) - 1);
        changes.rev().map(Outline::of)
    }

    /// Like [`Self::newest_changes`], for the changes below a revision.
    pub fn changes_before(&self, revision: i64) -> impl Iterator<Item = Outline<'_>> {
        let changes = self.store.changes_in(self.compact_revision()..revision);
        changes.rev().map(Outline::of)
    }

    /// Returns the value of the version that a put has created at a revision, if it is not removed yet.
    ///
    /// # Errors
    ///
    /// `load` has not returned the value.
    pub fn value_with(
        &self,
        key: &[u8],
        revision: i64,
        load: Load<'_>,
    ) -> Result<Option<Bytes>, NotLoaded> {
        let version = self.store.history(key).and_then(|it| it.live_at(revision));
        version.map(|it| it.load_value(load)).transpose()
    }

    /// Number of leases.
    pub fn lease_count(&self) -> usize {
        self.leases.len()
    }

    /// Iterates over the leases from an ID on. Each item has the keys of one lease, in key order.
    pub fn lease_keys(
        &self,
        from: Bound<LeaseId>,
    ) -> impl Iterator<Item = (LeaseId, impl ExactSizeIterator<Item = &Bytes>)> {
        self.leases
            .from(from)
            .map(|(id, lease)| (id, lease.keys.iter()))
    }
}
