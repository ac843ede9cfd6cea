//! Implements openraft's state machine with the [`Replica`] and the checkpoint files.

use std::{io, sync::Arc, time::Duration};

use futures_util::{Stream, TryStreamExt as _};
use openraft::{
    LogIdOptionExt as _, OptionalSend,
    storage::{EntryResponder, RaftLogStorage as _, RaftStateMachine},
};
use quorate_core::{Command, Version, codec::DecodeError, limits::COMPACT_STEP_KEYS};
use quorate_ids::{Index, MemberId};
use quorate_probe::probe;
use quorate_runtime::clock;
use quorate_storage::{Checkpoints, Storage};

use super::{
    checkpoint_builder::CheckpointBuilder,
    config::ConsensusOptions,
    convert,
    decoded::{self, DecodedEntry},
    divergence::Verdict,
    founding,
    log_store::LogStore,
    snapshot::{Snapshot, StoredSnapshot, receive::Receiver},
    types::{LogId, SnapshotMeta, StoredMembership, TypeConfig},
};
use crate::{
    peers::Peers,
    replica::{CompactStep, Replica},
};

mod failure;
mod stalled;

pub(super) use failure::Failure;

/// Limits of how long entries are applied without a break. Responses, events and messages of other
/// members wait for the next break. The queue of a watcher must have room for this many revisions.
const APPLY_BURST: Duration = Duration::from_millis(1);
const APPLY_BURST_ENTRIES: usize = 64;

/// A replay removes compacted history whenever the state has grown by half, and by this much.
const REPLAY_GROWTH_BYTES_MIN: u64 = 8 << 20;

pub(super) type Raft = openraft::Raft<TypeConfig, Applier>;

/// The entries that were applied since the last break.
struct Burst {
    begun: clock::Instant,
    entries: usize,
}

impl Burst {
    fn begin() -> Self {
        let begun = clock::now();
        Self { begun, entries: 0 }
    }

    /// Counts an entry, and lets other tasks run if a limit is reached.
    async fn applied(&mut self) {
        self.entries += 1;
        if self.entries == APPLY_BURST_ENTRIES || self.begun.elapsed() >= APPLY_BURST {
            tokio::task::yield_now().await;
            *self = Self::begin();
        }
    }
}

/// Applies committed entries to the replica, writes checkpoints of it, and installs snapshots.
pub(super) struct Applier {
    replica: Arc<Replica>,
    peers: Arc<Peers>,
    log: LogStore,
    checkpoints: Checkpoints,
    pub(super) snapshots: Receiver,
    checkpoint_chunk_bytes: usize,
    version: Version,
    /// As Raft sees it. The state can be [ahead](Self::is_ahead).
    last_applied: Option<LogId>,
    membership: StoredMembership,
    pub(super) failure: Failure,
    pub(super) verdict: Verdict,
}

impl Applier {
    /// `replica` must have been restored from the newest checkpoint, if there is one.
    pub(super) async fn new(
        replica: Arc<Replica>,
        peers: &Arc<Peers>,
        log: &LogStore,
        storage: &Storage,
        options: &ConsensusOptions,
    ) -> io::Result<Self> {
        let needed = replica.with_state(|state| state.cluster_version());
        check_version(needed, options.version)?;
        let checkpoints = storage.checkpoints.clone();
        let meta = match checkpoints.latest() {
            None => SnapshotMeta::default(),
            Some(latest) => {
                let snapshot = StoredSnapshot::open(&checkpoints, latest).await?;
                let (index, hash) = (latest.position.entry_index(), snapshot.running_hash()?);
                replica.running_hash.restart(index, hash);
                let description = snapshot.membership()?;
                log.term_edges.recall(&description);
                replica.manual_alarms.set(description.manual_alarms);
                snapshot.meta()?
            }
        };
        Ok(Self {
            replica,
            peers: peers.clone(),
            log: log.clone(),
            checkpoints,
            snapshots: Receiver::new(storage.state_files()),
            checkpoint_chunk_bytes: options.checkpoint_chunk_bytes,
            version: options.version,
            last_applied: meta.last_log_id,
            membership: meta.last_membership,
            failure: Failure::default(),
            verdict: Verdict::default(),
        })
    }

