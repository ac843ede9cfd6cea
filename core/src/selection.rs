//! The result of a range read, without copies of the data.

use std::fmt;

use bytes::Bytes;

use crate::{
    kv::{KeyValue, LeaseId},
    limits::TXN_READ_KEYS_MAX,
    request::RangeRequest,
    response::{OpResponse, RangeResponse, TxnResponse},
    store::{Store, record::Record},
    values::{Load, NotLoaded, Reference, without_loading},
};

/// The key-value pairs of a range. Shares them with the state, so it takes eight bytes per key.
///
/// [`RangeResponse`] has the same content and takes much more memory, but is more convenient.
#[derive(Clone, Debug, Default)]
pub struct Selection {
    /// See [`RangeResponse::revision`].
    pub revision: i64,
    /// See [`RangeResponse::more`].
    pub more: bool,
    /// See [`RangeResponse::count`].
    pub count: i64,
    pub(crate) records: Vec<Record>,
    pub(crate) keys_only: bool,
}

/// A key-value pair of a [`Selection`]. The fields are those of [`KeyValue`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "see `KeyValue`")]
pub struct Pair<'a> {
    pub key: &'a [u8],
    pub create_revision: i64,
    pub mod_revision: i64,
    pub version: i64,
    pub value: &'a [u8],
    pub lease: Option<LeaseId>,
}

impl Selection {
    /// Number of key-value pairs.
    pub fn len(&self) -> usize {
        self.records.len()
    }

    /// Whether there are no key-value pairs.
    pub fn is_empty(&self) -> bool {
        self.records.is_empty()
    }

    /// Returns the key-value pair at a position of the response.
    pub fn get(&self, position: usize) -> Option<Pair<'_>> {
        let mut pair = Pair::from(self.records.get(position)?);
        if self.keys_only {
            pair.value = &[];
        }
        Some(pair)
    }

    /// Returns the value at a position of the response without copying it.
    pub fn shared_value(&self, position: usize) -> Option<Bytes> {
        let record = self.records.get(position)?;
        Some(match self.keys_only {
            true => Bytes::new(),
            false => record.shared_value(),
        })
    }

    /// Returns the reference that is in place of the value at a position, if there is one.
    pub fn reference(&self, position: usize) -> Option<Reference> {
        let record = self.records.get(position).filter(|_| !self.keys_only)?;
        record.reference()
    }

    /// Size of all keys and values, wherever the values are.
    pub fn data_bytes(&self) -> usize {
        let bytes = |record: &Record| match self.keys_only {
            true => record.key().len(),
            false => record.key().len() + record.value_bytes(),
        };
        self.records.iter().map(bytes).sum()
    }
}

impl<'a> From<&'a Record> for Pair<'a> {
    fn from(record: &'a Record) -> Self {
        Self {
            key: record.key(),
            create_revision: record.create_revision(),
            mod_revision: record.at().main,
            version: record.version(),
            value: record.value(),
            lease: record.lease(),
        }
    }
}

impl<'a> From<&'a KeyValue> for Pair<'a> {
    fn from(kv: &'a KeyValue) -> Self {
        Self {
            key: &kv.key,
            create_revision: kv.create_revision,
            mod_revision: kv.mod_revision,
            version: kv.version,
            value: &kv.value,
            lease: kv.lease,
        }
    }
}

impl From<Selection> for RangeResponse {
    fn from(selection: Selection) -> Self {
        let Selection {
            revision,
            more,
            count,
            records,
            keys_only,
        } = selection;
        let mut kvs: Vec<KeyValue> = Vec::with_capacity(records.len());
        kvs.extend(records.iter().filter_map(Record::key_value));
        if keys_only {
            kvs.iter_mut().for_each(|kv| kv.value.clear());
        }
        Self {
            revision,
            kvs,
            more,
            count,
        }
    }
}

/// A range read in a transaction that was applied. Only the member that answers the client needs its
/// result, so a large range is read there, after the transaction.
#[derive(Clone)]
pub struct DeferredRange(Deferred);

