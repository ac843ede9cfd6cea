//! One pass over the history for several watchers that are behind.

use std::mem;

use super::{
    batch::Replay,
    catch_up::{Found, History, Lagging},
    index::Index,
    packed::{Packer, few_events},
    watcher::WatcherId,
};
use crate::{kv::Event, limits::WatchLimits, probe, store::Store};

/// A pass over the history. It ends at a limit, or after a revision with very many events.
pub(super) struct Scan<'a> {
    limits: &'a WatchLimits,
    encoded_bytes: fn(&Event) -> usize,
    /// The watchers. Their ids here are positions in `readers`.
    index: Index,
    readers: Vec<Reader>,
    /// Number of readers that can take more events.
    open: usize,
    events_read: usize,
    bytes_taken: usize,
}

/// What it takes to pack the events of a large revision.
pub(super) type Packing<'a> = (&'a Store, &'a Packer);

struct Reader {
    lagging: Lagging,
    replay: Replay,
    /// The first revision that did not fit into the response.
    full_at: Option<i64>,
    /// The result, if it consists of one revision with many events.
    packed: Option<Found>,
}

impl Reader {
    fn takes(&self, revision: i64) -> bool {
        self.full_at.is_none() && self.lagging.next <= revision
    }
}

impl<'a> Scan<'a> {
    pub(super) fn new(
        watchers: Vec<Lagging>,
        limits: &'a WatchLimits,
        encoded_bytes: fn(&Event) -> usize,
    ) -> Self {
        let mut index = Index::new(1);
        for (place, lagging) in (0u64..).zip(&watchers) {
            index.insert(&lagging.spec.range, WatcherId(place));
        }
        let open = watchers.len();
        let reader = |mut lagging: Lagging| Reader {
            replay: mem::take(&mut lagging.held),
            lagging,
            full_at: None,
            packed: None,
        };
        let readers = watchers.into_iter().map(reader).collect();
        Self {
            limits,
            encoded_bytes,
            index,
            readers,
            open,
            events_read: 0,
            bytes_taken: 0,
        }
    }

    /// Reads `view`. With `packing`, which has the store of this view, large revisions are packed.
    pub(super) fn run(
        mut self,
        view: &impl History,
        packing: Option<Packing<'_>>,
    ) -> Vec<(WatcherId, Found)> {
        let from = self.readers.iter().map(|reader| reader.lagging.next).min();
        let next = from.map_or(0, |from| self.read(view, packing, from));
        let found = self.readers.into_iter().map(|reader| {
            let next = reader.full_at.unwrap_or(next).max(reader.lagging.next);
            let replay = reader.replay;
            let found = reader.packed.unwrap_or(Found::Events { replay, next });
            (reader.lagging.watcher, found)
        });
        found.collect()
    }

    /// Reads history from `from` on until its end or a limit. Returns the first revision that was
    /// not read.
    fn read(&mut self, view: &impl History, packing: Option<Packing<'_>>, from: i64) -> i64 {
        if from > view.revision() {
            return from;
        }
        let keys_max = self.limits.catch_up_events_max;
        let limits = (keys_max, self.limits.unpacked_events_max());
        let history = match packing {
            Some((store, _)) => {
                let ranges = self.readers.iter().map(|reader| &reader.lagging.spec.range);
                let events = store.events_for(&ranges.collect::<Vec<_>>(), from, limits);
                events.map(|it| Box::new(it) as _)
            }
            None => view.history(from),
        };
        for (revision, events) in history.expect("revisions that are not compacted can be read") {
            if self.is_done() {
                return revision;
            }
            if let Some(packing) = packing.filter(|_| events.is_empty()) {
                (0..self.readers.len())
                    .for_each(|place| self.take_unlisted(place, packing, revision));
                return revision + 1;
            }
            self.take(revision, &events, packing);
        }
        view.revision() + 1
    }

    fn is_done(&self) -> bool {
        self.open == 0
            || (self.events_read > 0 && self.events_read >= self.limits.catch_up_events_max)
            || self.has_taken_enough()
    }

    fn has_taken_enough(&self) -> bool {
        self.bytes_taken > 0 && self.bytes_taken >= self.limits.stream_bytes_max
    }

    fn take(&mut self, revision: i64, events: &[Event], packing: Option<Packing<'_>>) {
        self.events_read += events.len();
        for (watcher, picked) in self.index.matches(events) {
            let place = usize::try_from(watcher.0).expect("a place in a vector");
            let reader = &self.readers[place];
            let spec = &reader.lagging.spec;
            if reader.takes(revision)
                && let Some(wanted) = picked.wanted(events, spec)
            {
                match packing.filter(|_| wanted.len() > self.limits.copied_events_max()) {
                    Some(packing) => self.pack(place, packing, revision),
                    None => self.add(place, revision, wanted.copy(events, spec)),
                }
            }
        }
    }

    /// Adds the events of a revision to the response of a reader, if they fit.
    fn add(&mut self, place: usize, revision: i64, events: Vec<Event>) {
        let reader = &mut self.readers[place];
        let bytes_before = reader.replay.bytes;
        if reader.replay.add(events, self.limits) {
            self.bytes_taken += reader.replay.bytes - bytes_before;
        } else {
            probe!(CatchUpInParts);
            self.close(place, revision);
        }
    }

    /// Gives a reader no events of `revision` or later ones.
    fn close(&mut self, place: usize, revision: i64) {
        self.readers[place].full_at = Some(revision);
        self.open -= 1;
    }

    /// Gives a reader its events of a revision that is too large for a list of events.
    fn take_unlisted(&mut self, place: usize, packing: Packing<'_>, revision: i64) {
        let reader = &self.readers[place];
        if !reader.takes(revision) {
            return;
        }
        if self.has_taken_enough() {
            return self.close(place, revision);
        }
        let few_max = self.limits.copied_events_max();
        match few_events(packing.0, revision, &reader.lagging.spec, few_max) {
            Some(events) if events.is_empty() => {}
            Some(events) => self.add(place, revision, events),
            None => self.pack(place, packing, revision),
        }
    }

    /// Gives a reader many events of one revision. They get a response of their own.
    fn pack(&mut self, place: usize, (store, packer): Packing<'_>, revision: i64) {
        let reader = &mut self.readers[place];
        if !reader.replay.events.is_empty() {
            reader.replay.is_full = true;
            return self.close(place, revision);
        }
        probe!(EventsPacked);
        let spec = &reader.lagging.spec;
        let events = packer.select(store, revision, spec);
        let parts = events.fragments(spec, self.limits.fragment_bytes, self.encoded_bytes);
        let parts = parts.into_iter().map(|part| {
            let bytes = part.bytes();
            self.bytes_taken += bytes;
            (part, bytes)
        });
        let parts = parts.collect();
        reader.packed = Some(Found::Packed { revision, parts });
        self.close(place, revision + 1);
    }
}
