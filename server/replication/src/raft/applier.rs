//! Implements openraft's state machine with the [`Replica`] and the checkpoint files.

use std::{io, sync::Arc, time::Duration};

use futures_util::{Stream, TryStreamExt as _};
use openraft::{
    LogIdOptionExt as _, OptionalSend, RaftSnapshotBuilder,
    alias::SnapshotOf,
    storage::{EntryResponder, RaftLogStorage as _, RaftStateMachine},
};
use quorate_core::{View, probe};
use quorate_runtime::{clock, task};
use quorate_storage::{
    Checkpoint, CheckpointReader, Checkpoints, Need, SPACE_RETRY_INTERVAL, is_out_of_space,
};

use super::{
    convert,
    decoded::{self, DecodedEntry},
    founding,
    log_store::LogStore,
    snapshot::{self, StoredSnapshot},
    types::{LogId, SnapshotMeta, StoredMembership, TypeConfig},
};
use crate::{peers::Peers, replica::Replica};

/// A checkpoint is written in bursts of this length. After each burst, the writer pauses for a
/// multiple of the burst's duration, so that requests can use the CPU and the disk.
const ENCODE_BURST: Duration = Duration::from_millis(1);
const ENCODE_REST_FACTOR: u32 = 2;

/// Maximum pause. A long burst is usually caused by a slow sync, and needs no pause of the same
/// length.
const ENCODE_REST_MAX: Duration = Duration::from_millis(50);

/// Limits of how long entries are applied without a break. Responses, events and messages of other
/// members wait for the next break. The queue of a watcher must have room for this many revisions.
const APPLY_BURST: Duration = Duration::from_millis(1);
const APPLY_BURST_ENTRIES: usize = 64;

type Snapshot = SnapshotOf<TypeConfig, StoredSnapshot>;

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
    checkpoints: Checkpoints,
    checkpoint_chunk_bytes: usize,
    last_applied: Option<LogId>,
    membership: StoredMembership,
}

impl Applier {
    /// `replica` must have been restored from the newest checkpoint, if there is one.
    pub(super) async fn new(
        replica: Arc<Replica>,
        peers: Arc<Peers>,
        checkpoints: Checkpoints,
        checkpoint_chunk_bytes: usize,
    ) -> io::Result<Self> {
        let meta = match checkpoints.latest() {
            None => SnapshotMeta::default(),
            Some(latest) => StoredSnapshot::open(&checkpoints, latest).await?.meta()?,
        };
        Ok(Self {
            replica,
            peers,
            checkpoints,
            checkpoint_chunk_bytes,
            last_applied: meta.last_log_id,
            membership: meta.last_membership,
        })
    }

    /// Updates the connections to the other members.
    fn follow_members(&self) {
        let members = self.replica.with_state(|state| state.members().clone());
        debug_assert!(
            members.voters().eq(self.membership.voter_ids()),
            "Raft's voters are those of the replicated state"
        );
        self.peers.follow(&members);
        self.peers.check_removal(&members);
    }

    /// Applies the committed entries after the checkpoint. openraft would do this when it starts, but
    /// it reads only 64 entries at a time, and does not read while it applies them.
    pub(super) async fn replay(&mut self, mut log: LogStore) -> io::Result<()> {
        let committed = log.read_committed().await?;
        if committed <= self.last_applied {
            return Ok(());
        }
        let indexes = self.last_applied.next_index()..committed.next_index();
        let mut batches = decoded::read_ahead(log, indexes)?;
        let mut burst = Burst::begin();
        while let Some(entries) = batches.recv().await {
            for entry in entries? {
                self.apply_one(entry).await;
                burst.applied().await;
            }
        }
        Ok(())
    }

