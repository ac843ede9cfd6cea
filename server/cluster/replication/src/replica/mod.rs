//! This member's copy of the replicated state, and everything that reacts to applied entries.
//!
//! * `decoded`: what is applied. `effects`: what it does to the state.
//! * `proposals`: requests that wait for the outcome of their proposals.
//! * `applied_index`: readers that wait until an entry is applied.
//! * `watches`: delivers changes to watchers. `event_size`: the size of these changes. `readers`: who may get them.
//! * `leases`: the deadlines of leases, which the leader keeps. `cluster_clock`: the leader's time.
//! * `apart`: commands that take long. `restore`: the state of a checkpoint.
//! * `release`: makes room for that state. `compactions`: removes compacted history.
//! * `log_growth`: the entries since the last checkpoint. `metrics`: counts what was applied.
//! * `running_hash`: what members compare. `manual_alarms`: which alarms they leave alone.

mod apart;
mod applied_index;
mod cluster_clock;
mod compactions;
mod decoded;
mod effects;
mod event_size;
mod leases;
mod log_growth;
mod manual_alarms;
mod metrics;
mod proposals;
mod readers;
mod release;
mod restore;
mod running_hash;
mod watches;

use std::sync::{
    Arc, RwLock,
    atomic::{AtomicBool, AtomicU64, Ordering},
};

use quorate_auth::{
    Auth, TokenEffect,
    audit::{AuditLog, Line},
};
use quorate_core::{
    Applied, Command, Entry, StateMachine, Version, View, kv::Event, limits::WatchLimits,
    values::NewValues,
};
use quorate_ids::{Index, Term};
use quorate_probe::ProposalStep;
use quorate_runtime::{Changes, clock, task};
use quorate_storage::{Unreadable, Values};

use self::{
    applied_index::AppliedIndex, effects::Effects, leases::LeaderLeases, log_growth::LogGrowth,
    manual_alarms::ManualAlarms, proposals::Proposals, running_hash::outcome_digest,
    watches::Watches,
};
pub use self::{
    cluster_clock::ClusterClock,
    compactions::CompactStep,
    leases::LeaseAnswer,
    metrics::{ApplyMetrics, KeyMetrics},
    proposals::{Lost, Outcome, Requester, WaitResult},
    running_hash::{HashMark, RunningHash},
};
pub(crate) use self::{
    decoded::DecodedProposal,
    restore::{Needs, restore, summarize},
};
pub use self::{leases::LeaseTimes, readers::Reader, watches::WatchStream};

/// Observes every applied entry, in order. The simulator uses this to compare replicas with each
/// other and with models. Implementations must be fast and must not call back into the server.
pub trait Observer: Send + Sync {
    /// Called before `entry` is applied, on the same thread.
    fn applying(&self, _entry: &Entry) {}

    /// Called before [`Self::applied`] with the values that the entry has stored outside of the state.
    fn stored(&self, _values: &NewValues) {}

    /// Called after `entry` was applied, with its result and the new state, which readers see from
    /// now on.
    fn applied(&self, entry: &Entry, applied: &Applied, state: &StateMachine);

    /// Called when a checkpoint of another member replaces the state.
    fn restored(&self, state: &StateMachine);

    /// Called after watchers and leases were updated for the last applied entry or the replaced
    /// state.
    fn settled(&self, replica: &Replica);
}

