//! Writes checkpoints of this member's state.

use std::{io, sync::Arc, time::Duration};

use openraft::RaftSnapshotBuilder;
use quorate_core::{Version, View};
use quorate_ids::Index;
use quorate_proto::peer;
use quorate_runtime::{clock, task};
use quorate_storage::{
    Checkpoint, CheckpointReader, Checkpoints, LargeValues, Need, SPACE_RETRY_INTERVAL,
    is_out_of_space,
};

use super::{
    convert,
    snapshot::{self, Snapshot, StoredSnapshot},
    types::{SnapshotMeta, TypeConfig},
};
use crate::replica::Replica;

/// A checkpoint is written in bursts of this length. After each burst, the writer pauses for a
/// multiple of the burst's duration, so that requests can use the CPU and the disk.
const ENCODE_BURST: Duration = Duration::from_millis(1);
const ENCODE_REST_FACTOR: u32 = 2;

/// Maximum pause. A long burst is usually caused by a slow sync, and needs no pause of the same
/// length.
const ENCODE_REST_MAX: Duration = Duration::from_millis(50);

/// Writes a checkpoint from a view of the state, while further entries are applied.
pub(super) struct CheckpointBuilder {
    pub(super) checkpoints: Checkpoints,
    pub(super) chunk_bytes: usize,
    pub(super) replica: Arc<Replica>,
    pub(super) meta: SnapshotMeta,
    /// The running hash after the last entry of the view.
    pub(super) running_hash: Option<u32>,
    pub(super) manual_alarms: Vec<u64>,
    pub(super) term_edges: Vec<peer::LogId>,
    /// `None` after the checkpoint is written. Dropping the view may free large parts of an old
    /// state.
    pub(super) view: Option<View>,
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
            // The view keeps what was compacted since from being freed. Raft ignores the old checkpoint, and
            // the next attempt has a new view.
            let has_shrunk = self.replica.with_state(|state| {
                // A compaction removes its versions in steps, so the view may have been taken in between.
                state.compact_revision() > view.compact_revision()
                    || state.size_bytes() < view.size_bytes()
            });
            if let Some(old) = self.checkpoints.latest().filter(|_| has_shrunk) {
                space.has(Need::Checkpoint);
                task::drop_in_background(view);
                let snapshot = StoredSnapshot::open(&self.checkpoints, old).await?;
                let meta = snapshot.meta()?;
                return Ok(Snapshot { meta, snapshot });
            }
        };
        space.has(Need::Checkpoint);
        let (index, bytes) = (view.applied_index(), checkpoint.content.bytes);
        task::drop_in_background(view);
        tracing::info!(index, bytes, "checkpoint written");
        let times = &self.replica.metrics.checkpoints;
        times.observe_time(began.elapsed());
        self.replica.checkpointed(Index(index), bytes);
        Ok(Snapshot {
            meta: self.meta.clone(),
            snapshot: StoredSnapshot::new(checkpoint, reader),
        })
    }
}

impl CheckpointBuilder {
    async fn write(&self, view: &View) -> io::Result<(Checkpoint, CheckpointReader)> {
        let values = &self.replica.values;
        // On a full disk, this checkpoint may be what frees space. The upkeep tries again.
        let _ = values.replace_removed().await;
        values.write_up_to(view.revision()).await?;
        let mut writer = {
            let mut membership = convert::stored_membership_to_wire(&self.meta.last_membership);
            membership.running_hash = self.running_hash;
            membership.manual_alarms.clone_from(&self.manual_alarms);
            // The receiver of a snapshot encodes the description again, so an older release would get other checksums.
            if view.cluster_version() >= Some(Version::RAISES) {
                membership.term_edges.clone_from(&self.term_edges);
            }
            snapshot::begin(
                &self.checkpoints,
                self.meta.last_log_id,
                &membership,
                LargeValues::InFiles,
            )
            .await?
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
            Ok(writer.commit().await?)
        })?;
        let written = write.join().await;
        written.unwrap_or_else(|| Err(io::Error::other("checkpoint encoding panicked")))
    }
}
