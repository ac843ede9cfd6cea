//! Receives snapshots into a temporary checkpoint file. If a transfer is interrupted, the partial
//! file is kept for the next one.

use std::{
    future::Future,
    io,
    pin::pin,
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use futures_util::{Stream, StreamExt as _, stream};
use quorate_ids::{Index, MemberId};
use quorate_net::Meter;
use quorate_probe::probe;
use quorate_proto::peer::{
    self, SnapshotRequest, SnapshotResponse, snapshot_request::Part, snapshot_response::Progress,
};
use quorate_runtime::{Signal, clock, task};
use quorate_storage::{Checkpoint, CheckpointWriter, Extent, LargeValues, StateFiles};
use tokio::sync::{Mutex as AsyncMutex, mpsc};
use tonic::{Code, Status};

use super::{
    Snapshot, StoredSnapshot, begin, extent_from_wire, extent_to_wire, missing, superseded,
};
use crate::{
    peers::{PeerClient, PeersMetrics},
    raft::{
        applier::Raft,
        convert,
        log_store::LogStore,
        types::{SnapshotMeta, Vote},
    },
    replica::{Needs, summarize},
};

/// How often the sender gets a message while a snapshot is being received and installed.
const SIGN_OF_LIFE: Duration = Duration::from_secs(2);

/// How long no bytes may arrive of the head in [`Receiver::fetch`], and of any other part.
const HEAD_TIMEOUT: Duration = Duration::from_secs(1);
const PART_TIMEOUT: Duration = Duration::from_secs(10);

/// Maximum number of queued answers. Progress messages beyond that are dropped.
const ANSWERS_WAITING_MAX: usize = 4;

pub(super) type Answer = Result<SnapshotResponse, Status>;

/// Receives snapshots, one at a time. Clones share everything.
#[derive(Clone)]
pub(in crate::raft) struct Receiver {
    files: StateFiles,
    /// Locked during a transfer.
    partial: Arc<AsyncMutex<Option<Partial>>>,
    /// Aborts the current transfer.
    superseded: Arc<Mutex<Signal>>,
    failures: Arc<AtomicU64>,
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
    pub(super) values: LargeValues,
}

impl Receiver {
    pub(in crate::raft) fn new(files: StateFiles) -> Self {
        Self {
            files,
            partial: Arc::default(),
            superseded: Arc::default(),
            failures: Arc::default(),
        }
    }

    /// The number of snapshots of a leader that could not be stored.
    pub(in crate::raft) fn failures(&self) -> u64 {
        self.failures.load(Relaxed)
    }

    /// Handles a call: receives the snapshot and installs it.
    pub(in crate::raft) fn serve(
        &self,
        raft: Raft,
        log: LogStore,
        peers: PeersMetrics,
        mut parts: impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin + Send + 'static,
    ) -> mpsc::Receiver<Answer> {
        let (answers, queue) = mpsc::channel(ANSWERS_WAITING_MAX);
        let receiver = self.clone();
        task::spawn(async move {
            let end = receiver
                .install(&raft, &log, &peers, &mut parts, &answers)
                .await;
            if end.as_ref().is_err_and(|it| it.code() == Code::Internal) {
                receiver.failures.fetch_add(1, Relaxed);
            }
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
        log: &LogStore,
        peers: &PeersMetrics,
        parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
        answers: &mpsc::Sender<Answer>,
    ) -> Result<Vote, Status> {
        let head = next_head(parts).await?;
        let sender_id = head.vote.as_ref().map_or(0, |vote| vote.voted_for);
        let (vote, offer) = (convert::vote_from_wire(head.vote)?, parse_head(head)?);
        probe!(SnapshotOffered);
        // A snapshot from an earlier term's leader was not compared with the log. Raft would refuse it, but
        // the next start would use the stored file.
        if let Some(own) = log.saved_vote()
            && own.leader_id.term > vote.leader_id.term
        {
            tell(answers, offer.content);
            return Ok(own);
        }
        let sender = peers.of(MemberId(sender_id));
        let (began, running) = (clock::now(), sender.snapshots_received.begin());
        // A snapshot contains only committed entries. So it may be stored even if Raft then refuses
        // it because its sender was replaced meanwhile.
        let snapshot = self.receive(&offer, parts, answers).await?;
        superseded::truncate(raft, log, vote, snapshot.read().position()).await;
        let snapshot = Snapshot {
            meta: offer.meta,
            snapshot,
        };
        let install = raft.install_full_snapshot(vote, snapshot);
        let response = with_signs_of_life(answers, offer.content, install).await;
        let response = response.map_err(|error| Status::unavailable(error.to_string()))?;
        running.succeeded(began.elapsed());
        Ok(response.vote)
    }

    /// Gets the newest checkpoint of another member, if that contains the entry with this index. Does not
    /// interrupt a transfer from the leader.
    pub(in crate::raft) async fn fetch(
        &self,
        peer: &PeerClient,
        index: Index,
    ) -> Result<StoredSnapshot, Status> {
        let (answers, mut queue) = mpsc::channel::<Answer>(ANSWERS_WAITING_MAX);
        let requests = stream::poll_fn(move |cx| queue.poll_recv(cx).map(|it| it?.ok()));
        let begin = async {
            let mut parts = peer
                .transfer_rpc()
                .fetch_snapshot(requests)
                .await?
                .into_inner();
            Ok::<_, Status>((parse_head(next_head(&mut parts).await?)?, parts))
        };

        let (offer, parts) = peer
            .meter()
            .while_flowing(HEAD_TIMEOUT, begin)
            .await
            .map_err(|_| silent())??;
        if offer
            .meta
            .last_log_id
            .is_none_or(|last| convert::entry_index(&last) < index)
            || self.partial.try_lock().is_err()
        {
            return Err(Status::failed_precondition("the snapshot is not needed"));
        }
        let mut parts = while_flowing(parts, peer.meter().clone());
        let snapshot = self.receive(&offer, &mut parts, &answers).await?;
        let progress = Some(Progress::Installed(peer::Vote::default()));
        let _ = answers.try_send(Ok(SnapshotResponse { progress }));
        Ok(snapshot)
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
            let snapshot = StoredSnapshot::open(&self.files.checkpoints, whole).await;
            return snapshot.map_err(|error| report(&error));
        }
        let mut partial = self.resume(kept.take(), offer).await?;
        tell(answers, partial.writer.extent());
        let received = async {
            partial.copy(parts, &superseded).await?;
            if offer.values == LargeValues::Included {
                return Ok(None);
            }
            let complete = self.complete(&mut partial, parts, answers, &superseded);
            complete.await.map(Some)
        };
        let needs = match with_signs_of_life(answers, offer.content, received).await {
            Ok(needs) => needs,
            Err(Ended::Disk(error)) => return Err(cannot_keep(partial, &error).await),
            Err(Ended::Stream(status)) => {
                *kept = Some(partial);
                return Err(status);
            }
        };
        let commit = partial.writer.commit();
        match with_signs_of_life(answers, offer.content, commit).await {
            Ok((whole, reader)) => Ok(StoredSnapshot {
                needs,
                ..StoredSnapshot::new(whole, reader)
            }),
            Err(error) => Err(report(&error)),
        }
    }

    /// Verifies a checkpoint, and fetches and syncs its missing values. The checkpoint may be committed only
    /// afterwards. Its state is restored when it is installed, because the old one may have to be freed first.
    async fn complete(
        &self,
        partial: &mut Partial,
        parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
        answers: &mpsc::Sender<Answer>,
        superseded: &Signal,
    ) -> Result<Needs, Ended> {
        let values = &self.files.values;
        let verify = async { summarize(partial.writer.preview().await?, values.clone()).await };
        let (needs, missing) = verify.await.map_err(Ended::Disk)?;
        let freed = values.free_abandoned().await;
        freed.map_err(|error| Ended::Stream(report(&error)))?;
        let fetched = missing::fetch(values, missing, parts, answers, superseded).await;
        fetched.map_err(Ended::Stream)?;
        let written = values.write_up_to(needs.revision).await;
        written.map_err(|error| Ended::Stream(report(&error)))?;
        Ok(needs)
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
            values: offer.values,
        };
        self.files
            .checkpoints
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
        let begun = begin(
            &self.files.checkpoints,
            offer.meta.last_log_id,
            &offer.membership,
            offer.values,
        )
        .await;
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
    Disk(io::Error),
}

impl Partial {
    async fn copy(
        &mut self,
        parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
        superseded: &Signal,
    ) -> Result<(), Ended> {
        while self.writer.extent() != self.content {
            let part = next_part_unless(superseded, parts).await;
            let Part::Chunk(chunk) = part.map_err(Ended::Stream)? else {
                return Err(Ended::Stream(Status::invalid_argument(
                    "a chunk was expected",
                )));
            };
            let copied = self.writer.copy(chunk.content, chunk.checksum).await;
            if !copied.map_err(|error| Ended::Disk(error.into()))? {
                let at = self.writer.extent().chunks;
                let text = format!("chunk {at} of the snapshot was damaged in transit");
                tracing::error!(code = "snapshot-damaged", "{text}");
                return Err(Ended::Stream(Status::data_loss(text)));
            }
        }
        Ok(())
    }

    async fn discard(self) {
        if let Err(error) = self.writer.abort().await {
            tracing::warn!(code = "snapshot-not-removed", "{error}");
        }
    }
}

fn silent() -> Status {
    Status::deadline_exceeded("no answer in time")
}

/// Lets the wait for a part fail when no bytes arrive.
pub(in crate::raft) fn while_flowing(
    parts: impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin + Send + 'static,
    meter: Meter,
) -> stream::BoxStream<'static, Result<SnapshotRequest, Status>> {
    Box::pin(stream::unfold(
        (parts, meter),
        |(mut parts, meter)| async move {
            let part = meter.while_flowing(PART_TIMEOUT, parts.next()).await;
            Some((
                part.unwrap_or_else(|_| Some(Err(silent())))?,
                (parts, meter),
            ))
        },
    ))
}

async fn next_head(
    parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
) -> Result<peer::SnapshotHead, Status> {
    match parts.next().await.transpose()?.and_then(|it| it.part) {
        Some(Part::Head(head)) => Ok(head),
        _ => Err(Status::invalid_argument("missing snapshot header")),
    }
}

pub(super) async fn next_part_unless(
    superseded: &Signal,
    parts: &mut (impl Stream<Item = Result<SnapshotRequest, Status>> + Unpin),
) -> Result<Part, Status> {
    let next = tokio::select! {
        biased;
        () = superseded.raised() => {
            probe!(TransferSuperseded);
            return Err(Status::aborted("superseded by a newer call"));
        }
        next = parts.next() => next.transpose()?,
    };
    let next = next.ok_or_else(|| Status::data_loss("the snapshot is incomplete"))?;
    next.part
        .ok_or_else(|| Status::invalid_argument("empty part of a snapshot"))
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
async fn cannot_keep(partial: Partial, error: &io::Error) -> Status {
    partial.discard().await;
    report(error)
}

pub(super) fn report(error: &dyn std::fmt::Display) -> Status {
    tracing::error!(
        code = "snapshot-not-stored",
        "cannot store the snapshot: {error}"
    );
    Status::internal(format!("cannot store the snapshot: {error}"))
}

fn parse_head(head: peer::SnapshotHead) -> Result<Offer, Status> {
    let missing = |what| move || Status::invalid_argument(what);
    let stored = head.membership.ok_or_else(missing("missing membership"))?;
    let content = head.content.ok_or_else(missing("missing extent"))?;
    let meta = SnapshotMeta {
        last_log_id: head.last_log_id.map(convert::log_id_from_wire),
        last_membership: convert::stored_membership_from_wire(stored.clone())?,
    };
    let content = extent_from_wire(content);
    Ok(Offer {
        meta,
        membership: stored,
        content,
        values: match head.refers_to_values {
            true => LargeValues::InFiles,
            false => LargeValues::Included,
        },
    })
}
