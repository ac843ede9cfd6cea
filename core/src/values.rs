//! Large values that are stored outside of the state.
//!
//! [`StateMachine::new`] keeps all values in memory, and nothing here applies to it. The state of
//! [`StateMachine::with_threshold`] has only a [`Reference`] to each value above the threshold:
//!
//! * [`StateMachine::apply_with`] returns the bytes of new values, and the caller stores them.
//! * Results and events have the encoded reference in place of the value. The caller finds it with
//!   [`KeyValue::reference`], and loads the value before anybody sees it. No value is mistaken for a
//!   reference: one that looks like a reference is stored outside, however short it is.
//! * Compares of values, `ignore_value` and sorting by value get the bytes from a [`Load`]. Their
//!   results do not depend on where a value is.
//! * A [`StoredValue`] shows whether a state, a view, a result or an event still refers to its value.
//!
//! [`StateMachine::new`]: crate::StateMachine::new
//! [`StateMachine::with_threshold`]: crate::StateMachine::with_threshold
//! [`StateMachine::apply_with`]: crate::StateMachine::apply_with

mod pairs;
mod requests;

use bytes::Bytes;

pub use self::pairs::Pairs;
use crate::{error::Error, kv::KeyValue, store::record::Record};

/// The first bytes of an encoded reference.
const MARK: [u8; 4] = *b"\0\xffqv";

/// An encoded reference: the mark, the sub revision, the length and the checksum.
type Encoded = [[u8; 4]; 4];

/// The revision of the put that has written a value. It is the same on all members.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct ValueId {
    /// The main revision.
    pub main: i64,
    /// Number of the put among the changes of that revision.
    pub sub: u32,
}

/// What the state knows about a value that is stored outside of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reference {
    /// The name of the value.
    pub id: ValueId,
    /// Its length; never 0.
    pub bytes: u32,
    /// Its CRC-32C.
    pub checksum: u32,
}

impl Reference {
    /// Returns the reference to a value, or `None` if the value stays in the state.
    pub(crate) fn above(threshold: Option<usize>, id: ValueId, value: &[u8]) -> Option<Self> {
        let is_outside = value.len() > threshold? || Self::decode(id.main, value).is_some();
        let bytes = u32::try_from(value.len()).ok().filter(|_| is_outside)?;
        Some(Self {
            id,
            bytes,
            checksum: crc32c::crc32c(value),
        })
    }

    /// Length of the value in bytes.
    pub fn value_bytes(self) -> usize {
        self.bytes as usize
    }

    /// Whether these bytes have the length and the checksum of the value.
    pub fn matches(self, value: &[u8]) -> bool {
        value.len() == self.value_bytes() && crc32c::crc32c(value) == self.checksum
    }

    pub(crate) fn encode(self) -> Encoded {
        let [sub, bytes, checksum] = [self.id.sub, self.bytes, self.checksum].map(u32::to_le_bytes);
        [MARK, sub, bytes, checksum]
    }

    /// `main` is the revision of the version that has this `value`.
    pub(crate) fn decode(main: i64, value: &[u8]) -> Option<Self> {
        let (&[MARK, sub, bytes, checksum], []) = value.as_chunks() else {
            return None;
        };
        let [sub, bytes, checksum] = [sub, bytes, checksum].map(u32::from_le_bytes);
        Some(Self {
            id: ValueId { main, sub },
            bytes,
            checksum,
        })
    }
}

impl KeyValue {
    /// Returns the reference that is in place of the value, if there is one. Only for pairs that come
    /// from a state with a threshold, and whose values were not loaded yet.
    pub fn reference(&self) -> Option<Reference> {
        Reference::decode(self.mod_revision, &self.value)
    }

    /// Length of the value, or of the one that [`Self::reference`] refers to.
    pub fn value_bytes(&self) -> usize {
        self.reference()
            .map_or(self.value.len(), Reference::value_bytes)
    }
}

/// A version of a key whose value is stored outside of the state.
#[derive(Debug)]
pub struct StoredValue(Record);

impl StoredValue {
    pub(crate) fn new(record: Record) -> Option<Self> {
        record.is_stored().then_some(Self(record))
    }

    pub(crate) fn of(record: &Record) -> Option<Self> {
        record.is_stored().then(|| Self(record.clone()))
    }

    /// The reference that the version has.
    pub fn reference(&self) -> Reference {
        self.0.reference().expect("the value is stored")
    }

    /// The key of the version.
    pub fn key(&self) -> &[u8] {
        self.0.key()
    }

    /// Whether anything else has this version, and so may still need its value. Once this is
    /// `false`, it never becomes `true` again.
    pub fn is_used(&self) -> bool {
        self.0.is_shared()
    }

    /// Whether both track the same users. Two states that were restored separately have different
    /// ones, even for equal references.
    pub fn is_same(&self, other: &Self) -> bool {
        std::ptr::eq(self.0.key(), other.0.key())
    }
}

/// Values that the caller has to store, because the state has only references to them.
pub type NewValues = Vec<(StoredValue, Bytes)>;

/// Returns a stored value. It must [match](Reference::matches) the reference.
pub type Load<'a> = &'a mut dyn FnMut(Reference) -> Result<Bytes, NotLoaded>;

/// A stored value is needed, but is not available at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the value of revision {} cannot be read", .0.id.main)]
pub struct NotLoaded(pub Reference);

/// Why a request that may need stored values has no result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ReadError {
    /// The request is refused, wherever the values are.
    #[error(transparent)]
    Refused(#[from] Error),
    /// It can be repeated when the value is available.
    #[error(transparent)]
    NotLoaded(#[from] NotLoaded),
}

/// Runs an operation that needs no stored value.
///
/// # Panics
///
/// Panics if it needs one.
pub(crate) fn without_loading<T>(operation: impl FnOnce(Load<'_>) -> Result<T, NotLoaded>) -> T {
    operation(&mut |reference| Err(NotLoaded(reference)))
        .expect("with a threshold, this needs the variant of the call that can load values")
}

/// Separates the refusal of a request from the lack of a value.
///
/// # Errors
///
/// A value is not available.
pub fn refusal<T>(result: Result<T, ReadError>) -> Result<Result<T, Error>, NotLoaded> {
    match result {
        Ok(done) => Ok(Ok(done)),
        Err(ReadError::Refused(error)) => Ok(Err(error)),
        Err(ReadError::NotLoaded(missing)) => Err(missing),
    }
}