/// The replicated state of a member, and everything that must be updated when it changes.
pub struct Replica {
    state: RwLock<StateMachine>,
    /// The large values that the state refers to.
    pub values: Values,
    /// Requests that wait for their proposals.
    pub proposals: Proposals,
    /// Readers that wait for an index.
    pub applied_index: AppliedIndex,
    /// Watch streams.
    pub watches: Arc<Watches>,
    /// Tokens and passwords.
    pub auth: Auth,
    /// Cluster time, if this member is the leader.
    pub clock: Arc<ClusterClock>,
    /// Deadlines of leases, if this member is the leader.
    pub leases: LeaderLeases,
    /// What was applied.
    pub metrics: ApplyMetrics,
    /// The NOSPACE alarms that clients have raised.
    pub manual_alarms: ManualAlarms,
    /// The hash of what was applied.
    pub running_hash: RunningHash,
    /// Whether the cluster version has that hash.
    is_hashed: AtomicBool,
    /// Gets the changes that this member has proposed.
    pub audit_log: Option<AuditLog>,
    /// Size of the state. It is stored separately because every write needs it.
    size_bytes: AtomicU64,
    /// The same without the large values.
    memory_bytes: AtomicU64,
    log_growth: LogGrowth,
    observer: Option<Arc<dyn Observer>>,
    /// See [`limits::INLINE_COMMAND_KEYS_MAX`](quorate_core::limits::INLINE_COMMAND_KEYS_MAX).
    inline_keys_max: usize,
    /// See [`WatchLimits::unpacked_events_max`].
    unpacked_events_max: usize,
    /// See [`ReplicaOptions::memory_bytes_max`].
    memory_bytes_max: u64,
    /// Announces that a snapshot has replaced the state.
    replaced: Changes,
    /// Whether compaction must wait, because a modified copy is about to replace the state.
    is_compaction_held: AtomicBool,
    /// See [`Self::is_computing`].
    is_computing: Arc<AtomicBool>,
}

/// What a [`Replica`] needs beside its state.
pub struct ReplicaOptions {
    /// Limits of watchers.
    pub watch_limits: WatchLimits,
    /// See [`limits::INLINE_COMMAND_KEYS_MAX`](quorate_core::limits::INLINE_COMMAND_KEYS_MAX).
    pub inline_keys_max: usize,
    /// The memory that the state and that of a snapshot may use together.
    pub memory_bytes_max: u64,
    /// Size of the checkpoint that the state is from, or 0.
    pub checkpoint_bytes: u64,
    /// See [`Proposals::new`].
    pub first_request: u64,
    /// Observes every applied entry.
    pub observer: Option<Arc<dyn Observer>>,
    /// See [`Replica::audit_log`].
    pub audit_log: Option<AuditLog>,
}

/// Length of the values that these events have written.
fn put_bytes(events: &[Event]) -> u64 {
    let bytes = events.iter().map(|event| match event {
        Event::Put { kv, .. } => kv.value_bytes() as u64,
        Event::Delete { .. } => 0,
    });
    bytes.sum()
}

impl Replica {
    /// `state` is empty or restored, and has the threshold of `values`.
    pub fn new(state: StateMachine, values: Values, auth: Auth, options: ReplicaOptions) -> Self {
        let ReplicaOptions {
            watch_limits,
            inline_keys_max,
            memory_bytes_max,
            checkpoint_bytes,
            first_request,
            observer,
            audit_log,
        } = options;
        let clock = Arc::new(ClusterClock::new(state.time_ms()));
        let replica = Self {
            values,
            proposals: Proposals::new(Term(state.applied_term()), first_request),
            applied_index: AppliedIndex::new(Index(state.applied_index())),
            watches: Arc::new(Watches::new(watch_limits, state.revision())),
            auth,
            metrics: ApplyMetrics::default(),
            leases: LeaderLeases::new(clock.clone()),
            clock,
            running_hash: RunningHash::default(),
            manual_alarms: ManualAlarms::default(),
            is_hashed: AtomicBool::new(false),
            audit_log,
            size_bytes: AtomicU64::new(0),
            memory_bytes: AtomicU64::new(0),
            log_growth: LogGrowth::new(checkpoint_bytes, Index(state.applied_index())),
            state: RwLock::new(state),
            observer,
            inline_keys_max,
            unpacked_events_max: watch_limits.unpacked_events_max(),
            memory_bytes_max,
            replaced: Changes::default(),
            is_compaction_held: AtomicBool::new(false),
            is_computing: Arc::default(),
        };
        replica.with_state(|state| replica.note_state(state));
        replica
    }

    /// Calls `f` with the current state under the read lock. `f` must not read keys or leases, which
    /// [`Self::with_keys`] and [`Self::view`] provide.
    pub fn with_state<T>(&self, f: impl FnOnce(&StateMachine) -> T) -> T {
        f(&self.state.read().expect("apply does not panic"))
    }

    /// Estimated size of the state in bytes. It may lag slightly behind the state.
    pub fn size_bytes(&self) -> u64 {
        self.size_bytes.load(Ordering::Relaxed)
    }

