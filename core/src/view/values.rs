//! Reads of a state whose large values are [stored by the caller](crate::values). For such a state,
//! the variants without a [`Load`] panic if they need a stored value.

use super::View;
use crate::{
    checkpoint,
    command::Command,
    request::{RangeRequest, TxnRequest},
    selection::{AppliedTxn, Selection},
    store::stamps::Stamps,
    txn::{self, TxnPlan},
    validate::Valid,
    values::{self, Load, NotLoaded, ReadError, StoredValue},
};

impl View {
    /// The length above which values are stored by the caller, if any are.
    pub fn threshold(&self) -> Option<usize> {
        self.store.threshold
    }

    /// Total length of the values that are stored by the caller. [`Self::size_bytes`] includes it.
    pub fn stored_value_bytes(&self) -> u64 {
        self.store.size().stored_bytes
    }

    /// Like [`Self::size_bytes`], but counts only the references to stored values, and also the stamps.
    pub fn memory_bytes(&self) -> u64 {
        let store = &self.store;
        store.size().memory_bytes() + store.stamps.memory_bytes() + self.leases.size_bytes()
    }

    /// Returns the stored values that a checkpoint refers to, ordered by revision. Takes long if
    /// there are many versions.
    pub fn stored_values(&self) -> Vec<StoredValue> {
        if self.stored_value_bytes() == 0 {
            return Vec::new();
        }
        let versions = self.key_versions().0.into_iter();
        versions.filter_map(StoredValue::new).collect()
    }

    /// Like [`Self::select`].
    ///
    /// # Errors
    ///
    /// As [`Self::range`], or a value is not available.
    pub fn select_with(
        &self,
        request: &Valid<RangeRequest>,
        load: Load<'_>,
    ) -> Result<Selection, ReadError> {
        self.store.check_revision(request.revision)?;
        Ok(self.store.select(request, self.store.revision(), load)?)
    }

    /// Like [`Self::check_compares`].
    ///
    /// # Errors
    ///
    /// As [`Self::check_compares`], or a value is not available.
    pub fn check_compares_with(
        &self,
        request: &TxnRequest,
        keys_max: u64,
        load: Load<'_>,
    ) -> Result<(), ReadError> {
        TxnPlan::decide(request, &self.store, keys_max, load).map(drop)
    }

    /// Like [`Self::read_txn`]. Ranges are [sorted](AppliedTxn::sort_with) already.
    ///
    /// # Errors
    ///
    /// As [`Self::read_txn`], or a value is not available.
    ///
    /// # Panics
    ///
    /// Panics if the transaction is not [read-only](TxnRequest::is_read_only).
    pub fn read_txn_with(
        &self,
        request: &Valid<TxnRequest>,
        load: Load<'_>,
    ) -> Result<AppliedTxn, ReadError> {
        let mut read = txn::read(request, &self.store, load)?;
        read.sort_with(load)?;
        Ok(read)
    }

    /// Loads the values that a command would need if it were applied next.
    ///
    /// # Errors
    ///
    /// One of them is not available.
    pub fn check_values(&self, command: &Command, load: Load<'_>) -> Result<(), NotLoaded> {
        let (request, keys_max) = match command {
            Command::Put(put) => return txn::written_value(put, &self.store, load).map(drop),
            Command::Txn(request) => (request, u64::MAX),
            Command::BoundedTxn { request, keys_max } => (request, *keys_max),
            _ => return Ok(()),
        };
        values::refusal(self.check_compares_with(request, keys_max, load)).map(drop)
    }

    /// Returns the [`Self::state_hash`] that this state would have with all values in memory.
    ///
    /// # Errors
    ///
    /// A value is not available.
    pub fn state_hash_with(&self, load: Load<'_>) -> Result<u64, NotLoaded> {
        let (mut chunks, mut hash) = (self.checkpoint(), 0);
        while let Some(chunk) = chunks.next_with(load)? {
            hash = checkpoint::hash_chunk(hash, &chunk);
        }
        Ok(hash)
    }

    /// Computes a checksum of the data that clients have stored, which is equal on members with the
    /// same data. Unlike [`Self::state_hash`] it does not depend on the log: changes of the leader,
    /// restarts and renewals of leases do not affect it. Reads the whole state.
    ///
    /// # Errors
    ///
    /// A value is not available.
    pub fn content_hash_with(&self, load: Load<'_>) -> Result<u32, NotLoaded> {
        let mut content = Self {
            applied_index: 0,
            applied_term: 0,
            time_ms: 0,
            lease_renewals_flushed: false,
            leases: self.leases.without_renewals(),
            ..self.clone()
        };
        content.store.stamps = Stamps::default();
        let hash = content.state_hash_with(load)?;
        Ok((hash ^ hash >> 32) as u32)
    }
}
