//! Sends snapshots. Each one is sent in one call, chunk by chunk from its file, and not faster than
//! the receiver accepts them.

use std::{
    io,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use futures_util::{Stream, StreamExt as _, stream};
use quorate_ids::Index;
use quorate_proto::peer::{
    self, SnapshotRequest, SnapshotResponse, snapshot_request::Part, snapshot_response::Progress,
};
use quorate_runtime::{
    clock::{self, Instant},
    task,
};
use quorate_storage::{CheckpointReader, Extent, LargeValues, StateFiles, StorageError};
use tokio::sync::mpsc;
use tonic::{Code, Status};

use super::{StoredSnapshot, extent_from_wire, extent_to_wire, missing::REQUESTS_AHEAD};
use crate::{
    raft::{convert, traffic::TracedPeer, types::Vote},
    values,
};

/// A transfer is aborted if the receiver accepts no chunk and sends no message for this time. The
/// receiver keeps its partial file, and the next call continues from there.
const STALL: Duration = Duration::from_secs(10);

/// How long a transfer counts as active after the peer has accepted a chunk. This leaves time to
/// restore a broken connection.
const GOING_ON: Duration = Duration::from_secs(30);

/// Number of chunks that are read in advance.
const CHUNKS_AHEAD: usize = 1;

/// Status of the transfers to other members. Clones share it.
#[derive(Clone)]
pub(in crate::raft) struct Transfers(Arc<Shared>);

struct Shared {
    files: StateFiles,
    /// When a peer last accepted a part, and the log index of that snapshot. The newest snapshot counts.
    moved: Mutex<Option<(Instant, Index)>>,
    damaged: AtomicBool,
}

impl Transfers {
    pub(in crate::raft) fn new(files: StateFiles) -> Self {
        Self(Arc::new(Shared {
            files,
            moved: Mutex::default(),
            damaged: AtomicBool::new(false),
        }))
    }

    fn moved(&self) -> MutexGuard<'_, Option<(Instant, Index)>> {
        self.0.moved.lock().expect("no holder of this lock panics")
    }

    /// Returns the log index of a snapshot that a peer is receiving, or was until recently and is likely
    /// to continue with.
    pub(in crate::raft) fn going_on(&self) -> Option<Index> {
        let (moved, index) = (*self.moved())?;
        (moved.elapsed() < GOING_ON).then_some(index)
    }

    /// Handles a call of a member that asks for the newest checkpoint.
    pub(in crate::raft) fn serve<A>(
        &self,
        answers: A,
    ) -> impl Stream<Item = SnapshotRequest> + use<A>
    where
        A: Stream<Item = Result<SnapshotResponse, Status>> + Unpin + Send + 'static,
    {
        let (parts, mut queue) = mpsc::channel(CHUNKS_AHEAD);
        let transfers = self.clone();
        // After a failure, the caller sees the end of the stream, and asks again.
        task::spawn(async move {
            let checkpoints = &transfers.0.files.checkpoints;
            let snapshot = StoredSnapshot::open(checkpoints, checkpoints.latest()?)
                .await
                .ok()?;
            let part = Some(Part::Head(head(&snapshot).ok()?));
            parts.send(SnapshotRequest { part }).await.ok()?;
            let transfer = Transfer::new(answers, transfers);
            transfer
                .run(snapshot.read(), snapshot.content(), parts)
                .await
                .ok()
        });
        stream::poll_fn(move |cx| queue.poll_recv(cx))
    }

    /// Whether a checkpoint to be sent was found damaged or outdated since the last call.
    pub(in crate::raft) fn take_damaged(&self) -> bool {
        self.0.damaged.swap(false, Ordering::Relaxed)
    }
}