    /// Estimated memory for the state and for the values that are not in files yet, in bytes. If leases have
    /// very many keys, it includes a reserve for their expiry.
    pub fn memory_bytes(&self) -> u64 {
        self.memory_bytes.load(Ordering::Relaxed) + self.values.unwritten_bytes()
    }

    /// Applies a proposal. Expensive commands are applied on another thread, but the next entry must
    /// wait for them.
    ///
    /// # Errors
    /// It needs a value that was not repaired in time. Nothing was changed.
    pub(crate) async fn apply(&self, proposal: &DecodedProposal) -> Result<(), Unreadable> {
        let entry = &proposal.entry;
        let (index, term) = (Index(entry.index), Term(entry.term));
        let token_effect = TokenEffect::of(&entry.command);
        let operation = metrics::operation(&entry.command);
        let begun = clock::now();
        let (applied, apart) = match self.apply_promptly(proposal) {
            Some(applied) => (applied, None),
            None => {
                let (applied, apart) = Box::pin(self.apply_in_background(proposal)).await?;
                (applied, Some(apart))
            }
        };
        let digest = apart.as_ref().map(|it| it.digest);
        let digest = digest.unwrap_or_else(|| outcome_digest(&applied, applied.events.iter()));
        self.add_to_hash(index, term, [proposal.digest, digest]);
        let omitted = apart.as_ref().map_or(0, |it| it.omitted);
        (self.metrics).applied(operation, &applied, omitted, begun.elapsed());
        quorate_probe::proposal(proposal.request_id, ProposalStep::Applied);
        self.log_growth.add(match entry.command.reads_values() {
            // A short entry can copy large values.
            true => proposal.bytes.max(put_bytes(&applied.events)),
            false => proposal.bytes,
        });
        self.clock.applied(applied.time_ms);
        self.leases.applied(term, &applied);
        if let Some(effect) = token_effect.and_then(|effect| effect.after(&applied.result)) {
            self.auth.applied(term.get(), index.get(), effect);
        }
        if let (Command::Auth(change), Ok(_)) = (&entry.command, &applied.result) {
            (self.watches).review(change, &self.with_state(StateMachine::view));
        }
        if let Some(keys) = apart.as_ref().and_then(|it| it.changed_keys.as_ref()) {
            self.watches.publish_range(applied.revision, keys);
        } else if applied.events.len() > self.inline_keys_max {
            let events = applied.events.clone();
            Box::pin(self.publish_in_background(applied.revision, events)).await;
        } else if !applied.events.is_empty() {
            self.watches.publish(applied.revision, &applied.events);
        } else if let Command::RaiseRevision { .. } = entry.command {
            self.watches.restored(applied.revision);
        }
        self.audit(proposal, &applied, omitted);
        let outcome = Outcome {
            revision: applied.revision,
            result: applied.result,
            begun,
        };
        if let Some(observer) = &self.observer {
            observer.settled(self);
        }
        let unheard = self.proposals.applied(proposal.request_id, term, outcome);
        self.applied_index.advance(index);
        if apart.is_some() {
            task::drop_in_background((unheard, applied.events));
        }
        Ok(())
    }

    /// Records a change of keys if this member has proposed it, even if its client is gone.
    fn audit(&self, proposal: &DecodedProposal, applied: &Applied, omitted: usize) {
        if let Some(log) = &self.audit_log
            && !applied.events.is_empty()
            && self.proposals.is_own(proposal.request_id)
        {
            let wall_ms = proposal.wall_ms.unwrap_or_else(clock::wall_ms);
            let client = self.proposals.client(proposal.request_id);
            log.record(&Line::change(
                wall_ms,
                &proposal.entry,
                applied,
                omitted,
                client.as_deref(),
            ));
        }
    }

    /// Applies an entry on this thread, unless that would take too long or wait for the disk.
    fn apply_promptly(&self, proposal: &DecodedProposal) -> Option<Applied> {
        let entry = &proposal.entry;
        let mut state = self.state.write().expect("apply does not panic");
        if state.is_expensive(&entry.command, self.inline_keys_max) {
            return None;
        }
        self.observer.iter().for_each(|it| it.applying(entry));
        let effects = Effects::of(&mut state, proposal, usize::MAX, &mut self.values.prompt());
        Some(self.complete(entry, effects.ok()?, &state))
    }

