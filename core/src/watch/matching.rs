//! Publishes revisions with very many events. Finding their watchers takes long and runs without
//! the hub's lock.
//!
//! Meanwhile the hub can be used as usual. All live watchers are matched. A watcher that needs this
//! revision cannot join the live set before it is published, but reads it from a view, which
//! already contains it.

use std::{ops::Bound, sync::Arc};

use super::{
    StreamId,
    batch::{Picked, Published},
    create::Spec,
    hub::{Hub, sorted},
    watcher::WatcherId,
};
use crate::kv::{Event, KeyRange};

/// The events of one revision while their watchers are being found, for [`Hub::publish_matched`].
#[derive(Debug)]
pub struct Matching {
    published: Published,
    /// The positions of the events in the order of their keys; `None` if the events are in that
    /// order already.
    by_key: Option<Vec<usize>>,
    /// The last watcher that [`Hub::collect_watchers`] has checked.
    last: Option<WatcherId>,
    /// See [`WatchLimits::copied_events_max`](crate::limits::WatchLimits::copied_events_max).
    copied_events_max: usize,
    named: Vec<(WatcherId, Arc<Spec>)>,
    matched: Vec<(WatcherId, Published, Picked)>,
}

impl Matching {
    /// Takes all events of `revision`, in order; there must be at least one. The run time grows
    /// with their number.
    pub fn new(revision: i64, events: Arc<[Event]>) -> Self {
        let by_key = (!events.is_sorted_by_key(|event| event.key())).then(|| {
            let mut positions: Vec<usize> = (0..events.len()).collect();
            positions.sort_by_key(|position| events[*position].key());
            positions
        });
        Self {
            published: Published::new(revision, events),
            by_key,
            last: None,
            copied_events_max: 0,
            named: Vec::new(),
            matched: Vec::new(),
        }
    }

    /// Selects the events for the watchers that [`Hub::collect_watchers`] has added since the last
    /// call. This is slow: call it without the hub's lock.
    pub fn run(&mut self) {
        for (watcher, spec) in std::mem::take(&mut self.named) {
            let events = &self.published.events;
            let picked = self.pick(&spec.range);
            let Some(picked) = picked.and_then(|picked| picked.wanted(events, &spec)) else {
                continue;
            };
            // A watcher of few events should not keep the whole revision in memory.
            let (published, picked) = match picked.len() <= self.copied_events_max {
                true => self.published.only(picked),
                false => (self.published.clone(), picked),
            };
            self.matched.push((watcher, published, picked));
        }
    }

    /// Selects the events with keys in `range`.
    fn pick(&self, range: &KeyRange) -> Option<Picked> {
        let start = range.start();
        let from = self.places_before(|key| key < start);
        let to = match range {
            KeyRange::Key(_) => self.places_before(|key| key <= start),
            KeyRange::Range { end, .. } => self.places_before(|key| key < end),
            KeyRange::From(_) => self.published.events.len(),
        };
        (from < to).then(|| match &self.by_key {
            None => Picked::Run(from..to),
            Some(by_key) => {
                let mut positions: Box<[usize]> = by_key[from..to].into();
                positions.sort_unstable();
                Picked::Positions(positions)
            }
        })
    }

    /// Number of events whose keys satisfy `before`, which must hold for a prefix of the sorted
    /// keys.
    fn places_before(&self, before: impl Fn(&bytes::Bytes) -> bool) -> usize {
        let events = &self.published.events;
        match &self.by_key {
            None => events.partition_point(|event| before(event.key())),
            Some(by_key) => by_key.partition_point(|position| before(events[*position].key())),
        }
    }
}

impl Hub {
    /// Adds more live watchers to `matching`, checking at most `most`. Returns `false` when there
    /// are no more. No other revision may be published before this one.
    pub fn collect_watchers(&mut self, matching: &mut Matching, most: usize) -> bool {
        let revision = matching.published.revision;
        self.announced = revision;
        matching.copied_events_max = self.limits.copied_events_max();
        let from = matching.last.map_or(Bound::Unbounded, Bound::Excluded);
        let mut looked_at = 0;
        for (id, watcher) in self.watchers.range((from, Bound::Unbounded)).take(most) {
            looked_at += 1;
            matching.last = Some(*id);
            if watcher.takes(revision) {
                matching.named.push((*id, Arc::clone(&watcher.spec)));
            }
        }
        looked_at > 0
    }

    /// Like [`Hub::publish`], for events whose watchers have been found already. `matching` still
    /// owns the events: drop it without the hub's lock.
    pub fn publish_matched(&mut self, matching: &mut Matching) -> Vec<StreamId> {
        let revision = matching.published.revision;
        if revision <= self.published {
            return Vec::new();
        }
        let mut woken = self.restored(revision - 1);
        self.published = revision;
        for (id, published, picked) in matching.matched.drain(..) {
            // The watcher may have been removed or have fallen behind.
            let watcher = self.watchers.get(&id);
            if watcher.is_some_and(|watcher| watcher.takes(revision)) {
                woken.push(self.queue_live(id, &published, picked));
            }
        }
        self.recent.push(matching.published.clone(), &self.limits);
        sorted(woken)
    }
}
