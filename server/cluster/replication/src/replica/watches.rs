//! Delivers changes to watchers.

use std::{
    collections::BTreeMap,
    future::{Future as _, poll_fn},
    ops::RangeInclusive,
    pin::Pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
};

use bytes::Bytes;
use quorate_core::{
    View,
    auth::AuthRequest,
    kv::Event,
    limits::WatchLimits,
    watch::{
        self, CaughtUp, CreateRequest, Hub, Matching, PERMISSION_DENIED, PackedEvents, StreamId,
        WatchCounts, WatchResponse,
    },
};
use quorate_runtime::{
    metrics::{Counter, Histogram},
    task::{self, JoinHandle},
};
use tokio::sync::{Notify, Semaphore};

use super::{
    Replica,
    event_size::encoded_bytes,
    readers::{Reader, Readers},
};

/// Number of watchers that are processed at a time for a revision with very many events. In
/// between, the lock is released.
const WATCHERS_AT_A_TIME: usize = 10_000;

/// Number of catch-ups that run on other threads at a time. After a restart, all clients resume at once, and
/// their catch-ups must leave threads and processors for reads.
const CATCH_UPS_AT_A_TIME: usize = 2;

/// Data of a closed stream is dropped on another thread if it is larger than this, in bytes.
const LEFTOVERS_BYTES_MAX: usize = 4 << 20;

/// Number of buckets for the lag of watchers, of which the first contains only watchers without lag
/// or one revision behind.
const LAG_BUCKETS: u32 = 20;

/// All watch streams of this member.
pub struct Watches {
    inner: Mutex<Inner>,
    catch_ups: Semaphore,
    /// Number of events that were sent.
    pub events_sent: Counter,
    /// Number of revisions between events and the newest one when the events were sent.
    pub lag_revisions: Histogram,
}

struct Inner {
    hub: Hub,
    wakers: BTreeMap<StreamId, Arc<Waker>>,
    readers: Readers,
    closed: bool,
}

/// Tells the task of a stream that there is something to do.
#[derive(Default)]
struct Waker {
    notify: Notify,
    /// Whether the stream must end. Only used under the lock of the hub.
    is_ended: AtomicBool,
}

impl Waker {
    fn notify_one(&self) {
        self.notify.notify_one();
    }
}

impl Inner {
    fn wake(&self, streams: Vec<StreamId>) {
        for stream in streams {
            if let Some(waker) = self.wakers.get(&stream) {
                waker.notify_one();
            }
        }
    }
}

impl Watches {
    /// `revision` is that of the current state.
    pub fn new(limits: WatchLimits, revision: i64) -> Self {
        let hub = Hub::new(limits, encoded_bytes, revision);
        Self {
            inner: Mutex::new(Inner {
                hub,
                wakers: BTreeMap::new(),
                readers: Readers::default(),
                closed: false,
            }),
            catch_ups: Semaphore::new(CATCH_UPS_AT_A_TIME),
            events_sent: Counter::new(),
            lag_revisions: Histogram::doubling_numbers(1, LAG_BUCKETS),
        }
    }