    /// Does what must happen before readers see the state after an entry.
    fn complete(&self, entry: &Entry, effects: Effects, state: &StateMachine) -> Applied {
        if let Some(observer) = &self.observer {
            let applied: &Applied = &effects.with_all_events(state);
            observer.stored(&effects.values);
            observer.applied(entry, applied, state);
        }
        let applied = &effects.applied;
        if applied.result.is_ok() {
            self.manual_alarms.applied(entry);
        }
        if effects.has_read_values {
            self.log_growth.note_reading(Index(entry.index));
        }
        self.values.add(effects.values);
        self.note_state(state);
        effects.applied
    }

    fn add_to_hash(&self, index: Index, term: Term, digests: [u32; 2]) {
        if self.is_hashed.load(Ordering::Relaxed) {
            self.running_hash.add(index, term, digests);
        }
    }

    /// Skips an entry of Raft itself, which does not change the state.
    pub fn skip(&self, index: Index, term: Term) {
        self.state
            .write()
            .expect("apply does not panic")
            .skip(index.get(), term.get());
        self.add_to_hash(index, term, [0, 0]);
        self.proposals.passed(term);
        self.applied_index.advance(index);
    }

    /// Replaces the state by that of another member, which is at a later index. It was restored
    /// from a checkpoint of `checkpoint_bytes`.
    pub fn replace(&self, machine: StateMachine, checkpoint_bytes: u64) {
        let index = Index(machine.applied_index());
        let revision = machine.revision();
        let term = Term(machine.applied_term());
        let time_ms = machine.time_ms();
        if let Some(observer) = &self.observer {
            observer.restored(&machine);
        }
        let rights = |state: &StateMachine| (state.auth_enabled(), state.auth_revision());
        let has_same_rights = self.with_state(rights) == rights(&machine);
        let replace = || {
            let mut state = self.state.write().expect("apply does not panic");
            self.note_state(&machine);
            std::mem::replace(&mut *state, machine)
        };
        let replaced = match has_same_rights {
            true => replace(),
            false => self.watches.end_for_clients(replace),
        };
        task::drop_in_background(replaced);
        self.replaced.announce();
        self.clock.applied(time_ms);
        self.leases.forget();
        self.auth.restored();
        self.watches.restored(revision);
        self.proposals.skipped(term);
        if let Some(observer) = &self.observer {
            observer.settled(self);
        }
        self.log_growth.restart(index);
        self.log_growth.checkpointed(index, checkpoint_bytes);
        self.applied_index.advance(index);
    }

    /// See [`StateMachine::count_step`].
    pub fn count_step(&self, versions_max: usize) -> bool {
        if self.with_state(|state| state.quotas().all(|(_, it)| it.is_complete)) {
            return false;
        }
        let mut state = self.state.write().expect("apply does not panic");
        state.has_keys() && state.count_step(versions_max)
    }

    /// The caller must hold the write lock of the state, so that updates are stored in order.
    fn note_state(&self, state: &StateMachine) {
        self.size_bytes.store(state.size_bytes(), Ordering::Relaxed);
        // An expiry cannot be refused, so its deletions must fit into the last quarter of the memory.
        let with_expiries = state.memory_bytes() + state.expiry_memory_bytes();
        let memory_bytes = state.memory_bytes().max(with_expiries / 4 * 3);
        self.memory_bytes.store(memory_bytes, Ordering::Relaxed);
        let is_hashed = state.cluster_version() >= Some(Version::RUNNING_HASH);
        self.is_hashed.store(is_hashed, Ordering::Relaxed);
    }

    /// Checks the invariants of all data structures. This reads the whole state, and is meant for
    /// tests and the simulator.
    ///
    /// # Panics
    /// An invariant is violated.
    pub fn validate(&self) {
        self.try_view().inspect(View::validate);
        self.watches.validate();
        self.leases.validate();
    }

    /// Records that a checkpoint of `bytes` covers the log up to `index`.
    pub fn checkpointed(&self, index: Index, bytes: u64) {
        self.log_growth.checkpointed(index, bytes);
    }

    /// Size of the log since the last checkpoint.
    pub fn log_growth(&self) -> &LogGrowth {
        &self.log_growth
    }
}
