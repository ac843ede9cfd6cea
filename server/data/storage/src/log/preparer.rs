//! Creates segments in advance, on a thread of its own. It recycles purged segments or fills new
//! ones with zeros, so that the log only overwrites existing blocks. It also creates the ballast,
//! which is needed on file systems where overwriting needs space.

use std::{collections::VecDeque, sync::Arc, time::Duration};

use quorate_probe::probe;
use quorate_runtime::{
    clock,
    disk::{Disk, DiskFile},
    task,
};
use tokio::sync::{mpsc, oneshot};

use super::{
    super::{
        ballast::Ballast,
        error::{Context, StorageError},
        space::{Need, SPACE_RETRY_INTERVAL, Space},
    },
    options::LogOptions,
    queue::Queue,
    segment::{SegmentId, segment_name},
    zeros,
};

/// Suffix of segments that are being created. Recovery removes them.
pub(super) const NEW_SUFFIX: &str = ".new";

/// Number of segments created in advance in addition to the next one. If the disk is full, the log
/// uses them for operations that are always allowed: deletes, compactions, lease expiry, alarms and
/// votes.
pub(super) const RESERVE_SEGMENTS: usize = 1;

/// If the log needs no segment for this long, or the disk is full, only a part (1/4) of the purged
/// segments is kept.
const SPARE_PATIENCE: Duration = Duration::from_secs(10);
const IDLE_SPARES_DIVISOR: usize = 4;

/// A new segment with a durable header.
pub(super) struct EmptySegment {
    pub(super) id: SegmentId,
    pub(super) file: Arc<dyn DiskFile>,
    pub(super) file_bytes: u64,
}

pub(super) enum Request {
    Prepare {
        sequence: u64,
        reply: oneshot::Sender<EmptySegment>,
    },
    /// Releases segments that the log no longer needs, oldest first.
    Free(Vec<u64>),
    /// Creates the ballast if it does not exist.
    Ballast,
}

/// Handles the requests. It stops when the sender is dropped.
pub(super) struct Preparer {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) options: LogOptions,
    pub(super) space: Space,
    /// Fails if a segment cannot be created.
    pub(super) queue: Arc<Queue>,
    pub(super) requests: mpsc::UnboundedReceiver<Request>,
    /// Notified when the preparer no longer uses the disk.
    pub(super) ended: oneshot::Sender<()>,
}

impl Preparer {
    pub(super) async fn run(mut self) {
        task::lower_priority();
        let mut spares = VecDeque::new();
        let mut wanted = VecDeque::new();
        let mut wants_ballast = false;
        loop {
            let mut made = self.make(&mut wanted, &mut spares).await;
            // Others may have removed it, and no segment is created without it.
            wants_ballast |= self.space.is_lacking(Need::Ballast);
            // Write one piece at a time, and only while there are no requests: the log may need its
            // next segment.
            let is_idle = self.requests.is_empty() && !self.requests.is_closed();
            if wants_ballast && is_idle && made.is_ok() {
                match self.grow_ballast(&mut spares).await {
                    Ok(is_there) => wants_ballast = !is_there,
                    Err(error) => made = Err(error),
                }
                if wants_ballast && made.is_ok() && !self.space.is_lacking(Need::Ballast) {
                    continue;
                }
            }
            if let Err(error) = made {
                // Report the error now, although the segment is only needed later. Stop here,
                // because a further segment would follow a gap.
                self.queue.fail(&error);
                break;
            }
            let request = if wanted.is_empty() && !wants_ballast {
                self.next_request(&mut spares).await
            } else {
                let heard = clock::timeout(SPACE_RETRY_INTERVAL, self.requests.recv()).await;
                let Ok(request) = heard else { continue };
                request
            };
            match request {
                Some(Request::Prepare { sequence, reply }) => wanted.push_back((sequence, reply)),
                Some(Request::Free(sequences)) => {
                    spares.extend(sequences);
                    let kept = self.options.spare_segments_max;
                    self.remove_spares(&mut spares, kept).await;
                }
                Some(Request::Ballast) => wants_ballast = true,
                None => break,
            }
        }
        let Self { disk, ended, .. } = self;
        drop(disk);
        let _ = ended.send(());
    }

    /// Waits for a request. Meanwhile, removes the purged segments that only a busy log needs.
    async fn next_request(&mut self, spares: &mut VecDeque<u64>) -> Option<Request> {
        let kept = self
            .options
            .spare_segments_max
            .div_ceil(IDLE_SPARES_DIVISOR);
        let deadline = clock::now() + SPARE_PATIENCE;
        while spares.len() > kept {
            if clock::now() >= deadline || self.space.is_out() {
                self.remove_spares(spares, kept).await;
            } else if let Ok(request) =
                clock::timeout(SPACE_RETRY_INTERVAL, self.requests.recv()).await
            {
                return request;
            }
        }
        tokio::select! {
            biased;
            request = self.requests.recv() => request,
            () = self.space.until_lacking(Need::Ballast) => Some(Request::Ballast),
        }
    }

