//! The entries of some consecutive revisions. There are millions of entries, so they are in vectors.

use quorate_core::values::{Reference, StoredValue, ValueId};

#[derive(Default)]
pub(super) struct Bucket {
    /// Ordered by reference. After a forced new cluster, files may have two values for one revision.
    pub(super) entries: Vec<Entry>,
    /// Further versions that need values of this bucket: those of a state that a snapshot has
    /// replaced, or is about to.
    pub(super) others: Vec<StoredValue>,
}

/// A value. A [`Reference`] as a field would make this eight bytes larger.
pub(super) struct Entry {
    main: i64,
    sub: u32,
    bytes: u32,
    checksum: u32,
    /// The number of its file, or [`Self::NO_FILE`].
    pub(super) file: u32,
    pub(super) offset: u64,
    pub(super) need: Need,
}

/// Who needs a value.
pub(super) enum Need {
    /// It was found in a file. The log or a snapshot may still bring its version.
    Unknown,
    /// This version, as long as it is used.
    Version(StoredValue),
    /// At most the checkpoints with a lower log index. The value is *released*.
    Checkpoints { before: u64 },
}

impl Bucket {
    /// Returns the position of an entry, or that at which it belongs.
    pub(super) fn search(&self, reference: Reference) -> Result<usize, usize> {
        match self.entries.last() {
            // The usual case for a new value.
            Some(last) if last.reference() < reference => Err(self.entries.len()),
            _ => self
                .entries
                .binary_search_by_key(&reference, Entry::reference),
        }
    }
}

impl Entry {
    pub(super) const NO_FILE: u32 = 0;

    pub(super) fn new(reference: Reference) -> Self {
        Self {
            main: reference.id.main,
            sub: reference.id.sub,
            bytes: reference.bytes,
            checksum: reference.checksum,
            file: Self::NO_FILE,
            offset: 0,
            need: Need::Unknown,
        }
    }

    pub(super) fn reference(&self) -> Reference {
        let (main, sub) = (self.main, self.sub);
        Reference {
            id: ValueId { main, sub },
            bytes: self.bytes,
            checksum: self.checksum,
        }
    }
}
