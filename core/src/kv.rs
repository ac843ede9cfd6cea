//! Types of the key space: keys, key ranges, key-value pairs and events.

use std::{fmt, num::NonZeroI64};

use bytes::Bytes;

/// A lease ID: any 64-bit number except 0, including negative ones, as in etcd (corner cases 103,
/// 116). "No lease" is `None`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseId(NonZeroI64);

impl LeaseId {
    /// Returns `None` for 0, which means "no lease" on the wire.
    pub const fn new(id: i64) -> Option<Self> {
        match NonZeroI64::new(id) {
            Some(id) => Some(Self(id)),
            None => None,
        }
    }

    /// The ID as sent on the wire; never 0.
    pub const fn get(self) -> i64 {
        self.0.get()
    }
}

impl fmt::Debug for LeaseId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016x}", self.get())
    }
}

/// A set of keys, in the forms that requests can express (docs/etcd/api.md §5.1).
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum KeyRange {
    /// A single key.
    Key(Bytes),
    /// `start <= key < end`, compared as unsigned bytes. Empty if `end <= start`, which is not an
    /// error.
    Range {
        /// Inclusive lower bound.
        start: Bytes,
        /// Exclusive upper bound; neither empty nor `"\0"`.
        end: Bytes,
    },
    /// All keys greater than or equal to this one.
    From(Bytes),
}

/// The `range_end` that means "no upper bound".
const OPEN_END: &[u8] = b"\0";

impl KeyRange {
    /// Converts the `key` and `range_end` of a request: an empty `range_end` selects a single key,
    /// `"\0"` means no upper bound.
    pub fn from_wire(key: Bytes, range_end: Bytes) -> Self {
        match range_end.as_ref() {
            [] => Self::Key(key),
            OPEN_END => Self::From(key),
            _ => Self::Range {
                start: key,
                end: range_end,
            },
        }
    }

    /// Returns the set of all keys that begin with `prefix`.
    pub fn with_prefix(prefix: &[u8]) -> Self {
        let start = Bytes::copy_from_slice(if prefix.is_empty() { OPEN_END } else { prefix });
        let Some(last) = prefix.iter().rposition(|byte| *byte < u8::MAX) else {
            return Self::From(start);
        };
        let end = [&prefix[..last], &[prefix[last] + 1]].concat().into();
        Self::Range { start, end }
    }

    /// Returns the part of the set after `key`, which must be in the set.
    #[must_use]
    pub fn behind(&self, key: &[u8]) -> Self {
        // The smallest key greater than `key`.
        let start = Bytes::from([key, b"\0"].concat());
        match self {
            // An empty range.
            Self::Key(_) => Self::Range {
                start: start.clone(),
                end: start,
            },
            Self::Range { end, .. } => Self::Range {
                start,
                end: end.clone(),
            },
            Self::From(_) => Self::From(start),
        }
    }

    /// Copies the keys into new allocations, so that the range does not keep the request's buffer
    /// alive.
    pub(crate) fn deep_copy(&self) -> Self {
        let copy = |key: &Bytes| Bytes::copy_from_slice(key);
        match self {
            Self::Key(key) => Self::Key(copy(key)),
            Self::Range { start, end } => Self::Range {
                start: copy(start),
                end: copy(end),
            },
            Self::From(start) => Self::From(copy(start)),
        }
    }

    /// The inclusive lower bound.
    pub fn start(&self) -> &Bytes {
        match self {
            Self::Key(key) | Self::From(key) => key,
            Self::Range { start, .. } => start,
        }
    }

    /// The `range_end` that represents this set on the wire.
    pub fn wire_end(&self) -> &[u8] {
        match self {
            Self::Key(_) => b"",
            Self::Range { end, .. } => end,
            Self::From(_) => OPEN_END,
        }
    }

    /// Whether the set cannot contain any key.
    pub fn is_empty(&self) -> bool {
        matches!(self, Self::Range { start, end } if end <= start)
    }

    /// Whether `key` is in the set.
    pub fn contains(&self, key: &[u8]) -> bool {
        match self {
            Self::Key(only) => only == key,
            Self::Range { start, end } => start <= key && key < end,
            Self::From(start) => start <= key,
        }
    }
}

/// A key-value pair at one revision.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct KeyValue {
    /// The key; never empty.
    pub key: Bytes,
    /// Revision of the put that created the key. A key that is put again after a delete is created
    /// anew.
    pub create_revision: i64,
    /// Revision of the last put.
    pub mod_revision: i64,
    /// Number of puts since the key was created, including the first.
    pub version: i64,
    /// The value; empty if the request asked for keys only.
    pub value: Bytes,
    /// The lease that the key is attached to.
    pub lease: Option<LeaseId>,
}

/// A change of one key. `prev` is the key-value pair before this revision. It is `None` if the key
/// did not exist, if the put created the key, and, in replayed history, if the previous version has
/// been compacted.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Event {
    /// A put.
    Put {
        /// The key-value pair after the put.
        kv: KeyValue,
        /// The previous key-value pair.
        prev: Option<KeyValue>,
    },
    /// A delete, by request or because the key's lease ended.
    Delete {
        /// The deleted key.
        key: Bytes,
        /// Revision of the delete.
        mod_revision: i64,
        /// The previous key-value pair.
        prev: Option<KeyValue>,
    },
}

impl Event {
    /// The key that changed.
    pub fn key(&self) -> &Bytes {
        match self {
            Self::Put { kv, .. } => &kv.key,
            Self::Delete { key, .. } => key,
        }
    }

    /// The revision of the change.
    pub fn mod_revision(&self) -> i64 {
        match self {
            Self::Put { kv, .. } => kv.mod_revision,
            Self::Delete { mod_revision, .. } => *mod_revision,
        }
    }
}
