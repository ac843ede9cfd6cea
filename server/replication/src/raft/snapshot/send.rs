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
use openraft::alias::SnapshotOf;
use quorate_proto::peer::{
    self, SnapshotRequest, SnapshotResponse, snapshot_request::Part, snapshot_response::Progress,
};
use quorate_runtime::clock::{self, Instant};
use quorate_storage::{CheckpointReader, Extent, StorageError};
use tokio::sync::mpsc;
use tonic::Status;

use super::{StoredSnapshot, extent_from_wire, extent_to_wire};
use crate::raft::{
    convert,
    traffic::TracedPeer,
    types::{TypeConfig, Vote},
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
#[derive(Clone, Default)]
pub(in crate::raft) struct Transfers(Arc<Shared>);

#[derive(Default)]
struct Shared {
    /// When a peer last accepted a chunk.
    moved: Mutex<Option<Instant>>,
    damaged: AtomicBool,
}

impl Transfers {
    fn moved(&self) -> MutexGuard<'_, Option<Instant>> {
        self.0.moved.lock().expect("no holder of this lock panics")
    }

    /// Whether a peer is receiving a snapshot, or was until recently and is likely to continue.
    pub(in crate::raft) fn are_going_on(&self) -> bool {
        let moved = *self.moved();
        moved.is_some_and(|moved| moved.elapsed() < GOING_ON)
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
}

/// Sends a snapshot. Returns the receiver's vote after the snapshot is installed.
pub(in crate::raft) async fn send(
    peer: &TracedPeer,
    vote: Vote,
    snapshot: SnapshotOf<TypeConfig, StoredSnapshot>,
    transfers: Transfers,
) -> Result<Vote, Broken> {
    let content = snapshot.snapshot.content();
    let unreadable = |error: io::Error| Broken::Refused(Status::internal(error.to_string()));
    let head = peer::SnapshotHead {
        vote: Some(convert::vote_to_wire(&vote)),
        last_log_id: snapshot.meta.last_log_id.map(convert::log_id_to_wire),
        membership: Some(snapshot.snapshot.membership().map_err(unreadable)?),
        content: Some(extent_to_wire(content)),
    };
    let (parts, mut queue) = mpsc::channel(CHUNKS_AHEAD);
    let chunks = stream::poll_fn(move |cx| queue.poll_recv(cx));
    let answers = match clock::timeout(STALL, peer.snapshot(head, chunks)).await {
        Ok(answers) => answers?,
        Err(_) => return Err(Broken::Silent),
    };
    let transfer = Transfer::new(answers, transfers);
    transfer.run(snapshot.snapshot.read(), content, parts).await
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

    /// Sends the chunks that the receiver does not have, and waits until it has installed the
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
            transfers: self.transfers.clone(),
            taken: self.taken.clone(),
        };
        let mut feed = std::pin::pin!(feed.run(reader, have));
        let mut fed = false;
        loop {
            tokio::select! {
                biased;
                answer = self.next_answer() => {
                    if let Progress::Installed(vote) = answer? {
                        *self.transfers.moved() = None;
                        tracing::info!(index, sent_bytes = bytes - from_byte, "sent database snapshot");
                        let vote = convert::vote_from_wire(Some(vote));
                        return vote.map_err(|error| Broken::Refused(error.into()));
                    }
                }
                done = &mut feed, if !fed => {
                    done?;
                    fed = true;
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

/// Reads chunks and adds them to the call.
struct Feed {
    parts: mpsc::Sender<SnapshotRequest>,
    transfers: Transfers,
    taken: Arc<AtomicU64>,
}

impl Feed {
    /// Sends the chunks after `have`, each as soon as the call accepts it.
    async fn run(self, mut reader: CheckpointReader, have: Extent) -> Result<(), Broken> {
        reader.skip_to(have);
        loop {
            let content = match reader.next().await {
                Ok(Some(content)) => content,
                Ok(None) => return Ok(()),
                Err(error) => {
                    tracing::error!(%error, "cannot read the checkpoint that a peer needs");
                    self.transfers.0.damaged.store(true, Ordering::Relaxed);
                    return Err(Broken::Unreadable(error));
                }
            };
            let chunk = peer::SnapshotChunk {
                content,
                checksum: reader.extent().checksum,
            };
            let part = SnapshotRequest {
                part: Some(Part::Chunk(chunk)),
            };
            if self.parts.send(part).await.is_err() {
                // The call has ended. Its answers contain the reason.
                return Ok(());
            }
            self.taken.fetch_add(1, Ordering::Relaxed);
            *self.transfers.moved() = Some(clock::now());
        }
    }
}
