//! Read access to the replicated state.

mod auth;
mod values;

use std::{collections::BTreeMap, ops::Bound, sync::Arc};

use bytes::Bytes;

use crate::{
    alarm::{Alarm, AlarmSet},
    auth::table::AuthTable,
    checkpoint::{self, Checkpoint},
    command::Command,
    error::Error,
    kv::{Event, KeyRange, LeaseId},
    lease::table::LeaseTable,
    limits,
    members::Members,
    quota::{Quota, Usage},
    request::{PageRequest, RangeRequest, TxnRequest},
    response::{HashKv, LeaseInfo, Page, RangeResponse},
    selection::{AppliedTxn, Selection},
    store::Store,
    txn,
    validate::Valid,
    values::{refusal, without_loading},
    version::{DowngradeError, Version},
    watch,
};

/// An immutable view of the replicated state after one log entry. Cloning is O(1), and reading does
/// not block writes.
#[derive(Clone, Debug)]
pub struct View {
    pub(crate) applied_index: u64,
    pub(crate) applied_term: u64,
    pub(crate) time_ms: u64,
    pub(crate) store: Store,
    pub(crate) leases: LeaseTable,
    pub(crate) lease_renewals_flushed: bool,
    pub(crate) members: Members,
    pub(crate) cluster_version: Option<Version>,
    pub(crate) downgrade: Option<Version>,
    pub(crate) origin_nonce: Option<u64>,
    pub(crate) has_pending_raise: bool,
    pub(crate) alarms: AlarmSet,
    pub(crate) auth: AuthTable,
}

impl View {
    /// The state before the first log entry.
    pub(crate) fn empty() -> Self {
        Self {
            applied_index: 0,
            applied_term: 0,
            time_ms: 0,
            store: Store::new(),
            leases: LeaseTable::default(),
            lease_renewals_flushed: false,
            members: Members::default(),
            cluster_version: None,
            downgrade: None,
            origin_nonce: None,
            has_pending_raise: false,
            alarms: AlarmSet::default(),
            auth: AuthTable::new(),
        }
    }

    /// Reads the keys of a range.
    ///
    /// # Errors
    ///
    /// [`Error::FutureRevision`] if the revision is above the current one, [`Error::Compacted`] if
    /// it is below the compact revision. The compact revision itself is readable.
    pub fn range(&self, request: &Valid<RangeRequest>) -> Result<RangeResponse, Error> {
        self.select(request).map(Into::into)
    }

    /// Same as [`Self::range`], but shares the data instead of copying references to it.
    ///
    /// # Errors
    ///
    /// As [`Self::range`].
    pub fn select(&self, request: &Valid<RangeRequest>) -> Result<Selection, Error> {
        without_loading(|load| refusal(self.select_with(request, load)))
    }

    /// Checks that the compares of a transaction examine at most `keys_max` keys, including those that
    /// were deleted since the compact revision.
    ///
    /// # Errors
    ///
    /// [`Error::TooManyTxnKeys`].
    pub fn check_compares(&self, request: &TxnRequest, keys_max: u64) -> Result<(), Error> {
        without_loading(|load| refusal(self.check_compares_with(request, keys_max, load)))
    }

    /// Reads the first keys of a range. The cost depends on the size of the result, not on that of
    /// the range.
    ///
    /// # Errors
    ///
    /// As [`Self::range`].
    pub fn page(&self, request: &PageRequest) -> Result<Page, Error> {
        self.store.page(request)
    }

    /// Executes a read-only transaction.
    ///
    /// # Errors
    ///
    /// As [`Self::range`], for each range read of the executed branch.
    ///
    /// # Panics
    ///
    /// Panics if the transaction is not [read-only](TxnRequest::is_read_only).
    pub fn read_txn(&self, request: &Valid<TxnRequest>) -> Result<AppliedTxn, Error> {
        without_loading(|load| refusal(txn::read(request, &self.store, load)))
    }

    /// The current revision; 1 before the first change.
    pub fn revision(&self) -> i64 {
        self.store.revision()
    }

    /// The compact revision, which is the oldest readable one; -1 if there was no compaction.
    pub fn compact_revision(&self) -> i64 {
        self.store.compact_revision()
    }

    /// Whether there are compacted versions to remove with
    /// [`StateMachine::compact_step`](crate::StateMachine::compact_step).
    pub fn is_compacting(&self) -> bool {
        self.store.is_compacting()
    }

    /// Number of puts and deletions of keys that physical compaction has not removed. Differs between
    /// members.
    pub fn stored_changes(&self) -> usize {
        self.store.stored_changes()
    }

    /// Whether a range has more than `keys_max` keys, including deleted keys that are not compacted
    /// yet. Visits at most `keys_max + 1` keys.
    pub fn is_wide(&self, range: &KeyRange, keys_max: usize) -> bool {
        self.store.is_wide(range, keys_max)
    }

