//! Streams the state as a snapshot of etcd (docs/etcd/snapshot.md §5).

use std::{io, pin::pin, task::Poll};

use bytes::Bytes;
use futures_util::{
    StreamExt as _,
    future::{Either, select},
    stream,
};
use quorate_node::memory::Memory;
use quorate_proto::etcdserverpb::SnapshotResponse;
use quorate_runtime::{clock, task, turns};
use quorate_snapshot::{Export, SNAPSHOT_VERSION};
use quorate_storage::Unreadable;
use tokio::sync::mpsc;
use tonic::Status;

use super::{
    ResponseStream,
    context::Context,
    errors::{ApiError, LOST_VALUE_REMEDY},
};

/// Size of the blobs, as in etcd.
const BLOB_BYTES: usize = 32 << 10;

/// How much is encoded at once.
const PART_BYTES: usize = 256 << 10;

const NOT_READ: &str = "quorate: the snapshot was not read for too long; request it again";

/// The rest of a snapshot.
struct Sending {
    /// The further parts. The last one is empty. `None` after an error.
    parts: Option<mpsc::Receiver<io::Result<Vec<u8>>>>,
    /// Size of the rest without the digest.
    left: u64,
    /// What is encoded, but not sent.
    part: Bytes,
}

/// Begins a snapshot of the state that this member has applied.
///
/// # Errors
/// [`ApiError::TooManySnapshots`], or the state does not fit into a snapshot.
pub(super) async fn open(context: &Context) -> Result<ResponseStream<SnapshotResponse>, Status> {
    let turn = context.node.memory().snapshot().await;
    let turn = turn.ok_or(ApiError::TooManySnapshots)?;
    let (view, began) = (context.node.view().await, clock::now());
    let export = task::run_blocking(move || Export::new(&view)).await;
    let export =
        export.map_err(|error| Status::failed_precondition(format!("quorate: {error}")))?;
    let left = export.bytes();
    let export = export.with_values(context.node.read_value());
    let ((sender, parts), memory) = (mpsc::channel(1), context.node.memory().clone());
    task::spawn_for_request(turns::inherit(async move {
        encode(export, left, sender, &memory).await;
        drop(turn);
    }));
    let sending = Sending {
        parts: Some(parts),
        left,
        part: Bytes::new(),
    };
    let node = context.node.clone();
    let end = stream::poll_fn(move |_| {
        let times = &node.metrics().maintenance.snapshots;
        times.observe_time(began.elapsed());
        Poll::Ready(None)
    });
    Ok(Box::pin(
        stream::unfold(sending, Sending::respond).chain(end.fuse()),
    ))
}

impl Sending {
    async fn respond(mut self) -> Option<(Result<SnapshotResponse, Status>, Self)> {
        if self.part.is_empty() {
            match self.parts.as_mut()?.recv().await {
                Some(Ok(part)) if part.is_empty() => return None,
                Some(Ok(part)) => self.part = part.into(),
                None => {
                    self.parts = None;
                    return Some((Err(Status::aborted(NOT_READ)), self));
                }
                Some(Err(error)) => {
                    self.parts = None;
                    let status = match error.downcast::<Unreadable>() {
                        // Clients would repeat the call for ever if it were `Unavailable`.
                        Ok(value) => Status::data_loss(format!(
                            "quorate: {value} on this member's disk; try again, or use another member; \
                             {LOST_VALUE_REMEDY}"
                        )),
                        Err(error) => Status::internal(format!("quorate: {error}")),
                    };
                    return Some((Err(status), self));
                }
            }
        }
        let blob = self.part.split_to(self.part.len().min(BLOB_BYTES));
        // The digest does not count.
        self.left = self.left.saturating_sub(blob.len() as u64);
        let response = SnapshotResponse {
            remaining_bytes: self.left,
            blob,
            version: SNAPSHOT_VERSION.to_owned(),
            header: None,
        };
        Some((Ok(response), self))
    }
}

/// Encodes each part on another thread while the previous one is sent. `left` is the size of `export` without the
/// digest, which is a part of its own.
async fn encode(
    mut export: Export,
    mut left: u64,
    parts: mpsc::Sender<io::Result<Vec<u8>>>,
    memory: &Memory,
) {
    while let Either::Left((Ok(place), _)) =
        select(pin!(parts.reserve()), pin!(memory.snapshot_expires())).await
    {
        let part;
        (part, export) = task::run_blocking(move || (next_part(&mut export, left), export)).await;
        let length = part.as_ref().map_or(0, Vec::len);
        place.send(part);
        if length == 0 {
            break;
        }
        left = left.saturating_sub(length as u64);
    }
    task::drop_in_background(export);
}

fn next_part(export: &mut Export, left: u64) -> io::Result<Vec<u8>> {
    // The last pages usually go beyond the size of a part.
    let mut bytes = Vec::with_capacity(PART_BYTES + PART_BYTES / 2);
    for pages in export {
        bytes.extend(pages?);
        if bytes.len() as u64 >= left.min(PART_BYTES as u64) {
            break;
        }
    }
    Ok(bytes)
}
