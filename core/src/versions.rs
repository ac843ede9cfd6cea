//! All stored versions of all keys, for exports.

use crate::{selection::Pair, store::record::Record, values::Reference, view::View};

/// Versions of keys, ordered by revision. Shares them with the state, so it takes eight bytes for each.
#[derive(Clone, Debug)]
pub struct KeyVersions(pub(crate) Vec<Record>);

/// A version of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KeyVersion<'a> {
    /// Main revision.
    pub main: i64,
    /// Number of the change in its transaction.
    pub sub: i64,
    /// The key.
    pub key: &'a [u8],
    /// The content. `None` if the key was deleted.
    pub pair: Option<Pair<'a>>,
}

impl KeyVersions {
    /// Number of versions.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no versions.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the reference that is in place of the value at a position, if there is one.
    pub fn reference(&self, position: usize) -> Option<Reference> {
        self.0.get(position)?.reference()
    }

    /// Returns the version at a position.
    pub fn get(&self, position: usize) -> Option<KeyVersion<'_>> {
        let record = self.0.get(position)?;
        let at = record.at();
        Some(KeyVersion {
            main: at.main,
            sub: i64::from(at.sub),
            key: record.key(),
            pair: (!record.is_tombstone()).then(|| record.into()),
        })
    }
}

impl View {
    /// Returns all versions since the compact revision, and those that existed there. Takes long if
    /// there are many.
    pub fn key_versions(&self) -> KeyVersions {
        let compacted = self.compact_revision();
        let mut versions = Vec::new();
        if compacted > 0 {
            for (history, start) in self.store.contents(&[]) {
                let of_key = history.from(start);
                versions.extend(of_key.take_while(|it| it.at().main <= compacted).cloned());
            }
            versions.sort_by_cached_key(Record::at);
        }
        versions.extend(self.store.changes_after(compacted).cloned());
        KeyVersions(versions)
    }

    /// Returns the versions after a revision, or `None` if this revision is compacted.
    pub fn key_versions_after(&self, revision: i64) -> Option<KeyVersions> {
        let versions = || KeyVersions(self.store.changes_after(revision).cloned().collect());
        (revision >= self.compact_revision()).then(versions)
    }
}