    /// Log index of the last applied entry; 0 if there is none.
    pub fn applied_index(&self) -> u64 {
        self.applied_index
    }

    /// Term of the last applied entry; 0 if there is none.
    pub fn applied_term(&self) -> u64 {
        self.applied_term
    }

    /// Cluster time in milliseconds: the greatest time of an applied entry.
    pub fn time_ms(&self) -> u64 {
        self.time_ms
    }

    /// Returns a lease with its keys.
    pub fn lease(&self, id: LeaseId) -> Option<LeaseInfo> {
        self.leases.info(id)
    }

    /// Whether a lease exists.
    pub fn has_lease(&self, id: LeaseId) -> bool {
        self.leases.contains(id)
    }

    /// Iterates over all leases, ordered by ID. Returns the ID, the granted time to live in
    /// seconds, and the cluster time in milliseconds of the grant or of the last replicated
    /// renewal.
    pub fn leases(&self) -> impl Iterator<Item = (LeaseId, i64, u64)> + '_ {
        self.leases_from(Bound::Unbounded)
    }

    /// Like [`Self::leases`], but begins at `from`.
    pub fn leases_from(
        &self,
        from: Bound<LeaseId>,
    ) -> impl Iterator<Item = (LeaseId, i64, u64)> + '_ {
        self.leases
            .from(from)
            .map(|(id, lease)| (id, lease.ttl_s, lease.renewed_at_ms))
    }

    /// The members of the cluster.
    pub fn members(&self) -> &Members {
        &self.members
    }

    /// The cluster version, if it is set.
    pub fn cluster_version(&self) -> Option<Version> {
        self.cluster_version
    }

    /// Whether the revision has to be [raised](crate::raise) before a client is served.
    pub fn has_pending_raise(&self) -> bool {
        self.has_pending_raise
    }

    /// Whether all members can apply a command.
    pub fn supports(&self, command: &Command) -> bool {
        let since = command.since();
        // A restored cluster has quotas before its version is raised. Older members cannot read such a state.
        let has_quotas = || matches!(command, Command::Quota(_)) && !self.store.quotas.is_empty();
        since.is_none() || since <= self.cluster_version || has_quotas()
    }

    /// Iterates over the quotas, ordered by prefix, with their usage on this member.
    pub fn quotas(&self) -> impl Iterator<Item = (&Quota, Usage)> {
        self.store.quotas.iter()
    }

    /// The limit of each prefix that has a quota, in bytes.
    pub fn quota_limits(&self) -> BTreeMap<Bytes, u64> {
        let limits = self
            .quotas()
            .map(|(it, _)| (it.prefix.clone(), it.limit_bytes));
        limits.collect()
    }

    /// A number that differs between clusters, never 0. It is fixed when the cluster version reaches
    /// [`Version::ORIGINS`], so that the members of an older cluster can agree on an origin.
    pub fn origin_nonce(&self) -> Option<u64> {
        self.origin_nonce
    }

    /// The target of the downgrade that is in progress.
    pub fn downgrade(&self) -> Option<Version> {
        self.downgrade
    }

    /// Checks whether a downgrade can be started.
    ///
    /// # Errors
    ///
    /// Any [`DowngradeError`] except [`DowngradeError::NotInProgress`].
    pub fn check_downgrade(&self, target: Version) -> Result<(), DowngradeError> {
        let current = self
            .cluster_version
            .ok_or(DowngradeError::NoClusterVersion)?;
        if !current.can_downgrade_to(target) {
            return Err(DowngradeError::InvalidTarget);
        }
        match self.downgrade {
            Some(_) => Err(DowngradeError::InProgress),
            None => Ok(()),
        }
    }

    /// Iterates over the raised alarms, ordered by type and then by member ID.
    pub fn alarms(&self) -> impl Iterator<Item = Alarm> + '_ {
        self.alarms.iter()
    }

    /// Checks whether the alarms allow a command.
    /// [`StateMachine::apply`](crate::StateMachine::apply) makes the same check.
    ///
    /// # Errors
    ///
    /// [`Error::Corrupt`], [`Error::NoSpace`].
    pub fn check_alarms(&self, command: &Command) -> Result<(), Error> {
        self.alarms.check(command)
    }

    /// Iterates over the changes of keys since `from_revision`, inclusive, oldest first. Each item
    /// has a revision and its events in execution order. If `from_revision` is above the current
    /// revision, there are none. The previous key-value pair of an event is missing if it is
    /// compacted.
    ///
    /// # Errors
    ///
    /// [`Error::Compacted`] if `from_revision` is below the compact revision.
    pub fn history(
        &self,
        from_revision: i64,
    ) -> Result<impl Iterator<Item = (i64, Arc<[Event]>)> + '_, Error> {
        self.store.events(from_revision)
    }

    /// Number of puts and deletions in the current revision, if this state has applied it.
    pub fn last_changes(&self) -> usize {
        self.store.last_changes()
    }

    /// Iterates over the events of these changes, without previous key-value pairs. [`Self::history`] builds all
    /// events of a revision at once, whereas this iterator needs memory for only one.
    pub fn last_events(&self) -> impl Iterator<Item = Event> {
        let changes = self.store.changes_after(self.revision() - 1);
        changes.map(|version| Event::of(version, || None))
    }

    /// Computes the checksum of the key space at a revision; 0 means the current one. At negative
    /// revisions, the key space is empty. The hashes of the last
    /// [`COMPACTION_HASHES_MAX`](limits::COMPACTION_HASHES_MAX) compact revisions remain what they
    /// were before the compaction.
    ///
    /// # Errors
    ///
    /// [`Error::FutureRevision`] if the revision is above the current one, [`Error::Compacted`] if
    /// it is below the compact revision and its hash is not kept.
    pub fn hash_kv(&self, revision: i64) -> Result<HashKv, Error> {
        self.store.hash_kv(revision)
    }

    /// Whether every acknowledged keep-alive is replicated: the last leader reported this when it
    /// transferred leadership or stopped, and no keep-alive was replicated since.
    pub fn lease_renewals_flushed(&self) -> bool {
        self.lease_renewals_flushed
    }

    /// Whether [`Self::hash_compactions`] has hashes to compute.
    pub fn has_unhashed_compactions(&self) -> bool {
        !self.store.compaction_hashes.are_known()
    }

    /// Computes the hashes of the last compactions, for this view and for the state machine that it
    /// was taken from. Reads all keys once for each hash. Until this is done, the compacted
    /// versions are kept in memory. Replicas may call it at any time: it has no other visible
    /// effect.
    pub fn hash_compactions(&self) {
        self.store.compaction_hashes.iter().for_each(drop);
    }

    /// Number of keys at the current revision.
    pub fn live_keys(&self) -> usize {
        self.store.live_keys()
    }

    /// Estimated size of all stored versions and leases in bytes, including overhead. Differs
    /// between members, because each removes compacted versions at its own pace.
    pub fn size_bytes(&self) -> u64 {
        self.store.size().bytes + self.leases.size_bytes()
    }

    /// Computes a hash of the whole state, which is equal on all members at the same log index.
    /// Reads the whole state. Meant to detect diverged replicas; not cryptographic. With a threshold,
    /// it covers references instead of stored values; see [`Self::state_hash_with`].
    pub fn state_hash(&self) -> u64 {
        let chunks = self.checkpoint();
        chunks.fold(0, |hash, chunk| checkpoint::hash_chunk(hash, &chunk))
    }

    /// Checks the consistency of all data structures. Reads the whole state; for tests and the
    /// simulator.
    ///
    /// # Panics
    ///
    /// Panics if they are inconsistent, which is a bug in this crate.
    pub fn validate(&self) {
        self.store.validate();
        let everything = KeyRange::From(Bytes::from_static(b"\0"));
        let live = self.store.live(&everything);
        self.leases
            .validate(live.filter_map(|record| Some((record.lease()?, record.shared_key()))));
        assert!(
            self.leases()
                .all(|(_, _, renewed_at_ms)| renewed_at_ms <= self.time_ms)
        );
        assert_eq!(self.auth.invariants(), Ok(()));
    }

    /// Encodes the whole state as chunks of about
    /// [`CHECKPOINT_CHUNK_BYTES`](limits::CHECKPOINT_CHUNK_BYTES), which are created lazily and
    /// contain whole records. They are equal on all members at the same log index.
    /// [`crate::Restore`] decodes them.
    pub fn checkpoint(&self) -> Checkpoint {
        self.checkpoint_in_chunks(limits::CHECKPOINT_CHUNK_BYTES)
    }

    /// Like [`Self::checkpoint`], with chunks of about `chunk_bytes`.
    pub fn checkpoint_in_chunks(&self, chunk_bytes: usize) -> Checkpoint {
        Checkpoint::new(self.clone(), chunk_bytes)
    }
}

impl watch::History for View {
    fn history(&self, from: i64) -> Result<watch::Revisions<'_>, Error> {
        Ok(Box::new(self.history(from)?))
    }

    fn revision(&self) -> i64 {
        self.revision()
    }

    fn compact_revision(&self) -> i64 {
        self.compact_revision()
    }

    fn events_in_whole_revisions(&self, from: i64, events: usize) -> usize {
        self.store.count_events(from, events)
    }
}

/// Views and checkpoints are sent to other threads.
const _: () = {
    const fn is_shared<T: Send + Sync + 'static>() {}
    is_shared::<View>();
    is_shared::<Checkpoint>();
};
