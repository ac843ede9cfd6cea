//! Receives snapshots into a temporary checkpoint file. If a transfer is interrupted, the partial
//! file is kept for the next one.

use std::{
    future::Future,
    pin::pin,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures_util::{Stream, StreamExt as _};
use openraft::alias::SnapshotOf;
use quorate_core::probe;
use quorate_proto::peer::{
    self, SnapshotRequest, SnapshotResponse, snapshot_request::Part, snapshot_response::Progress,
};
use quorate_runtime::{Signal, clock, task};
use quorate_storage::{Checkpoint, CheckpointWriter, Checkpoints, Extent, StorageError};
use tokio::sync::{Mutex as AsyncMutex, mpsc};
use tonic::Status;

use super::{StoredSnapshot, begin, extent_from_wire, extent_to_wire};
use crate::{
    peers::PeersMetrics,
    raft::{
        applier::Raft,
        convert,
        types::{SnapshotMeta, TypeConfig, Vote},
    },
};

/// How often the sender gets a message while the received snapshot is being installed.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);

/// Maximum number of queued answers. Progress messages beyond that are dropped.
const ANSWERS_WAITING_MAX: usize = 4;

type Answer = Result<SnapshotResponse, Status>;

/// Receives snapshots, one at a time. Clones share everything.
#[derive(Clone)]
pub(in crate::raft) struct Receiver {
    checkpoints: Checkpoints,
    /// Locked during a transfer.
    partial: Arc<AsyncMutex<Option<Partial>>>,
    /// Aborts the current transfer.
    superseded: Arc<Mutex<Signal>>,
}

/// The partial file of an interrupted transfer.
struct Partial {
    writer: CheckpointWriter,
    /// Extent of the complete snapshot.
    content: Extent,
}

/// A snapshot announced by its sender.
pub(super) struct Offer {
    pub(super) meta: SnapshotMeta,
    /// The membership as it is stored in the sender's file.
    pub(super) membership: peer::StoredMembership,
    pub(super) content: Extent,
}

impl Receiver {
    pub(in crate::raft) fn new(checkpoints: Checkpoints) -> Self {
        Self {
            checkpoints,
            partial: Arc::default(),
            superseded: Arc::default(),
        }
    }

    /// Handles a call: receives the snapshot and installs it.
    pub(in crate::raft) fn serve(
        &self,
        raft: Raft,
        peers: PeersMetrics,
        mut parts: impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin + Send + 'static,
    ) -> mpsc::Receiver<Answer> {
        let (answers, queue) = mpsc::channel(ANSWERS_WAITING_MAX);
        let receiver = self.clone();
        task::spawn(async move {
            let end = receiver.install(&raft, &peers, &mut parts, &answers).await;
            let end = end.map(|vote| SnapshotResponse {
                progress: Some(Progress::Installed(convert::vote_to_wire(&vote))),
            });
            // If the sender is gone, it will call again.
            let _ = answers.send(end).await;
        });
        queue
    }

    async fn install(
        &self,
        raft: &Raft,
        peers: &PeersMetrics,
        parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
        answers: &mpsc::Sender<Answer>,
    ) -> Result<Vote, Status> {
        let Some(Part::Head(head)) = next_part(parts).await? else {
            return Err(Status::invalid_argument("missing snapshot header"));
        };
        let sender_id = head.vote.as_ref().map_or(0, |vote| vote.voted_for);
        let (vote, offer) = parse_head(head)?;
        let sender = peers.of(sender_id);
        let (began, running) = (clock::now(), sender.snapshots_received.begin());
        // A snapshot contains only committed entries. So it may be stored even if Raft then refuses
        // it because its sender is no longer the leader.
        let snapshot = self.receive(&offer, parts, answers).await?;
        let snapshot = SnapshotOf::<TypeConfig, StoredSnapshot> {
            meta: offer.meta,
            snapshot,
        };
        let install = raft.install_full_snapshot(vote, snapshot);
        let response = with_signs_of_life(answers, offer.content, install).await;
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;
        running.succeeded(began.elapsed());
        Ok(response.vote)
    }

    /// Receives a checkpoint into its file, and continues where the last attempt has ended. A new
    /// call aborts the previous one, whose sender may be gone.
    pub(super) async fn receive(
        &self,
        offer: &Offer,
        parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
        answers: &mpsc::Sender<Answer>,
    ) -> Result<StoredSnapshot, Status> {
        let superseded = self.take_turn();
        let mut kept = self.partial.lock().await;
        if let Some(whole) = self.find_whole(offer) {
            probe!(SnapshotKnown);
            tell(answers, offer.content);
            let snapshot = StoredSnapshot::open(&self.checkpoints, whole).await;
            return snapshot.map_err(|error| report(&error));
        }
        let mut partial = self.resume(kept.take(), offer).await?;
        tell(answers, partial.writer.extent());
        match partial.copy(parts, &superseded).await {
            Ok(()) => {}
            Err(Ended::Disk(error)) => return Err(cannot_keep(partial, &error).await),
            Err(Ended::Stream(status)) => {
                *kept = Some(partial);
                return Err(status);
            }
        }
        let commit = partial.writer.commit();
        match with_signs_of_life(answers, offer.content, commit).await {
            Ok((whole, reader)) => Ok(StoredSnapshot::new(whole, reader)),
            Err(error) => Err(report(&error)),
        }
    }

    /// Removes the partial file of a snapshot that ends at `index` or before, because it is no
    /// longer needed.
    pub(in crate::raft) async fn forget_up_to(&self, index: u64) {
        let Ok(mut kept) = self.partial.try_lock() else {
            return;
        };
        if let Some(partial) = kept.take_if(|kept| kept.writer.position().index <= index) {
            partial.discard().await;
        }
    }

    fn take_turn(&self) -> Signal {
        let turn = Signal::new();
        let mut running = self
            .superseded
            .lock()
            .expect("no holder of this lock panics");
        std::mem::replace(&mut *running, turn.clone()).raise();
        turn
    }

    /// Returns the offered checkpoint if it is already complete. This happens if a transfer was
    /// interrupted at its end.
    fn find_whole(&self, offer: &Offer) -> Option<Checkpoint> {
        let last = offer.meta.last_log_id?;
        let offered = Checkpoint {
            position: convert::log_position(&last),
            content: offer.content,
        };
        self.checkpoints
            .latest()
            .filter(|latest| *latest == offered)
    }

    async fn resume(&self, kept: Option<Partial>, offer: &Offer) -> Result<Partial, Status> {
        let position = offer.meta.last_log_id.as_ref().map(convert::log_position);
        if let Some(kept) = kept {
            if Some(kept.writer.position()) == position && kept.content == offer.content {
                probe!(TransferResumed if kept.writer.extent().chunks > 0);
                return Ok(kept);
            }
            kept.discard().await;
        }
        let begun = begin(&self.checkpoints, offer.meta.last_log_id, &offer.membership).await;
        Ok(Partial {
            writer: begun.map_err(|error| report(&error))?,
            content: offer.content,
        })
    }
}

/// Why a transfer has ended early.
enum Ended {
    /// The partial file is intact.
    Stream(Status),
    /// The content of the partial file is unknown.
    Disk(StorageError),
}

impl Partial {
    async fn copy(
        &mut self,
        parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
        superseded: &Signal,
    ) -> Result<(), Ended> {
        while self.writer.extent() != self.content {
            let part = tokio::select! {
                biased;
                () = superseded.raised() => {
                    probe!(TransferSuperseded);
                    Err(Status::aborted("superseded by a newer call"))
                }
                part = next_part(parts) => part,
            };
            let chunk = match part.map_err(Ended::Stream)? {
                Some(Part::Chunk(chunk)) => chunk,
                Some(Part::Head(_)) => {
                    return Err(Ended::Stream(Status::invalid_argument("a second header")));
                }
                None => {
                    let text = "the snapshot is incomplete";
                    return Err(Ended::Stream(Status::data_loss(text)));
                }
            };
            let copied = self.writer.copy(chunk.content, chunk.checksum).await;
            if !copied.map_err(Ended::Disk)? {
                let at = self.writer.extent().chunks;
                let text = format!("chunk {at} of the snapshot was damaged in transit");
                tracing::error!("{text}");
                return Err(Ended::Stream(Status::data_loss(text)));
            }
        }
        Ok(())
    }

    async fn discard(self) {
        if let Err(error) = self.writer.abort().await {
            tracing::warn!("{error}");
        }
    }
}

async fn next_part(
    parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
) -> Result<Option<Part>, Status> {
    match parts.next().await.transpose()? {
        None => Ok(None),
        Some(SnapshotRequest { part: Some(part) }) => Ok(Some(part)),
        Some(SnapshotRequest { part: None }) => {
            Err(Status::invalid_argument("empty part of a snapshot"))
        }
    }
}

/// Reports the received extent to the sender, unless too many answers are queued.
fn tell(answers: &mpsc::Sender<Answer>, have: Extent) {
    let _ = answers.try_send(Ok(SnapshotResponse {
        progress: Some(Progress::Have(extent_to_wire(have))),
    }));
}

async fn with_signs_of_life<T>(
    answers: &mpsc::Sender<Answer>,
    have: Extent,
    work: impl Future<Output = T>,
) -> T {
    let mut work = pin!(work);
    loop {
        match clock::timeout(SIGN_OF_LIFE, &mut work).await {
            Ok(done) => return done,
            Err(_) => tell(answers, have),
        }
    }
}

/// After a failed write, the content of the file is unknown, so the next attempt starts from the
/// beginning.
async fn cannot_keep(partial: Partial, error: &StorageError) -> Status {
    partial.discard().await;
    report(error)
}

fn report(error: &dyn std::fmt::Display) -> Status {
    tracing::error!("cannot store the snapshot: {error}");
    Status::internal(format!("cannot store the snapshot: {error}"))
}

fn parse_head(head: peer::SnapshotHead) -> Result<(Vote, Offer), Status> {
    let missing = |what| move || Status::invalid_argument(what);
    let stored = head.membership.ok_or_else(missing("missing membership"))?;
    let content = head.content.ok_or_else(missing("missing extent"))?;
    let meta = SnapshotMeta {
        last_log_id: head.last_log_id.map(convert::log_id_from_wire),
        last_membership: convert::stored_membership_from_wire(stored.clone())?,
    };
    let content = extent_from_wire(content);
    let offer = Offer {
        meta,
        membership: stored,
        content,
    };
    Ok((convert::vote_from_wire(head.vote)?, offer))
}
