//! The watchers of a member, and the delivery of events to them.

use std::{collections::BTreeMap, ops::RangeInclusive, sync::Arc};

use bytes::Bytes;

use super::{
    StreamId,
    batch::Published,
    create::{CreateRequest, Refusal, Spec},
    index::Index,
    packed::Packer,
    recent::Recent,
    response::{PERMISSION_DENIED, WatchResponse},
    stream::{Queued, Stream},
    watcher::{Start, Watcher, WatcherId},
};
use crate::{
    hashed,
    kv::{Event, KeyRange},
    limits::WatchLimits,
    probe,
};

/// All watchers of a member. See [the module](super) for its use.
#[derive(Debug)]
pub struct Hub {
    pub(super) limits: WatchLimits,
    pub(super) encoded_bytes: fn(&Event) -> usize,
    /// The last published revision. To watchers, this is the store's revision.
    pub(super) published: i64,
    /// The revision whose watchers are being found, which is published next; or an older one.
    pub(super) announced: i64,
    pub(super) recent: Recent,
    pub(super) packer: Arc<Packer>,
    /// The live watchers.
    pub(super) index: Index,
    pub(super) streams: BTreeMap<StreamId, Stream>,
    pub(super) watchers: BTreeMap<WatcherId, Watcher>,
    /// Number of queued responses with events.
    pub(super) pending: usize,
    next_stream: u64,
    next_watcher: u64,
}

/// Numbers for monitoring.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchCounts {
    /// Open streams.
    pub streams: usize,
    /// Watchers, including those that are behind.
    pub watchers: usize,
    /// Watchers that do not receive new events yet, because they are reading past ones.
    pub behind: usize,
    /// Responses with events that wait to be sent.
    pub pending: usize,
}

/// The unsent responses of a closed stream.
#[derive(Debug)]
pub struct Leftovers(Stream);

impl Leftovers {
    /// Approximate memory kept alive by their events, bytes. Other streams may share it.
    pub fn bytes(&self) -> usize {
        self.0.bytes()
    }
}

impl Hub {
    /// Creates a hub without streams, for a store at `revision`. `encoded_bytes` returns the size
    /// that an event adds to an encoded response.
    pub fn new(limits: WatchLimits, encoded_bytes: fn(&Event) -> usize, revision: i64) -> Self {
        Self {
            limits,
            encoded_bytes,
            published: revision,
            announced: revision,
            recent: Recent::default(),
            packer: Arc::default(),
            index: Index::new(hashed::MANY),
            streams: BTreeMap::new(),
            watchers: BTreeMap::new(),
            pending: 0,
            next_stream: 0,
            next_watcher: 0,
        }
    }

    /// Number of streams, watchers and queued responses.
    pub fn load(&self) -> (usize, usize, usize) {
        let queued = self.streams.values().map(Stream::load).sum();
        (self.streams.len(), self.watchers.len(), queued)
    }

    /// Returns the numbers for monitoring, in O(1).
    pub fn counts(&self) -> WatchCounts {
        WatchCounts {
            streams: self.streams.len(),
            watchers: self.watchers.len(),
            behind: self.watchers.len() - self.index.len,
            pending: self.pending,
        }
    }

    /// The last published revision.
    pub fn published(&self) -> i64 {
        self.published
    }

    /// Opens a stream without watchers.
    pub fn open(&mut self) -> StreamId {
        let id = StreamId(self.next_stream);
        self.next_stream += 1;
        self.streams.insert(id, Stream::default());
        id
    }

    /// Closes a stream and removes its watchers. Returns the unsent responses, to be dropped
    /// without the hub's lock.
    pub fn close(&mut self, stream: StreamId) -> Option<Leftovers> {
        let closed = self.streams.remove(&stream)?;
        for id in closed.ids.values() {
            self.remove(*id);
        }
        self.pending -= closed.event_responses();
        Some(Leftovers(closed))
    }