    async fn apply_one(&mut self, entry: DecodedEntry) {
        let log_id = entry.log_id;
        debug_assert_eq!(
            log_id.index,
            self.last_applied.next_index(),
            "entries are applied without gaps"
        );
        let (index, term) = (convert::entry_index(&log_id), convert::term_of(&log_id));
        match entry.proposal {
            None => self.replica.skip(index, term),
            Some(proposal) => {
                self.replica.apply(proposal).await;
                probe!(EntryApplied);
            }
        }
        if let Some(membership) = entry.membership {
            self.membership = StoredMembership::new(Some(log_id), *membership);
            self.follow_members();
        }
        self.last_applied = Some(log_id);
    }
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = StoredSnapshot;
    type SnapshotBuilder = CheckpointBuilder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last_applied, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<TypeConfig>>> + Unpin + OptionalSend,
    {
        let mut burst = Burst::begin();
        while let Some((entry, responder)) = entries.try_next().await? {
            self.apply_one(DecodedEntry::new(entry)?).await;
            if let Some(responder) = responder {
                responder.send(());
            }
            burst.applied().await;
        }
        Ok(())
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
            view: Some(self.replica.view()),
        }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: StoredSnapshot,
    ) -> io::Result<()> {
        self.replica.metrics.set_restoring(true);
        let machine = founding::restore(snapshot.read()).await?;
        let (index, bytes) = (machine.applied_index(), snapshot.content().bytes);
        debug_assert!(
            meta.last_log_id > self.last_applied,
            "a snapshot is newer than the state"
        );
        debug_assert_eq!(
            meta.last_log_id.as_ref().map(convert::entry_index),
            Some(index),
            "a snapshot has the state of its log ID"
        );
        tracing::info!(index, bytes, "state replaced by a snapshot");
        probe!(SnapshotInstalled);
        self.replica.replace(machine, bytes);
        self.replica.metrics.set_restoring(false);
        self.last_applied = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.follow_members();
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<Snapshot>> {
        let Some(latest) = self.checkpoints.latest() else {
            return Ok(None);
        };
        let snapshot = StoredSnapshot::open(&self.checkpoints, latest).await?;
        Ok(Some(Snapshot {
            meta: snapshot.meta()?,
            snapshot,
        }))
    }
}

/// Writes a checkpoint from a view of the state, while further entries are applied.
pub(super) struct CheckpointBuilder {
    checkpoints: Checkpoints,
    chunk_bytes: usize,
    replica: Arc<Replica>,
    meta: SnapshotMeta,
    /// `None` after the checkpoint is written. Dropping the view may free large parts of an old
    /// state.
    view: Option<View>,
}

impl RaftSnapshotBuilder<TypeConfig> for CheckpointBuilder {
    type SnapshotData = StoredSnapshot;

    /// Retries while the disk is full. The log is not trimmed until the checkpoint is written.
    async fn build_snapshot(&mut self) -> io::Result<Snapshot> {
        let space = self.checkpoints.space();
        let built_before = || io::Error::other("this builder has already written its snapshot");
        let view = self.view.take().ok_or_else(built_before)?;
        let began = clock::now();
        let (checkpoint, reader) = loop {
            match self.write(&view).await {
                Err(error) if is_out_of_space(&error) => space.lacks(Need::Checkpoint, &error),
                written => break written?,
            }
            clock::sleep(SPACE_RETRY_INTERVAL).await;
        };
        space.has(Need::Checkpoint);
        let (index, bytes) = (view.applied_index(), checkpoint.content.bytes);
        task::drop_in_background(view);
        tracing::info!(index, bytes, "checkpoint written");
        let times = &self.replica.metrics.checkpoints;
        times.observe_time(began.elapsed());
        self.replica.checkpointed(index, bytes);
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: StoredSnapshot::new(checkpoint, reader),
        })
    }
}

impl CheckpointBuilder {
    async fn write(&self, view: &View) -> io::Result<(Checkpoint, CheckpointReader)> {
        let mut writer = {
            let membership = convert::stored_membership_to_wire(&self.meta.last_membership);
            snapshot::begin(&self.checkpoints, self.meta.last_log_id, &membership).await?
        };
        let (view, chunk_bytes) = (view.clone(), self.chunk_bytes);
        // Encoding takes long. On a separate thread, it does not delay requests.
        let write = task::spawn_thread("checkpoint-encode", move || async move {
            task::lower_priority();
            let mut begun = clock::now();
            for chunk in view.checkpoint_in_chunks(chunk_bytes) {
                writer.write(chunk).await?;
                let worked = begun.elapsed();
                if worked >= ENCODE_BURST {
                    clock::sleep((worked * ENCODE_REST_FACTOR).min(ENCODE_REST_MAX)).await;
                    begun = clock::now();
                }
            }
            writer.commit().await
        })?;
        let written = write
            .join()
            .await
            .ok_or_else(|| io::Error::other("checkpoint encoding panicked"))?;
        Ok(written?)
    }
}
