//! Checkpoints as Raft snapshots, with their log position and membership.
//!
//! `send` and `receive` transfer them to other members. `missing` completes a received checkpoint with
//! the large values that the receiver lacks.

use std::io;

use openraft::alias::SnapshotOf;
use prost::Message as _;
use quorate_ids::Index;
use quorate_probe::probe;
use quorate_proto::peer;
use quorate_runtime::BoxFuture;
use quorate_storage::{
    Checkpoint, CheckpointReader, CheckpointWriter, Checkpoints, CommittedEntry, Extent,
    LargeValues, StateFiles, Values,
};
use tonic::Status;

use super::{
    committed::has_other_entries,
    convert,
    divergence::Divergence,
    types::{LogId, SnapshotMeta, TypeConfig},
};
use crate::{
    peers::PeerClient,
    replica::{Needs, summarize},
};

mod missing;
pub(super) mod receive;
pub(super) mod send;
mod superseded;
#[cfg(test)]
#[cfg(not(madsim))]
mod tests;

pub(super) type Snapshot = SnapshotOf<TypeConfig, StoredSnapshot>;

/// A complete checkpoint on this member's disk, used as openraft's snapshot data. Its file is kept
/// open, so that it can be read even after newer checkpoints have replaced it.
#[derive(Clone)]
pub(super) struct StoredSnapshot {
    content: Extent,
    /// Positioned at the beginning.
    reader: CheckpointReader,
    /// What its state needs, if that was found out when the checkpoint was received.
    needs: Option<Needs>,
}

impl StoredSnapshot {
    /// `reader` must be positioned at the beginning.
    pub(super) fn new(checkpoint: Checkpoint, reader: CheckpointReader) -> Self {
        Self {
            content: checkpoint.content,
            reader,
            needs: None,
        }
    }

    pub(super) async fn open(
        checkpoints: &Checkpoints,
        checkpoint: Checkpoint,
    ) -> io::Result<Self> {
        let reader = checkpoints.read(checkpoint).await;
        Ok(Self::new(checkpoint, reader.map_err(io::Error::other)?))
    }

    /// Returns a reader, which verifies each chunk, and at the end that the snapshot is complete.
    pub(super) fn read(&self) -> CheckpointReader {
        self.reader.clone()
    }

    /// Returns what the state of the checkpoint needs. All its checksums have then been verified.
    pub(super) async fn needs(&self, values: &Values) -> io::Result<Needs> {
        match &self.needs {
            Some(needs) => Ok(needs.clone()),
            None => Ok(summarize(self.read(), values.clone()).await?.0),
        }
    }

    /// Extent of the whole content.
    pub(super) fn content(&self) -> Extent {
        self.content
    }

    /// Returns the log position and the membership.
    pub(super) fn meta(&self) -> io::Result<SnapshotMeta> {
        let position = self.reader.position();
        Ok(SnapshotMeta {
            last_log_id: Some(convert::position_to_log_id(position)),
            last_membership: convert::stored_membership_from_wire(self.membership()?)?,
        })
    }

    /// Returns the running hash after the last entry, if the cluster had one.
    pub(super) fn running_hash(&self) -> io::Result<Option<u32>> {
        Ok(self.membership()?.running_hash)
    }

    /// Returns the membership as it is stored in the file.
    pub(super) fn membership(&self) -> io::Result<peer::StoredMembership> {
        Ok(convert::checkpoint_membership(self.reader.meta())?)
    }
}

/// Starts writing a checkpoint that covers the log up to `last`.
pub(super) async fn begin(
    checkpoints: &Checkpoints,
    last: Option<LogId>,
    membership: &peer::StoredMembership,
    values: LargeValues,
) -> io::Result<CheckpointWriter> {
    let last = last.ok_or_else(|| io::Error::other("cannot write a snapshot of an empty state"))?;
    let position = convert::log_position(&last);
    Ok(checkpoints
        .create(position, &membership.encode_to_vec(), values)
        .await?)
}

fn extent_to_wire(extent: Extent) -> peer::SnapshotExtent {
    peer::SnapshotExtent {
        chunks: extent.chunks,
        bytes: extent.bytes,
        checksum: extent.checksum,
    }
}

fn extent_from_wire(wire: peer::SnapshotExtent) -> Extent {
    Extent {
        chunks: wire.chunks,
        bytes: wire.bytes,
        checksum: wire.checksum,
    }
}

/// Gets checkpoints from other members while Raft does not run.
pub struct Fetcher {
    receiver: receive::Receiver,
    committed: Option<CommittedEntry>,
}

/// The outcome of [`Fetcher::fetch`].
pub enum Fetched {
    /// The checkpoint is durable.
    Stored,
    /// The peer lacks entries that this member has committed, so nothing was stored.
    Diverged(Divergence),
}

impl Fetcher {
    /// Creates a fetcher that stores checkpoints and their values in these files. `committed` is the last
    /// entry that this member knows to be committed.
    pub fn new(files: StateFiles, committed: Option<CommittedEntry>) -> Self {
        // If no transfer completes, the member's own checkpoint still needs its values.
        files.values.note_checkpoint(i64::MAX);
        Self {
            receiver: receive::Receiver::new(files),
            committed,
        }
    }

    /// Stores the newest checkpoint of a peer. The peer must have applied the log up to `index`, including
    /// an entry that was proposed after this member had stopped.
    ///
    /// # Errors
    /// `FAILED_PRECONDITION` if the checkpoint ends before `index`; others if the transfer has failed.
    pub fn fetch<'a>(
        &'a self,
        peer: &'a PeerClient,
        index: Index,
    ) -> BoxFuture<'a, Result<Fetched, Status>> {
        Box::pin(async move {
            if let Some(own) = &self.committed
                && (index <= own.position.entry_index() || has_other_entries(peer, own).await?)
            {
                probe!(RepairContradicted);
                let committed = own.position;
                return Ok(Fetched::Diverged(Divergence::Majority { committed }));
            }
            self.receiver.fetch(peer, index).await?;
            Ok(Fetched::Stored)
        })
    }
}
