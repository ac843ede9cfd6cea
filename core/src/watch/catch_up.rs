//! Lets watchers that are behind read their events from a view, outside the hub.

use std::sync::Arc;

use super::{
    StreamId,
    batch::Replay,
    create::Spec,
    outgoing::{Outgoing, Parts},
    packed::{PackedEvents, Packer},
    scan::Scan,
    watcher::WatcherId,
};
use crate::{
    Error, View,
    kv::Event,
    limits::{WATCH_SHORT_SCAN_EVENTS_MAX, WatchLimits},
    probe,
    store::Store,
};

/// Revisions with all their events, in order.
pub type Revisions<'a> = Box<dyn Iterator<Item = (i64, Arc<[Event]>)> + 'a>;

/// The history of the store in an immutable view.
pub trait History {
    /// Returns all events from main revision `from` on. Revisions without events are omitted.
    ///
    /// # Errors
    /// [`Error::Compacted`] if `from` is below the compacted revision.
    fn history(&self, from: i64) -> Result<Revisions<'_>, Error>;

    /// The store's revision.
    fn revision(&self) -> i64;

    /// The compacted revision, -1 if there is none.
    fn compact_revision(&self) -> i64;

    /// Counts events from main revision `from` on, up to the end of the revision that contains the
    /// last of the first `events` events. Must be fast for any number of events.
    fn events_in_whole_revisions(&self, from: i64, events: usize) -> usize;
}

/// Work for a stream that runs without the hub's lock. The result must be passed to
/// [`super::Hub::caught_up`], unless the stream is closed.
#[derive(Debug)]
#[must_use = "its watchers receive no events until the result is passed to `Hub::caught_up`"]
pub struct CatchUp {
    pub(super) work: Work,
    pub(super) limits: WatchLimits,
    pub(super) encoded_bytes: fn(&Event) -> usize,
    pub(super) packer: Arc<Packer>,
}

#[derive(Debug)]
pub(super) enum Work {
    /// Reads history in one pass for watchers of the stream that are about equally far behind.
    Scan(Vec<Lagging>),
    /// Divides very many events into the next responses of the stream.
    Respond {
        stream: StreamId,
        outgoing: Box<Outgoing>,
    },
}

#[derive(Debug)]
pub(super) struct Lagging {
    pub(super) watcher: WatcherId,
    pub(super) spec: Arc<Spec>,
    /// The first missing revision.
    pub(super) next: i64,
    /// Events before `next` that earlier scans have found, and that are not queued yet.
    pub(super) held: Replay,
}

/// The result of a [`CatchUp`], for [`super::Hub::caught_up`].
#[derive(Debug)]
pub struct CaughtUp(pub(super) Done);

#[derive(Debug)]
pub(super) enum Done {
    Scanned {
        /// The store's revision in the view.
        revision: i64,
        found: Vec<(WatcherId, Found)>,
    },
    Responded {
        stream: StreamId,
        responses: Parts,
    },
}

/// The result of a catch-up for one watcher.
#[derive(Debug)]
pub(super) enum Found {
    /// Events to send, if any. `next` is the first revision that is still missing.
    Events { replay: Replay, next: i64 },
    /// Many events of one revision: one response or its fragments, each with its size in bytes.
    Packed {
        revision: i64,
        parts: Vec<(PackedEvents, usize)>,
    },
    /// The missing revisions have been compacted.
    Compacted { compact_revision: i64 },
}

impl CatchUp {
    /// Reads a bounded part of `view`'s history. The view must be taken after the hub returned this
    /// catch-up; with an older one the watchers make no progress.
    pub fn run(self, view: &impl History) -> CaughtUp {
        self.run_with(view, None)
    }

    /// Like [`Self::run`], but reads only the keys of quiet watchers, and packs the events of a revision
    /// if a watcher gets [many](WatchLimits::copied_events_max), for [`super::Hub::poll_packed`].
    pub fn run_packing(self, view: &View) -> CaughtUp {
        self.run_with(view, Some(&view.store))
    }

    fn run_with(self, view: &impl History, store: Option<&Store>) -> CaughtUp {
        let packing = store.map(|store| (store, &*self.packer));
        let (limits, encoded_bytes) = (&self.limits, self.encoded_bytes);
        CaughtUp(match self.work {
            Work::Scan(watchers) => {
                let compact_revision = view.compact_revision();
                let is_lost = |lagging: &Lagging| lagging.next < compact_revision;
                let (lost, served): (Vec<_>, Vec<_>) = watchers.into_iter().partition(is_lost);
                probe!(WatcherCompacted if !lost.is_empty());
                probe!(WatcherCatchesUp if !served.is_empty());
                let cancel = |it: Lagging| (it.watcher, Found::Compacted { compact_revision });
                let found = Scan::new(served, limits, encoded_bytes).run(view, packing);
                Done::Scanned {
                    revision: view.revision(),
                    found: lost.into_iter().map(cancel).chain(found).collect(),
                }
            }
            Work::Respond { stream, outgoing } => Done::Responded {
                stream,
                responses: outgoing.responses(limits, encoded_bytes),
            },
        })
    }

    /// Whether this reads so many events that it should not delay other streams.
    pub fn is_long(&self, view: &impl History) -> bool {
        let Work::Scan(watchers) = &self.work else {
            return true;
        };
        let events_max = self.limits.catch_up_events_max;
        let from = watchers.iter().map(|lagging| lagging.next).min();
        let short_max =
            (events_max + self.limits.inline_events_max).min(WATCH_SHORT_SCAN_EVENTS_MAX);
        from.is_some_and(|from| view.events_in_whole_revisions(from, events_max) > short_max)
    }
}
