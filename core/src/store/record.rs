//! A version of a key in a single allocation.
//!
//! The layout determines the memory use of a store with small values: a reference count, a length,
//! 32 bytes of numbers, the key, the value or a [`Reference`] to it, and the lease if there is one.
//! All other structures refer to records by thin pointers. Readers and watchers get [`Bytes`] that
//! keep the record alive instead of copies.

use std::fmt;

use bytes::Bytes;
use triomphe::ThinArc;

use super::FIRST_CHANGE;
use crate::{
    kv::{KeyValue, LeaseId},
    values::{Load, NotLoaded, Reference, ValueId},
};

/// The position of a change in the order of all changes. The sub revision is the position within
/// the main revision.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Revision {
    pub(crate) main: i64,
    pub(crate) sub: u32,
}

impl From<Revision> for ValueId {
    fn from(Revision { main, sub }: Revision) -> Self {
        Self { main, sub }
    }
}

/// The revision that created a key, and the number of puts since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Generation {
    pub(crate) create_revision: i64,
    /// Number of puts since the key was created, including the first.
    pub(crate) version: i64,
}

impl Generation {
    /// Whether a put at this main revision can have these numbers.
    pub(crate) fn is_possible_at(self, main: i64) -> bool {
        // Each main revision puts a key at most once.
        (FIRST_CHANGE..=main).contains(&self.create_revision)
            && (1..=main - self.create_revision + 1).contains(&self.version)
    }
}

/// An immutable version of a key, created by a put or a delete. Cloning is cheap and shares the
/// allocation.
#[derive(Clone)]
pub(crate) struct Record(ThinArc<Head, u8>);

#[derive(Clone, Copy)]
struct Head {
    main: i64,
    create_revision: i64,
    /// 0 for a tombstone.
    version: i64,
    sub: u32,
    /// The length of the key, [`HAS_LEASE`] and [`IS_STORED`].
    layout: u32,
}

/// Set if the ID of a lease follows the value.
const HAS_LEASE: u32 = 1 << 31;

/// Set if there is an encoded reference in place of the value.
const IS_STORED: u32 = 1 << 30;

/// Maximum size of a key in bytes. The limits on requests are far lower.
pub(crate) const KEY_BYTES_MAX: usize = IS_STORED as usize - 1;

/// What a record has of its value.
#[derive(Clone, Copy)]
pub(crate) enum Content<'a> {
    Value(&'a [u8]),
    Stored(Reference),
}

impl<'a> Content<'a> {
    /// Returns what a state with this threshold keeps of the value of the put `at`.
    pub(crate) fn of(value: &'a [u8], at: Revision, threshold: Option<usize>) -> Self {
        Reference::above(threshold, at.into(), value).map_or(Self::Value(value), Self::Stored)
    }
}

impl<'a> From<&'a [u8]> for Content<'a> {
    fn from(value: &'a [u8]) -> Self {
        Self::Value(value)
    }
}

