//! Lets watchers that are behind read their events from a view, outside the hub.

use std::{collections::VecDeque, sync::Arc};

use super::{
    StreamId, batch::Replay, create::Spec, index::Index, outgoing::Outgoing,
    response::WatchResponse, watcher::WatcherId,
};
use crate::{
    Error,
    kv::Event,
    limits::{WATCH_SHORT_SCAN_EVENTS_MAX, WatchLimits},
    probe,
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
}

#[derive(Debug)]
pub(super) enum Work {
    /// Reads history in one pass for watchers of the stream that are about equally far behind.
    Scan(Vec<Lagging>),
    /// Builds the next responses of the stream from very many events.
    Respond {
        stream: StreamId,
        outgoing: Box<Outgoing>,
        encoded_bytes: fn(&Event) -> usize,
    },
}

#[derive(Debug)]
pub(super) struct Lagging {
    pub(super) watcher: WatcherId,
    pub(super) spec: Arc<Spec>,
    /// The first missing revision.
    pub(super) next: i64,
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
        responses: VecDeque<WatchResponse>,
    },
}

/// The result of a catch-up for one watcher.
#[derive(Debug)]
pub(super) enum Found {
    /// Events to send, if any. `next` is the first revision that is still missing.
    Events { replay: Replay, next: i64 },
    /// The missing revisions have been compacted.
    Compacted { compact_revision: i64 },
}

impl CatchUp {
    /// Reads a bounded part of `view`'s history. The view must be taken after the hub returned this
    /// catch-up; with an older one the watchers make no progress.
    pub fn run(self, view: &impl History) -> CaughtUp {
        let Self { work, limits } = self;
        CaughtUp(match work {
            Work::Scan(watchers) => scan(watchers, &limits, view),
            Work::Respond {
                stream,
                outgoing,
                encoded_bytes,
            } => Done::Responded {
                stream,
                responses: outgoing.responses(&limits, encoded_bytes),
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

fn scan(watchers: Vec<Lagging>, limits: &WatchLimits, view: &impl History) -> Done {
    let compact_revision = view.compact_revision();
    let (lost, served): (Vec<_>, Vec<_>) = watchers
        .into_iter()
        .partition(|lagging| lagging.next < compact_revision);
    probe!(WatcherCompacted if !lost.is_empty());
    probe!(WatcherCatchesUp if !served.is_empty());
    let lost = lost.into_iter().map(|lagging| lagging.watcher);
    let mut found: Vec<_> = lost
        .map(|watcher| (watcher, Found::Compacted { compact_revision }))
        .collect();
    found.extend(Scan::new(served, limits).run(view));
    Done::Scanned {
        revision: view.revision(),
        found,
    }
}

/// One pass over history for several watchers.
struct Scan<'a> {
    limits: &'a WatchLimits,
    /// The watchers. Their ids here are positions in `readers`.
    index: Index,
    readers: Vec<Reader>,
    /// Number of readers that can take more events.
    open: usize,
    events_read: usize,
    bytes_taken: usize,
}

struct Reader {
    lagging: Lagging,
    replay: Replay,
    /// The first revision that did not fit into the response.
    full_at: Option<i64>,
}

impl<'a> Scan<'a> {
    fn new(watchers: Vec<Lagging>, limits: &'a WatchLimits) -> Self {
        let mut index = Index::new(1);
        for (place, lagging) in (0u64..).zip(&watchers) {
            index.insert(&lagging.spec.range, WatcherId(place));
        }
        let open = watchers.len();
        let reader = |lagging| Reader {
            lagging,
            replay: Replay::default(),
            full_at: None,
        };
        let readers = watchers.into_iter().map(reader).collect();
        Self {
            limits,
            index,
            readers,
            open,
            events_read: 0,
            bytes_taken: 0,
        }
    }

    fn run(mut self, view: &impl History) -> Vec<(WatcherId, Found)> {
        let from = self.readers.iter().map(|reader| reader.lagging.next).min();
        let next = from.map_or(0, |from| self.read(view, from));
        let found = self.readers.into_iter().map(|reader| {
            let next = reader.full_at.unwrap_or(next).max(reader.lagging.next);
            (
                reader.lagging.watcher,
                Found::Events {
                    replay: reader.replay,
                    next,
                },
            )
        });
        found.collect()
    }

    /// Reads history from `from` on until its end or a limit. Returns the first revision that was
    /// not read.
    fn read(&mut self, view: &impl History, from: i64) -> i64 {
        if from > view.revision() {
            return from;
        }
        let history = view
            .history(from)
            .expect("revisions that are not compacted can be read");
        for (revision, events) in history {
            if self.is_done() {
                return revision;
            }
            self.take(revision, &events);
        }
        view.revision() + 1
    }

    fn is_done(&self) -> bool {
        self.open == 0
            || (self.events_read > 0 && self.events_read >= self.limits.catch_up_events_max)
            || (self.bytes_taken > 0 && self.bytes_taken >= self.limits.stream_bytes_max)
    }

    fn take(&mut self, revision: i64, events: &[Event]) {
        self.events_read += events.len();
        for (watcher, picked) in self.index.matches(events) {
            let place = usize::try_from(watcher.0).expect("a place in a vector");
            let reader = &mut self.readers[place];
            if reader.full_at.is_some() || revision < reader.lagging.next {
                continue;
            }
            let spec = &reader.lagging.spec;
            let Some(wanted) = picked.wanted(events, spec) else {
                continue;
            };
            let wanted = wanted.copy(events, spec);
            let bytes_before = reader.replay.bytes;
            if reader.replay.add(wanted, self.limits) {
                self.bytes_taken += reader.replay.bytes - bytes_before;
            } else {
                probe!(CatchUpInParts);
                reader.full_at = Some(revision);
                self.open -= 1;
            }
        }
    }
}