/// Why a transfer failed.
#[derive(Debug, thiserror::Error)]
pub(in crate::raft) enum Broken {
    /// The peer was unreachable, or has ended the transfer.
    #[error("{}", .0.message())]
    Refused(#[from] Status),
    /// The peer does not respond.
    #[error("no answer in time")]
    Silent,
    /// This member's checkpoint file cannot be read.
    #[error(transparent)]
    Unreadable(StorageError),
    /// This member's checkpoint file has a format that the peer cannot store.
    #[error("the checkpoint has an older format; a new one will be sent")]
    Outdated,
    /// Values of the checkpoint were freed during the transfer.
    #[error("the checkpoint is too old; a newer one will be sent")]
    Freed,
}

impl Broken {
    /// Whether the next attempt can continue this one, or has a better checkpoint.
    pub(in crate::raft) fn is_interruption(&self) -> bool {
        match self {
            Self::Refused(status) => status.code() != Code::Internal,
            Self::Silent | Self::Unreadable(_) | Self::Outdated => true,
            Self::Freed => false,
        }
    }
}

/// Returns the first part of a transfer, without what only a leader sends.
fn head(snapshot: &StoredSnapshot) -> io::Result<peer::SnapshotHead> {
    Ok(peer::SnapshotHead {
        vote: None,
        last_log_id: snapshot.meta()?.last_log_id.map(convert::log_id_to_wire),
        membership: Some(snapshot.membership()?),
        content: Some(extent_to_wire(snapshot.content())),
        refers_to_values: snapshot.reader.values() == LargeValues::InFiles,
        term_edges: Vec::new(),
    })
}

/// Sends a snapshot. Returns the receiver's vote after the snapshot is installed.
pub(in crate::raft) async fn send(
    peer: &TracedPeer,
    vote: Vote,
    snapshot: StoredSnapshot,
    term_edges: Vec<peer::LogId>,
    transfers: Transfers,
) -> Result<Vote, Broken> {
    let unreadable = |error: io::Error| Broken::Refused(Status::internal(error.to_string()));
    let head = peer::SnapshotHead {
        vote: Some(convert::vote_to_wire(&vote)),
        term_edges,
        ..head(&snapshot).map_err(unreadable)?
    };
    let (parts, mut queue) = mpsc::channel(CHUNKS_AHEAD);
    let chunks = stream::poll_fn(move |cx| queue.poll_recv(cx));
    let answers = match clock::timeout(STALL, peer.snapshot(head, chunks)).await {
        Ok(answers) => answers?,
        Err(_) => return Err(Broken::Silent),
    };
    let transfer = Transfer::new(answers, transfers);
    transfer
        .run(snapshot.read(), snapshot.content(), parts)
        .await
}

/// A call in progress.
pub(super) struct Transfer<A> {
    answers: A,
    transfers: Transfers,
    /// Number of chunks that the peer has accepted.
    taken: Arc<AtomicU64>,
}

impl<A: Stream<Item = Result<SnapshotResponse, Status>> + Unpin> Transfer<A> {
    pub(super) fn new(answers: A, transfers: Transfers) -> Self {
        Self {
            answers,
            transfers,
            taken: Arc::default(),
        }
    }

    /// Sends the chunks and values that the receiver does not have, and waits until it has installed the
    /// snapshot.
    pub(super) async fn run(
        mut self,
        reader: CheckpointReader,
        content: Extent,
        parts: mpsc::Sender<SnapshotRequest>,
    ) -> Result<Vote, Broken> {
        if reader.is_outdated() {
            self.transfers.0.damaged.store(true, Ordering::Relaxed);
            return Err(Broken::Outdated);
        }
        let Progress::Have(have) = self.next_answer().await? else {
            return Err(Status::internal("installed a snapshot that was not sent").into());
        };
        let have = extent_from_wire(have);
        let (index, bytes, from_byte) = (reader.position().index, content.bytes, have.bytes);
        tracing::info!(index, bytes, from_byte, "sending a snapshot");
        let feed = Feed {
            parts,
            index: reader.position().entry_index(),
            transfers: self.transfers.clone(),
            taken: self.taken.clone(),
        };
        let (wants, mut wanted) = mpsc::channel(REQUESTS_AHEAD);
        let sent_bytes = AtomicU64::new(bytes.saturating_sub(from_byte));
        let mut feeding = std::pin::pin!(async {
            feed.send_chunks(reader, have).await?;
            while let Some(request) = wanted.recv().await {
                sent_bytes.fetch_add(feed.send_values(&request).await?, Ordering::Relaxed);
            }
            Ok(())
        });
        loop {
            let answer = tokio::select! {
                biased;
                answer = self.next_answer() => answer?,
                // It does not end otherwise while `wants` exists.
                Err(error) = &mut feeding => return Err(error),
            };
            match answer {
                Progress::Have(_) => {}
                Progress::Want(request) => wants
                    .try_send(request)
                    .map_err(|_| Status::internal("too many requests for values"))?,
                Progress::Installed(vote) => {
                    *self.transfers.moved() = None;
                    let sent_bytes = sent_bytes.load(Ordering::Relaxed);
                    tracing::info!(index, sent_bytes, "sent database snapshot");
                    let vote = convert::vote_from_wire(Some(vote));
                    return vote.map_err(|error| Broken::Refused(error.into()));
                }
            }
        }
    }