    fn inner(&self) -> MutexGuard<'_, Inner> {
        self.inner.lock().expect("no holder of this lock panics")
    }

    /// See [`Replica::validate`].
    pub fn validate(&self) {
        let holds = self.inner().hub.invariant_all();
        assert_eq!(holds, Ok(()), "invariants of the watchers");
    }

    /// Number of streams, of watchers, and of responses that wait to be sent.
    pub fn load(&self) -> (usize, usize, usize) {
        self.inner().hub.load()
    }

    /// Returns the numbers of streams, watchers and responses, in O(1).
    pub fn counts(&self) -> WatchCounts {
        self.inner().hub.counts()
    }

    /// See [`Hub::lagging`].
    pub fn lagging(&self, limit: usize) -> (usize, Vec<watch::Lag>) {
        self.inner().hub.lagging(limit)
    }

    /// Counts events of a response that is about to be sent while the store is at `revision`.
    fn count_sent(&self, response: &WatchResponse, packed: &PackedEvents, revision: i64) {
        let newest = match packed.is_empty() {
            true => response.events.last().map(Event::mod_revision),
            false => Some(response.revision),
        };
        if let Some(newest) = newest {
            self.events_sent
                .add((response.events.len() + packed.len()) as u64);
            let lag = revision.saturating_sub(newest);
            self.lag_revisions.observe(lag.max(0).unsigned_abs());
        }
    }

    /// Queues the events of an applied revision for their watchers.
    pub fn publish(&self, revision: i64, events: &Arc<[Event]>) {
        let mut inner = self.inner();
        let streams = inner.hub.publish(revision, events);
        inner.wake(streams);
    }

    /// See [`Hub::publish_range`].
    pub(super) fn publish_range(&self, revision: i64, keys: &RangeInclusive<Bytes>) {
        let mut inner = self.inner();
        let streams = inner.hub.publish_range(revision, keys);
        inner.wake(streams);
    }

    /// See [`Hub::compacted`].
    pub(super) fn compacted(&self, compact_revision: i64) {
        self.inner().hub.compacted(compact_revision);
    }

    /// Like [`Self::publish`], for a revision with very many events. This takes long, but releases
    /// the lock regularly.
    pub fn publish_matching(&self, matching: &mut Matching) {
        while self
            .inner()
            .hub
            .collect_watchers(matching, WATCHERS_AT_A_TIME)
        {
            matching.run();
        }
        let mut inner = self.inner();
        let streams = inner.hub.publish_matched(matching);
        inner.wake(streams);
    }

    /// Cancels the watchers that have lost their permission by `change`, which has resulted in `state`. This must happen
    /// before the next entry is applied, so that none of them gets a later event.
    pub(super) fn review(&self, change: &AuthRequest, state: &View) {
        let deleted = match change {
            AuthRequest::UserDelete { name } => Some(name.as_str()),
            _ => None,
        };
        let inner = &mut *self.inner();
        let streams = inner.readers.review(&mut inner.hub, state, deleted);
        inner.wake(streams);
    }

    /// Ends the streams of all clients, and calls `replace` before a client can create another watcher. This is for a
    /// checkpoint with other users or roles, which does not tell who has lost a permission in the skipped entries. The
    /// clients resume their watches, and are then checked again.
    pub(super) fn end_for_clients<T>(&self, replace: impl FnOnce() -> T) -> T {
        let inner = self.inner();
        for waker in inner
            .readers
            .streams()
            .filter_map(|it| inner.wakers.get(&it))
        {
            waker.is_ended.store(true, Ordering::Relaxed);
            waker.notify_one();
        }
        replace()
    }

    /// Called when a checkpoint or a raise has taken the state to `revision`. There are no
    /// events for this change, so watchers catch up from the history of the state.
    pub fn restored(&self, revision: i64) {
        let mut inner = self.inner();
        let streams = inner.hub.restored(revision);
        inner.wake(streams);
    }

    /// Ends all streams.
    pub fn close(&self) {
        let mut inner = self.inner();
        inner.closed = true;
        inner.wakers.values().for_each(|waker| waker.notify_one());
    }
}

/// Watch stream of a client. Dropping it cancels its watchers.
pub struct WatchStream {
    replica: Arc<Replica>,
    id: StreamId,
    waker: Arc<Waker>,
    /// A catch-up that takes long, or waits for a snapshot to be installed. It is stored here because
    /// [`Self::next`] may be canceled and called again before it completes.
    catching_up: Mutex<Option<JoinHandle<CaughtUp>>>,
}

impl WatchStream {
    /// Opens a stream without watchers.
    pub fn open(replica: Arc<Replica>) -> Self {
        let waker = Arc::new(Waker::default());
        let id = {
            let mut inner = replica.watches.inner();
            let id = inner.hub.open();
            inner.wakers.insert(id, waker.clone());
            id
        };
        Self {
            replica,
            id,
            waker,
            catching_up: Mutex::default(),
        }
    }

    /// Creates a watcher for the member itself. [`next`](Self::next) returns the result.
    pub fn create(&self, request: CreateRequest) {
        self.create_for(None, request);
    }

    /// Like [`Self::create`]. The watcher of a client is cancelled as soon as its `reader` may not read the range.
    pub fn create_for(&self, reader: Option<Reader>, request: CreateRequest) {
        // Lock the hub before reading the state: an entry that is applied in between is published or reviewed
        // afterwards, and reaches the watcher.
        let mut inner = self.replica.watches.inner();
        let (revision, compacted, is_denied) = self.replica.with_state(|state| {
            let is_denied = reader
                .as_ref()
                .is_some_and(|it| !it.may_read(state)(&request.range));
            (state.revision(), state.compact_revision(), is_denied)
        });
        if is_denied {
            inner
                .hub
                .refuse(self.id, PERMISSION_DENIED.to_owned(), revision);
        } else {
            reader
                .into_iter()
                .for_each(|it| inner.readers.note(self.id, it));
            inner.hub.create(self.id, request, revision, compacted);
        }
        self.waker.notify_one();
    }