    /// Creates a watcher, and queues the created response or the refusal. `current_revision` and
    /// `compact_revision` (-1 for none) are the store's, read after the request was received.
    pub fn create(
        &mut self,
        stream: StreamId,
        request: CreateRequest,
        current_revision: i64,
        compact_revision: i64,
    ) {
        let Some(on) = self.streams.get_mut(&stream) else {
            return;
        };
        let assigned = Spec::check(&request).and_then(|spec| {
            let watch_id = on.assign_id(request.watch_id).ok_or(Refusal::DuplicateId)?;
            Ok((watch_id, spec))
        });
        let (watch_id, spec) = match assigned {
            Ok(assigned) => assigned,
            Err(refusal) => {
                return self.refuse(stream, refusal.reason().to_owned(), current_revision);
            }
        };
        let id = WatcherId(self.next_watcher);
        self.next_watcher += 1;
        on.ids.insert(watch_id, id);
        on.push(Queued::Answer(WatchResponse::created(
            watch_id,
            current_revision,
        )));
        let start = Start::new(request.start_revision, current_revision);
        self.watchers
            .insert(id, Watcher::new(stream, watch_id, spec, start));
        probe!(WatchFutureRevision if start.requested > current_revision + 1);
        if start.next < compact_revision {
            probe!(WatchBelowCompaction);
            self.cancel_compacted(id, compact_revision);
        } else if start.next == compact_revision {
            probe!(WatchFromCompaction);
            // Catch up from history: the recent revisions still have previous values that are
            // compacted.
            self.wait_if_drained(id);
        } else {
            self.rejoin(id);
        }
    }

    /// Queues the refusal of a create request for a reason that the caller has found, such as a
    /// missing permission.
    pub fn refuse(&mut self, stream: StreamId, cancel_reason: String, current_revision: i64) {
        let Some(stream) = self.streams.get_mut(&stream) else {
            return;
        };
        stream.push(Queued::Answer(WatchResponse::refused(
            cancel_reason,
            current_revision,
        )));
    }

    /// Cancels a watcher. Its queued events are sent before the canceled response, and none after
    /// it. Has no effect, and queues no response, if the id is unknown.
    pub fn cancel(&mut self, stream: StreamId, watch_id: i64) {
        self.cancel_for(stream, watch_id, "");
    }

    /// Like [`Self::cancel`] for each watcher of a stream whose range its client may no longer read. Returns whether
    /// there was one.
    pub fn cancel_denied(
        &mut self,
        stream: StreamId,
        may_read: impl Fn(&KeyRange) -> bool,
    ) -> bool {
        let ids = self
            .streams
            .get(&stream)
            .into_iter()
            .flat_map(|on| on.ids.values());
        let denied: Vec<i64> = ids
            .filter_map(|id| self.watchers.get(id))
            .filter(|watcher| !watcher.is_compacted() && !may_read(&watcher.spec.range))
            .map(|watcher| watcher.watch_id)
            .collect();
        for watch_id in &denied {
            self.cancel_for(stream, *watch_id, PERMISSION_DENIED);
        }
        !denied.is_empty()
    }

    fn cancel_for(&mut self, stream: StreamId, watch_id: i64, reason: &str) {
        let Some(on) = self.streams.get_mut(&stream) else {
            return;
        };
        let Some(id) = on.ids.remove(&watch_id) else {
            return;
        };
        on.push(Queued::Answer(WatchResponse {
            cancel_reason: reason.to_owned(),
            ..WatchResponse::canceled(watch_id, self.published)
        }));
        self.remove(id);
    }

    /// Whether too many answers are queued on the stream to read more requests from it.
    pub fn is_congested(&self, stream: StreamId) -> bool {
        self.streams
            .get(&stream)
            .is_some_and(|stream| stream.is_congested(&self.limits))
    }