    /// Creates the requested segments as far as there is disk space.
    async fn make(
        &self,
        wanted: &mut VecDeque<(u64, oneshot::Sender<EmptySegment>)>,
        spares: &mut VecDeque<u64>,
    ) -> Result<(), StorageError> {
        while let Some((sequence, reply)) = wanted.pop_front() {
            let spare = spares.pop_front();
            if spare.is_none() && self.space.is_lacking(Need::Ballast) {
                // While the ballast is missing, free space is reserved for existing segments.
                wanted.push_front((sequence, reply));
                return Ok(());
            }
            match self.prepare(sequence, spare).await {
                // The receiver is gone if the log has ended.
                Ok(segment) => drop(reply.send(segment)),
                Err(error) if error.is_out_of_space() => {
                    self.space.lacks(Need::Segment, &error);
                    // The incomplete file only wastes space.
                    let _ = self.disk.remove(&new_name(sequence)).await;
                    wanted.push_front((sequence, reply));
                    return Ok(());
                }
                Err(error) => return Err(error),
            }
        }
        self.space.has(Need::Segment);
        Ok(())
    }

    /// Extends the ballast. If there is no space, removes purged segments that were kept for
    /// recycling. Returns whether the ballast is complete.
    async fn grow_ballast(&self, spares: &mut VecDeque<u64>) -> Result<bool, StorageError> {
        let ballast = Ballast {
            disk: &*self.disk,
            space: &self.space,
        };
        let (bytes, seed) = (self.options.segment_bytes, self.options.salt);
        let is_there = ballast.grow(bytes, seed).await?;
        if self.space.is_lacking(Need::Ballast) {
            self.remove_spares(spares, 0).await;
        }
        Ok(is_there)
    }

    async fn prepare(
        &self,
        sequence: u64,
        spare: Option<u64>,
    ) -> Result<EmptySegment, StorageError> {
        let id = SegmentId {
            sequence,
            salt: self.options.salt,
        };
        let new_name = new_name(sequence);
        let path = self.disk.path(&new_name);
        let recycled = match spare {
            Some(spare) => self.recycle(spare, &new_name).await?,
            None => None,
        };
        let file = match recycled {
            Some(file) => file,
            None => self.create(&new_name).await?,
        };
        file.write_at(0, id.encode_header(self.options.segment_bytes), true)
            .await
            .context("write", &path)?;
        probe!(SegmentFilled);
        self.disk
            .rename(&new_name, &id.name())
            .await
            .context("rename", &path)?;
        probe!(SegmentRenamed);
        let synced = self.disk.sync_dir().await;
        synced.context("sync the directory of", &path)?;
        Ok(EmptySegment {
            id,
            file,
            file_bytes: self.options.segment_bytes,
        })
    }

    /// Renames a purged segment to `new_name`. Removes it instead if it has the wrong size or
    /// cannot be overwritten in place, for example because it was copied from another directory.
    /// The new name is durable before the content changes, so a segment's name never refers to the
    /// content of another one.
    async fn recycle(
        &self,
        spare: u64,
        new_name: &str,
    ) -> Result<Option<Arc<dyn DiskFile>>, StorageError> {
        let name = segment_name(spare);
        let path = self.disk.path(&name);
        let file = self.disk.open(&name, false).await.context("open", &path)?;
        let size_bytes = file.size_bytes().await.context("read", &path)?;
        let stays_in_place = file.overwrite_in_place().await.context("read", &path)?;
        if size_bytes != self.options.segment_bytes || !stays_in_place {
            self.disk.remove(&name).await.context("remove", &path)?;
            return Ok(None);
        }
        self.disk
            .rename(&name, new_name)
            .await
            .context("rename", &path)?;
        self.disk
            .sync_dir()
            .await
            .context("sync the directory of", &path)?;
        probe!(SegmentReused);
        Ok(Some(file))
    }

    async fn create(&self, new_name: &str) -> Result<Arc<dyn DiskFile>, StorageError> {
        let path = self.disk.path(new_name);
        let opened = self.disk.open(new_name, true).await;
        let file = opened.context("create", &path)?;
        let in_place = file.overwrite_in_place().await;
        in_place.context("set attributes of", &path)?;
        zeros::fill(&*file, &path, 0, self.options.segment_bytes, false).await?;
        Ok(file)
    }

    /// Removes the oldest purged segments until `kept` are left. A failure only wastes space, and
    /// the next start tries again.
    async fn remove_spares(&self, spares: &mut VecDeque<u64>, kept: usize) {
        let surplus = spares.len().saturating_sub(kept);
        for surplus in spares.drain(..surplus) {
            let name = segment_name(surplus);
            if let Err(error) = self.disk.remove(&name).await {
                tracing::warn!(
                    code = "file-not-removed",
                    "cannot remove {}: {error}",
                    self.disk.path(&name)
                );
            }
        }
    }
}

fn new_name(sequence: u64) -> String {
    segment_name(sequence) + NEW_SUFFIX
}