    /// Queues the refusal of a watcher, for requests that fail before they reach the hub.
    pub fn refuse(&self, reason: String) {
        let revision = self.replica.with_state(|state| state.revision());
        self.replica
            .watches
            .inner()
            .hub
            .refuse(self.id, reason, revision);
        self.waker.notify_one();
    }

    /// Cancels a watcher. Like etcd, ignores unknown ids.
    pub fn cancel(&self, watch_id: i64) {
        self.replica.watches.inner().hub.cancel(self.id, watch_id);
        self.waker.notify_one();
    }

    /// Requests a progress notification for the whole stream.
    pub fn request_progress(&self) {
        self.replica.watches.inner().hub.request_progress(self.id);
        self.waker.notify_one();
    }

    /// Called when the stream's progress timer expires. Notifies watchers that requested it of
    /// their progress.
    pub fn tick_progress(&self) {
        self.replica.watches.inner().hub.tick_progress(self.id);
        self.waker.notify_one();
    }

    /// Whether so many responses are queued that the client's next requests should wait.
    pub fn is_congested(&self) -> bool {
        self.replica.watches.inner().hub.is_congested(self.id)
    }

    /// Waits for the next response. Returns `None` when the server stops, or has ended this stream.
    pub async fn next(&self) -> Option<WatchResponse> {
        let (mut response, packed) = self.next_packed().await?;
        response.events.extend(packed.iter());
        Some(response)
    }

    /// Like [`Self::next`], but returns many events of one revision beside their response.
    pub async fn next_packed(&self) -> Option<(WatchResponse, PackedEvents)> {
        loop {
            if let Some(result) = self.finished_catch_up().await {
                self.replica.watches.inner().hub.caught_up(result);
            }
            let ((poll, packed), revision) = {
                let mut inner = self.replica.watches.inner();
                if inner.closed || self.waker.is_ended.load(Ordering::Relaxed) {
                    return None;
                }
                (inner.hub.poll_packed(self.id), inner.hub.published())
            };
            match poll {
                watch::Poll::Response(response) => {
                    (self.replica.watches).count_sent(&response, &packed, revision);
                    return Some((response, packed));
                }
                watch::Poll::CatchUp(job) => {
                    let Some(view) = self.replica.try_view().filter(|view| !job.is_long(view))
                    else {
                        let replica = self.replica.clone();
                        *self.catching_up() = Some(task::spawn(async move {
                            let _turn = replica.watches.catch_ups.acquire().await;
                            let view = replica.view().await;
                            task::run_blocking(move || job.run_packing(&view)).await
                        }));
                        continue;
                    };
                    let result = job.run_packing(&view);
                    drop(view);
                    self.replica.watches.inner().hub.caught_up(result);
                    // Scans take long, so let other tasks run between two parts.
                    tokio::task::yield_now().await;
                }
                watch::Poll::Empty => self.waker.notify.notified().await,
            }
        }
    }
}

impl WatchStream {
    fn catching_up(&self) -> MutexGuard<'_, Option<JoinHandle<CaughtUp>>> {
        self.catching_up
            .lock()
            .expect("no holder of this lock panics")
    }

    /// Waits for the catch-up on another thread, if there is one. Canceling this call loses
    /// nothing.
    async fn finished_catch_up(&self) -> Option<CaughtUp> {
        let result = poll_fn(|context| match &mut *self.catching_up() {
            Some(running) => Pin::new(running).poll(context).map(Some),
            None => Poll::Ready(None),
        });
        let result = result.await?;
        *self.catching_up() = None;
        Some(result.expect("catching up does not panic"))
    }
}

impl Drop for WatchStream {
    fn drop(&mut self) {
        // Cancel the waiting catch-up. Otherwise each reconnect of a client would leave one more catch-up in the queue.
        if let Some(catch_up) = self.catching_up().take() {
            catch_up.abort();
        }
        let leftovers = {
            let mut inner = self.replica.watches.inner();
            inner.wakers.remove(&self.id);
            inner.readers.forget(self.id);
            inner.hub.close(self.id)
        };
        if let Some(leftovers) = leftovers
            && leftovers.bytes() > LEFTOVERS_BYTES_MAX
        {
            task::drop_in_background(leftovers);
        }
    }
}
