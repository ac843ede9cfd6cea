//! Streams the state as a snapshot of etcd (docs/etcd/snapshot.md §5).

use std::{io, task::Poll};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use quorate_proto::etcdserverpb::SnapshotResponse;
use quorate_runtime::{
    clock,
    task::{self, JoinHandle},
    turns,
};
use quorate_snapshot::{Export, SNAPSHOT_VERSION};
use quorate_storage::Unreadable;
use tokio::sync::OwnedSemaphorePermit;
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

/// The rest of a snapshot.
struct Sending {
    /// Encodes the next part while this one is sent. `None` at the end, and after an error.
    next: Option<JoinHandle<io::Result<Part>>>,
    /// Size of the rest without the digest.
    left: u64,
    /// What is encoded, but not sent.
    part: Bytes,
    _turn: OwnedSemaphorePermit,
}

struct Part {
    bytes: Vec<u8>,
    /// `None` at the end.
    rest: Option<Export>,
}

/// Begins a snapshot of the state that this member has applied.
///
/// # Errors
/// [`ApiError::TooManySnapshots`], or the state does not fit into a snapshot.
pub(super) async fn open(context: &Context) -> Result<ResponseStream<SnapshotResponse>, Status> {
    let turn = context.node.memory().snapshot().await;
    let turn = turn.ok_or(ApiError::TooManySnapshots)?;
    let (view, began) = (context.node.view(), clock::now());
    let export = task::run_blocking(move || Export::new(&view)).await;
    let export =
        export.map_err(|error| Status::failed_precondition(format!("quorate: {error}")))?;
    let left = export.bytes();
    let export = export.with_values(context.node.read_value());
    let sending = Sending {
        next: Some(begin_part(export, left)),
        left,
        part: Bytes::new(),
        _turn: turn,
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
            match self.next_part().await {
                Ok(part) if part.is_empty() => return None,
                Ok(part) => self.part = part.into(),
                Err(error) => {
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

    /// Returns the next part, which is empty at the end, and begins to encode the one after it.
    async fn next_part(&mut self) -> io::Result<Vec<u8>> {
        let Some(next) = self.next.take() else {
            return Ok(Vec::new());
        };
        let Part { bytes, rest } = next.await.map_err(io::Error::other)??;
        let left = self.left.saturating_sub(bytes.len() as u64);
        self.next = rest.map(|export| begin_part(export, left));
        Ok(bytes)
    }
}

/// Encodes the next part on another thread. `left` is the size of `export` without the digest, which is a
/// part of its own.
fn begin_part(mut export: Export, left: u64) -> JoinHandle<io::Result<Part>> {
    let encode = move || {
        // The last pages usually go beyond the size of a part.
        let mut bytes = Vec::with_capacity(PART_BYTES + PART_BYTES / 2);
        for pages in export.by_ref() {
            bytes.extend(pages?);
            if bytes.len() as u64 >= left.min(PART_BYTES as u64) {
                break;
            }
        }
        // At the end, the export is dropped on this thread.
        let rest = (!bytes.is_empty()).then_some(export);
        Ok(Part { bytes, rest })
    };
    task::spawn_for_request(turns::inherit(task::run_blocking(encode)))
}
