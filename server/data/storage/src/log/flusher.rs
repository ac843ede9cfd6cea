//! Writes queued operations to disk and notifies their callers, on a thread of its own.

use std::sync::Arc;

use quorate_probe::probe;
use quorate_runtime::{clock, disk::Disk};
use tokio::sync::{mpsc, oneshot};

use super::{
    super::{error::StorageError, metrics::SyncMetrics, space::Space},
    operation::Batch,
    preparer::Request,
    queue::Queue,
    writer::{Tail, Writer},
};

pub(super) struct Flusher {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) space: Space,
    pub(super) syncs: Arc<SyncMetrics>,
    pub(super) queue: Arc<Queue>,
    pub(super) tail: Tail,
    pub(super) preparer: mpsc::UnboundedSender<Request>,
    /// Completes when the preparer has stopped using the disk.
    pub(super) preparer_ended: oneshot::Receiver<()>,
}

impl Flusher {
    /// Runs until the log is closed or has failed.
    pub(super) async fn run(self) {
        let Self {
            disk,
            space,
            syncs,
            queue,
            tail,
            preparer,
            preparer_ended,
        } = self;
        let mut writer = match Writer::open(disk, space, syncs, tail, preparer).await {
            Ok(writer) => writer,
            Err(error) => return queue.fail(&error),
        };
        let closed = loop {
            // Does not wait for more entries: the next batch fills during the sync anyway.
            let batch = queue.next_batch().await;
            match flush(&queue, &mut writer, batch).await {
                Ok(Some(closed)) => break closed,
                Ok(None) => {}
                Err(error) => return queue.fail(&error),
            }
        };
        queue.close();
        // The caller may reopen the log immediately, so nothing may use the disk any more.
        drop(writer);
        let _ = preparer_ended.await;
        let _ = closed.send(());
    }
}

/// Makes a batch durable and notifies its callers. Returns the channel of a close operation.
async fn flush(
    queue: &Queue,
    writer: &mut Writer,
    mut batch: Batch,
) -> Result<Option<oneshot::Sender<()>>, StorageError> {
    let written = if batch.is_worth_writing() {
        let write = writer.write(&batch.records);
        queue.pace.measure(write).await.map(Some)
    } else {
        Ok(None)
    };
    let place = match written {
        Ok(place) => place,
        Err(error) => {
            // Fail the log first: callers that learn of the failure must not find it running.
            queue.fail(&error);
            batch.fail(&error.to_string());
            return Err(error);
        }
    };
    writer.free(queue.complete(&batch, place));
    let copying = std::mem::take(&mut batch.copying);
    let closes = batch.complete();
    for done in copying {
        let began = clock::now();
        done(queue.pace.measure(writer.copy_vote()).await);
        probe!(VoteCopiedSlowly if began.elapsed().as_secs() > 0);
    }
    Ok(closes)
}