#[derive(Clone)]
enum Deferred {
    Done(RangeResponse),
    /// It was sorted by stored values.
    Sorted(Selection),
    /// The store as it was when the transaction came to this operation. Cloning it is cheap, and it
    /// never changes.
    Pending {
        store: Box<Store>,
        request: Box<RangeRequest>,
        revision: i64,
    },
}

/// The result of an applied transaction.
pub type AppliedTxn = TxnResponse<DeferredRange>;

impl DeferredRange {
    /// Reads the range if it is small. `revision` is the current one. The requested revision must have
    /// been checked.
    pub(crate) fn of(store: &Store, request: &RangeRequest, revision: i64) -> Self {
        let may_load = request.sorts_by_value() && store.size().stored_bytes > 0;
        if !may_load && !store.is_wide(&request.range, TXN_READ_KEYS_MAX) {
            let selection = without_loading(|load| store.select(request, revision, load));
            return RangeResponse::from(selection).into();
        }
        Self(Deferred::Pending {
            store: Box::new(store.clone()),
            request: Box::new(request.clone()),
            revision,
        })
    }

    /// Returns the result, if it is known already.
    pub fn known(&self) -> Option<&RangeResponse> {
        match &self.0 {
            Deferred::Done(response) => Some(response),
            Deferred::Sorted(_) | Deferred::Pending { .. } => None,
        }
    }

    /// Returns the result, if it is known already.
    ///
    /// # Errors
    ///
    /// The range has still to be read.
    pub fn done(self) -> Result<RangeResponse, Self> {
        match self.0 {
            Deferred::Done(response) => Ok(response),
            pending => Err(Self(pending)),
        }
    }

    /// Reads the range now if it is sorted by value, so that other calls need no stored values. May
    /// take long.
    ///
    /// # Errors
    ///
    /// A value is not available.
    pub fn sort_with(&mut self, load: Load<'_>) -> Result<(), NotLoaded> {
        if let Deferred::Pending {
            store,
            request,
            revision,
        } = &self.0
            && request.sorts_by_value()
        {
            self.0 = Deferred::Sorted(store.select(request, *revision, load)?);
        }
        Ok(())
    }

    /// Whether [`Self::sort_with`] has read the range, and keeps its result.
    pub fn is_sorted(&self) -> bool {
        matches!(self.0, Deferred::Sorted(_))
    }

    /// Reads the range. May take long. With a threshold, [`Self::sort_with`] must come first.
    pub fn select(&self) -> Selection {
        match &self.0 {
            Deferred::Done(response) => unreachable!("{response:?} is known"),
            Deferred::Sorted(selection) => selection.clone(),
            Deferred::Pending {
                store,
                request,
                revision,
            } => without_loading(|load| store.select(request, *revision, load)),
        }
    }

    /// Returns the result. May take long.
    pub fn read(self) -> RangeResponse {
        match self.done() {
            Ok(response) => response,
            Err(pending) => pending.select().into(),
        }
    }
}

impl AppliedTxn {
    /// Calls [`DeferredRange::sort_with`] for all reads.
    ///
    /// # Errors
    ///
    /// A value is not available.
    pub fn sort_with(&mut self, load: Load<'_>) -> Result<(), NotLoaded> {
        self.responses
            .iter_mut()
            .try_for_each(|response| match response {
                OpResponse::Range(range) => range.sort_with(load),
                OpResponse::Txn(nested) => nested.sort_with(load),
                OpResponse::Put(_) | OpResponse::DeleteRange(_) => Ok(()),
            })
    }
}

impl From<RangeResponse> for DeferredRange {
    fn from(response: RangeResponse) -> Self {
        Self(Deferred::Done(response))
    }
}

/// Compares the results. May take long.
impl PartialEq for DeferredRange {
    fn eq(&self, other: &Self) -> bool {
        self.clone().read() == other.clone().read()
    }
}

impl Eq for DeferredRange {}

/// Shows the result. May take long.
impl fmt::Debug for DeferredRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.clone().read().fmt(f)
    }
}