    /// Updates the connections to the other members.
    fn follow_members(&self) {
        let members = self.replica.with_state(|state| state.members().clone());
        debug_assert!(
            self.is_ahead()
                || members
                    .voters()
                    .map(MemberId)
                    .eq(self.membership.voter_ids()),
            "Raft's voters are those of the replicated state"
        );
        self.peers.follow(&members);
        self.peers.check_removal(&members);
    }

    /// Applies the committed entries after the checkpoint. openraft would do this when it starts, but
    /// it reads only 64 entries at a time, and does not read while it applies them.
    pub(super) async fn replay(mut self) -> io::Result<Self> {
        let verdict = self.verdict.clone();
        tokio::select! {
            biased;
            applied = self.apply_committed() => applied.map(|()| self),
            divergence = verdict.reached() => Err(io::Error::other(divergence)),
        }
    }

    async fn apply_committed(&mut self) -> io::Result<()> {
        let committed = self.log.read_committed().await?;
        if committed <= self.last_applied {
            return Ok(());
        }
        let indexes = self.last_applied.next_index()..committed.next_index();
        let mut batches = decoded::read_ahead(self.log.clone(), indexes)?;
        let mut burst = Burst::begin();
        let mut tidy_bytes = self.replica.size_bytes();
        while let Some(entries) = batches.recv().await {
            for entry in entries? {
                self.apply_one(entry).await?;
                burst.applied().await;
                let growth_max = REPLAY_GROWTH_BYTES_MIN.max(tidy_bytes / 2);
                if self.replica.size_bytes() > tidy_bytes + growth_max {
                    self.drop_compacted().await?;
                    tidy_bytes = self.replica.size_bytes();
                }
            }
        }
        Ok(())
    }

    /// Frees compacted history. The tasks that usually do this start only after the replay.
    async fn drop_compacted(&self) -> io::Result<()> {
        if !self.replica.with_state(|state| state.is_compacting()) {
            return Ok(());
        }
        // Until then, the hashes keep the old versions.
        self.replica.view().await.hash_compactions();
        while self.replica.compact_step(COMPACT_STEP_KEYS) == CompactStep::More {}
        let oldest = self.checkpoints.oldest();
        let oldest = oldest.map_or(u64::MAX, |it| it.position.entry_index().get());
        let values = &self.replica.values;
        values.sweep(self.replica.view().await, oldest).await?;
        Ok(())
    }

    async fn apply_all(
        &mut self,
        mut entries: impl Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin,
    ) -> io::Result<()> {
        let mut burst = Burst::begin();
        while let Some((entry, responder)) = entries.try_next().await? {
            self.apply_one(DecodedEntry::new(entry)?).await?;
            if let Some(responder) = responder {
                responder.send(());
            }
            burst.applied().await;
        }
        Ok(())
    }

    async fn apply_one(&mut self, entry: DecodedEntry) -> io::Result<()> {
        let log_id = entry.log_id;
        debug_assert_eq!(
            log_id.index,
            self.last_applied.next_index(),
            "entries are applied without gaps"
        );
        let (index, term) = (convert::entry_index(&log_id), convert::term_of(&log_id));
        match entry.proposal {
            _ if self.is_ahead() => {}
            None => self.replica.skip(index, term),
            Some(proposal) => {
                check_version(needed_version(&proposal.entry.command), self.version)?;
                if self.replica.values.is_congested() {
                    Box::pin(self.wait_for_disk()).await?;
                }
                if let Err(missing) = self.replica.apply(&proposal).await {
                    Box::pin(self.overcome(&proposal, missing)).await?;
                }
                probe!(EntryApplied);
            }
        }
        self.log.term_edges.note(self.last_applied, log_id);
        self.last_applied = Some(log_id);
        if let Some(membership) = entry.membership {
            self.membership = StoredMembership::new(Some(log_id), *membership);
            self.follow_members();
        }
        Ok(())
    }