    /// Waits for the next answer. The receiver need not send any while it accepts chunks.
    async fn next_answer(&mut self) -> Result<Progress, Broken> {
        loop {
            let taken = self.taken.load(Ordering::Relaxed);
            match clock::timeout(STALL, self.answers.next()).await {
                Ok(Some(answer)) => {
                    let progress = answer?.progress;
                    return progress.ok_or_else(|| Status::internal("empty answer").into());
                }
                Ok(None) => return Err(Status::unavailable("transfer ended by the peer").into()),
                Err(_) if self.taken.load(Ordering::Relaxed) == taken => {
                    return Err(Broken::Silent);
                }
                Err(_) => {}
            }
        }
    }
}

/// Reads chunks and values, and adds them to the call.
struct Feed {
    parts: mpsc::Sender<SnapshotRequest>,
    /// The log index of the snapshot.
    index: Index,
    transfers: Transfers,
    taken: Arc<AtomicU64>,
}

impl Feed {
    /// Sends the chunks after `have`, each as soon as the call accepts it.
    async fn send_chunks(&self, mut reader: CheckpointReader, have: Extent) -> Result<(), Broken> {
        reader.skip_to(have);
        loop {
            let content = match reader.next().await {
                Ok(Some(content)) => content,
                Ok(None) => return Ok(()),
                Err(error) => {
                    tracing::error!(
                        code = "checkpoint-unreadable",
                        %error,
                        "cannot read the checkpoint that a peer needs"
                    );
                    self.transfers.0.damaged.store(true, Ordering::Relaxed);
                    return Err(Broken::Unreadable(error));
                }
            };
            let chunk = peer::SnapshotChunk {
                content,
                checksum: reader.extent().checksum,
            };
            if !self.send(Part::Chunk(chunk)).await {
                return Ok(());
            }
        }
    }

    /// Answers a request for values, and returns their length. Those that are lost here stay empty: the
    /// receiver may get them from another member.
    async fn send_values(&self, wanted: &peer::ValuesRequest) -> Result<u64, Broken> {
        let (values, references) = (&self.transfers.0.files.values, values::requested(wanted));
        let answer = match values.read(&references).await {
            Ok(values) => peer::ValuesResponse { values },
            Err(_) if references.iter().all(|it| values.knows(*it)) => {
                values::answer(values, wanted).await
            }
            Err(_) => return Err(Broken::Freed),
        };
        let bytes = answer.values.iter().map(|value| value.len() as u64).sum();
        self.send(Part::Values(answer)).await;
        Ok(bytes)
    }

    /// Returns `false` if the call has ended. Its answers contain the reason.
    async fn send(&self, part: Part) -> bool {
        let is_sent = self
            .parts
            .send(SnapshotRequest { part: Some(part) })
            .await
            .is_ok();
        if is_sent {
            self.taken.fetch_add(1, Ordering::Relaxed);
            if self.transfers.going_on() <= Some(self.index) {
                *self.transfers.moved() = Some((clock::now(), self.index));
            }
        }
        is_sent
    }
}