    /// Publishes all events of `revision`, in order. Returns the streams to wake, in ascending
    /// order and without duplicates.
    ///
    /// Call this for each revision, in order, before the result of the entry is returned to any
    /// client. Skipped revisions are handled like a call of [`Self::restored`].
    pub fn publish(&mut self, revision: i64, events: &Arc<[Event]>) -> Vec<StreamId> {
        if events.is_empty() || revision <= self.published {
            return Vec::new();
        }
        let mut woken = self.restored(revision - 1);
        let published = Published::new(revision, Arc::clone(events));
        self.published = revision;
        for (id, picked) in self.index.matches(events) {
            woken.extend(self.deliver(id, &published, picked));
        }
        self.recent.push(published, &self.limits);
        sorted(woken)
    }

    /// Handles a jump of the store to `revision` without publishing the revisions before it,
    /// because a checkpoint has replaced the state. Live watchers catch up on the revisions that
    /// they missed. Returns the streams to wake, in ascending order and without duplicates.
    pub fn restored(&mut self, revision: i64) -> Vec<StreamId> {
        self.skip_to(revision, |_| true)
    }

    /// Publishes a revision that has too many events to hold them in memory. It has changed only keys
    /// in the range `keys`, whose watchers catch up on it. Returns the streams to wake, as [`Self::publish`] does.
    pub fn publish_range(&mut self, revision: i64, keys: &RangeInclusive<Bytes>) -> Vec<StreamId> {
        let is_touched =
            |range: &KeyRange| range.contains(keys.start()) || keys.contains(range.start());
        let mut woken = self.restored(revision - 1);
        woken.extend(self.skip_to(revision, is_touched));
        sorted(woken)
    }

    /// Advances to `revision` without its events. The live watchers of touched ranges fall behind.
    fn skip_to(&mut self, revision: i64, is_touched: impl Fn(&KeyRange) -> bool) -> Vec<StreamId> {
        if revision <= self.published {
            return Vec::new();
        }
        let live = self
            .watchers
            .iter()
            .filter(|(_, watcher)| watcher.takes(revision) && is_touched(&watcher.spec.range));
        let live: Vec<WatcherId> = live.map(|(id, _)| *id).collect();
        let missed = self.published + 1;
        probe!(CheckpointUnderWatch if !live.is_empty());
        self.published = revision;
        self.recent.clear();
        sorted(
            live.into_iter()
                .map(|id| self.fall_behind(id, missed))
                .collect(),
        )
    }

    /// Forgets the events up to a compaction. Otherwise an idle store would keep their previous values for ever.
    pub fn compacted(&mut self, compact_revision: i64) {
        self.recent.forget(compact_revision);
    }

    /// Cancels a watcher whose next revision has been compacted. Its watch id stays in use.
    pub(super) fn cancel_compacted(&mut self, id: WatcherId, compact_revision: i64) {
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return;
        };
        let Some(stream) = self.streams.get_mut(&watcher.stream) else {
            return;
        };
        watcher.cancel_compacted();
        stream.readiness.compacted();
        let response = WatchResponse::compacted(watcher.watch_id, compact_revision);
        stream.push(Queued::Answer(response));
    }

    /// Removes a watcher. Its queued events are still sent, unless the stream is closed.
    fn remove(&mut self, id: WatcherId) {
        let Some(watcher) = self.watchers.remove(&id) else {
            return;
        };
        let mut on = self.streams.get_mut(&watcher.stream);
        if let Some(stream) = &mut on {
            stream.take_held(id);
        }
        if watcher.is_live() {
            self.index.remove(&watcher.spec.range, id);
            if let Some(stream) = &mut on {
                stream.readiness.left(&watcher);
            }
        }
        if watcher.is_compacted()
            && let Some(stream) = on
        {
            stream.readiness.forget_compacted();
        }
    }
}

pub(super) fn sorted(mut streams: Vec<StreamId>) -> Vec<StreamId> {
    streams.sort_unstable();
    streams.dedup();
    streams
}