impl Record {
    /// Creates the record of a put. The key must not be longer than [`KEY_BYTES_MAX`].
    pub(crate) fn put<'a>(
        at: Revision,
        generation: Generation,
        lease: Option<LeaseId>,
        key: &[u8],
        content: impl Into<Content<'a>>,
    ) -> Self {
        let encoded;
        let (value, flag) = match content.into() {
            Content::Value(value) => (value, 0),
            Content::Stored(reference) => {
                encoded = reference.encode();
                (encoded.as_flattened(), IS_STORED)
            }
        };
        let Generation {
            create_revision,
            version,
        } = generation;
        let head = Head {
            main: at.main,
            create_revision,
            version,
            sub: at.sub,
            layout: key_bytes(key) | flag | lease.map_or(0, |_| HAS_LEASE),
        };
        let bytes = match lease {
            None => [key, value].concat(),
            Some(lease) => [key, value, &lease.get().to_ne_bytes()].concat(),
        };
        Self(ThinArc::from_header_and_slice(head, &bytes))
    }

    /// Creates the record of a delete.
    pub(crate) fn tombstone(at: Revision, key: &[u8]) -> Self {
        let head = Head {
            main: at.main,
            create_revision: 0,
            version: 0,
            sub: at.sub,
            layout: key_bytes(key),
        };
        Self(ThinArc::from_header_and_slice(head, key))
    }

    fn head(&self) -> &Head {
        &self.0.header.header
    }

    fn key_bytes(&self) -> usize {
        self.head().layout as usize & KEY_BYTES_MAX
    }

    /// Returns the key with the value, and the lease.
    fn split_lease(&self) -> (&[u8], Option<LeaseId>) {
        match self.0.slice.split_last_chunk() {
            Some((data, id)) if self.head().layout & HAS_LEASE != 0 => {
                (data, LeaseId::new(i64::from_ne_bytes(*id)))
            }
            _ => (&self.0.slice, None),
        }
    }

    pub(crate) fn at(&self) -> Revision {
        let Head { main, sub, .. } = *self.head();
        Revision { main, sub }
    }

    pub(crate) fn key(&self) -> &[u8] {
        &self.0.slice[..self.key_bytes()]
    }

    /// The value, or the encoded reference to it; empty for a tombstone.
    pub(crate) fn value(&self) -> &[u8] {
        &self.as_ref()[self.key_bytes()..]
    }

    /// Whether the value is stored outside of the state.
    pub(crate) fn is_stored(&self) -> bool {
        self.head().layout & IS_STORED != 0
    }

    /// Returns `None` unless the value is stored outside of the state.
    pub(crate) fn reference(&self) -> Option<Reference> {
        let stored = self.is_stored().then(|| self.value())?;
        Reference::decode(self.head().main, stored)
    }

    pub(crate) fn content(&self) -> Content<'_> {
        self.reference()
            .map_or_else(|| Content::Value(self.value()), Content::Stored)
    }

    /// Length of the value, wherever it is.
    pub(crate) fn value_bytes(&self) -> usize {
        self.reference()
            .map_or_else(|| self.value().len(), Reference::value_bytes)
    }

    /// Returns the value, wherever it is.
    pub(crate) fn load_value(&self, load: Load<'_>) -> Result<Bytes, NotLoaded> {
        self.reference()
            .map_or_else(|| Ok(self.shared_value()), load)
    }

    /// Whether there are clones of this record.
    pub(crate) fn is_shared(&self) -> bool {
        ThinArc::strong_count(&self.0) > 1
    }

    pub(crate) fn is_tombstone(&self) -> bool {
        self.head().version == 0
    }

    /// Returns `None` for a tombstone.
    pub(crate) fn generation(&self) -> Option<Generation> {
        let Head {
            create_revision,
            version,
            ..
        } = *self.head();
        (version != 0).then_some(Generation {
            create_revision,
            version,
        })
    }

    /// The main revision that created the key; 0 for a tombstone.
    pub(crate) fn create_revision(&self) -> i64 {
        self.head().create_revision
    }

    /// Number of puts since the key was created; 0 for a tombstone.
    pub(crate) fn version(&self) -> i64 {
        self.head().version
    }

    pub(crate) fn lease(&self) -> Option<LeaseId> {
        self.split_lease().1
    }

    /// Returns the key without copying it. The result keeps the record alive.
    pub(crate) fn shared_key(&self) -> Bytes {
        let mut key = Bytes::from_owner(self.clone());
        key.truncate(self.key_bytes());
        key
    }

    /// Returns the value without copying it. The result keeps the record alive.
    pub(crate) fn shared_value(&self) -> Bytes {
        Bytes::from_owner(self.clone()).split_off(self.key_bytes())
    }

    /// Returns the key-value pair without copying it, or `None` for a tombstone.
    pub(crate) fn key_value(&self) -> Option<KeyValue> {
        let Generation {
            create_revision,
            version,
        } = self.generation()?;
        let mut key = Bytes::from_owner(self.clone());
        let value = key.split_off(self.key_bytes());
        Some(KeyValue {
            key,
            create_revision,
            mod_revision: self.head().main,
            version,
            value,
            lease: self.lease(),
        })
    }
}

/// The bytes of the key followed by those of the value.
impl AsRef<[u8]> for Record {
    fn as_ref(&self) -> &[u8] {
        self.split_lease().0
    }
}

impl fmt::Debug for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Record")
            .field("at", &self.at())
            .field("generation", &self.generation())
            .field("lease", &self.lease())
            .field("key", &self.key().escape_ascii().to_string())
            .field("value_bytes", &self.value_bytes())
            .finish()
    }
}

fn key_bytes(key: &[u8]) -> u32 {
    assert!(key.len() <= KEY_BYTES_MAX, "keys are checked before");
    key.len() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    const AT: Revision = Revision { main: 7, sub: 1 };

    #[test]
    fn a_put_returns_its_key_and_value() {
        let generation = Generation {
            create_revision: 5,
            version: 2,
        };
        let record = Record::put(AT, generation, LeaseId::new(-1), b"key", &b"value"[..]);
        let kv = record.key_value().unwrap();
        assert_eq!(
            (kv.key.as_ref(), kv.value.as_ref()),
            (&b"key"[..], &b"value"[..])
        );
        assert_eq!((kv.create_revision, kv.mod_revision, kv.version), (5, 7, 2));
        assert_eq!(kv.lease, LeaseId::new(-1));
        assert_eq!((record.at(), record.is_tombstone()), (AT, false));
        assert_eq!(record.shared_key(), "key");
    }

    #[test]
    fn a_tombstone_has_only_a_key() {
        let record = Record::tombstone(AT, b"key");
        assert!(record.is_tombstone() && record.key_value().is_none());
        assert_eq!((record.key(), record.value()), (&b"key"[..], &b""[..]));
    }
}