    /// Whether the state contains entries that Raft has not asked to apply yet; see [`stalled`].
    fn is_ahead(&self) -> bool {
        self.replica.applied_index.get()
            > self
                .last_applied
                .as_ref()
                .map_or(Index(0), convert::entry_index)
    }

    /// Replaces the state by that of a snapshot. An error stops the member, whose next start loads a state from
    /// the disk. So keys that were released for the snapshot are never needed again.
    async fn replace_state(&self, snapshot: StoredSnapshot) -> io::Result<()> {
        self.replica.metrics.set_restoring(true);
        let (position, bytes) = (snapshot.read().position(), snapshot.content().bytes);
        let running_hash = snapshot.running_hash()?;
        let description = snapshot.membership()?;
        let values = &self.replica.values;
        let needs = snapshot.needs(values).await?;
        self.replica.make_room(needs.memory_bytes).await;
        let machine = founding::restore(snapshot.read(), values.clone()).await?;
        check_version(machine.cluster_version(), self.version)?;
        let index = Index(machine.applied_index());
        debug_assert_eq!(
            position.entry_index(),
            index,
            "a snapshot has the state of its log ID"
        );
        tracing::info!(index = index.get(), bytes, "state replaced by a snapshot");
        probe!(SnapshotInstalled);
        self.replica.running_hash.restart(index, running_hash);
        self.log.term_edges.recall(&description);
        self.replica.manual_alarms.set(description.manual_alarms);
        self.replica.replace(machine, bytes);
        self.replica.metrics.set_restoring(false);
        Ok(())
    }
}

/// The oldest version that can apply a command; `None` if all can.
fn needed_version(command: &Command) -> Option<Version> {
    match command {
        Command::ClusterVersion { version } => Some(*version),
        other => other.since(),
    }
}

/// Refuses what only a newer release can read. Decoding does this for [`Version::LATEST`], so this
/// fails only in a member that stands in for an older release.
fn check_version(needed: Option<Version>, supported: Version) -> io::Result<()> {
    match needed.filter(|needed| *needed > supported) {
        Some(needed) => Err(io::Error::other(DecodeError::ClusterVersion(needed))),
        None => Ok(()),
    }
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = StoredSnapshot;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let result = self.apply_all(entries).await;
        result.inspect_err(|error| self.failure.record(error))
    }

    async fn try_create_snapshot_builder(&mut self, _force: bool) -> Option<CheckpointBuilder> {
        match self.is_ahead() {
            true => None,
            false => Some(self.get_snapshot_builder().await),
        }
    }

    async fn get_snapshot_builder(&mut self) -> CheckpointBuilder {
        CheckpointBuilder {
            checkpoints: self.checkpoints.clone(),
            chunk_bytes: self.checkpoint_chunk_bytes,
            replica: self.replica.clone(),
            meta: SnapshotMeta {
                last_log_id: self.last_applied,
                last_membership: self.membership.clone(),
            },
            running_hash: self.replica.running_hash.latest().map(|it| it.hash),
            manual_alarms: self.replica.manual_alarms.get(),
            term_edges: self.log.term_edges.all(),
            view: Some(self.replica.view().await),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: StoredSnapshot,
    ) -> io::Result<()> {
        debug_assert!(
            meta.last_log_id > self.last_applied,
            "a snapshot is newer than the state"
        );
        if snapshot.read().position().entry_index() > self.replica.applied_index.get() {
            let result = self.replace_state(snapshot).await;
            result.inspect_err(|error| self.failure.record(error))?;
        }
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.follow_members();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let latest = match (self.is_ahead(), self.last_applied) {
            (false, _) => self.checkpoints.latest(),
            // At its start, openraft would install a newer one without checking the log against it.
            (true, applied) => applied.and_then(|it| self.checkpoints.latest_up_to(it.index)),
        };
        let Some(latest) = latest else {
            return Ok(None);
        };
        let opened = StoredSnapshot::open(&self.checkpoints, latest).await;
        let snapshot = opened.inspect_err(|error| self.failure.record(error))?;
        Ok(Some(Snapshot {
            meta: snapshot.meta()?,
            snapshot,
        }))
    }
}
