//! Many events of one revision, in a form that all its watchers share.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, Weak},
};

use super::{create::Spec, response::fragment_lengths};
use crate::{
    kv::Event,
    store::{Store, record::Record},
};

/// The events of one response: a selection from a list that all watchers of a revision share.
#[derive(Clone, Debug, Default)]
pub struct PackedEvents {
    changes: Option<Changes>,
    /// Which of the changes the response has.
    runs: Vec<Run>,
}

/// Changes of one revision, in the order of their execution.
#[derive(Clone, Debug)]
enum Changes {
    /// The events that were published, and the form in which the watcher receives them.
    Published(Arc<[Event]>, Arc<Spec>),
    /// Versions in the state. Each takes 16 bytes here, whereas an [`Event`] takes more than 200.
    Stored(Arc<Vec<Packed>>),
}

#[derive(Debug)]
struct Packed {
    version: Record,
    /// The previous version, if the watcher has asked for it and it is not compacted.
    prev: Option<Record>,
}

/// Changes that follow each other. Both numbers count up to the end of the run.
#[derive(Clone, Copy, Debug)]
struct Run {
    changes: usize,
    events: usize,
}

/// Finds the changes that unsent responses still have, by their revision and by whether they have previous
/// versions. Without this, each of 50 watchers of a delete of 700,000 keys would need 11 MB.
#[derive(Debug, Default)]
pub(super) struct Packer(Mutex<PackedRevisions>);

type PackedRevisions = BTreeMap<(i64, bool), Arc<Mutex<Weak<Vec<Packed>>>>>;

impl Packer {
    /// Returns the events of one revision that a watcher receives. All changes of the revision are packed, and shared.
    pub(super) fn select(&self, store: &Store, revision: i64, spec: &Spec) -> PackedEvents {
        let shows_prev = shows_prev(store, revision, spec);
        let changes = self.share((revision, shows_prev), || {
            let mut changes = Vec::with_capacity(store.count_events(revision, 1));
            let versions = store.changes_in(revision..revision + 1);
            changes.extend(versions.map(|version| Packed::of(store, version, shows_prev)));
            changes
        });
        let places = (0..changes.len()).filter(|place| {
            let version = &changes[*place].version;
            is_admitted(version, spec) && spec.range.contains(version.key())
        });
        PackedEvents::new(Some(Changes::Stored(changes.clone())), places)
    }

    /// Holds the lock of the revision during `pack`, so that watchers that wake together do not pack the same revision.
    /// The events of each revision are packed under a separate lock. With one lock for all revisions, a thread that serves
    /// connections could wait for a long time while another thread packs a revision with very many events.
    fn share(&self, key: (i64, bool), pack: impl FnOnce() -> Vec<Packed>) -> Arc<Vec<Packed>> {
        let slot = {
            let mut known = lock(&self.0);
            known.retain(|_, slot| Arc::strong_count(slot) > 1 || lock(slot).strong_count() > 0);
            known.entry(key).or_default().clone()
        };
        let mut shared = lock(&slot);
        let changes = shared.upgrade().unwrap_or_else(|| Arc::new(pack()));
        *shared = Arc::downgrade(&changes);
        changes
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

/// Returns the events of one revision that a watcher receives, unless there are more than `few_max`. Visits only keys
/// in the watcher's range, so the size of the revision does not matter.
pub(super) fn few_events(
    store: &Store,
    revision: i64,
    spec: &Spec,
    few_max: usize,
) -> Option<Vec<Event>> {
    let changed = store.histories(&spec.range).changed_since(revision);
    let versions = changed.flat_map(|history| history.written_in(revision));
    let wanted = versions.filter(|version| is_admitted(version, spec));
    let mut few: Vec<&Record> = wanted.take(few_max.saturating_add(1)).collect();
    few.sort_unstable_by_key(|version| version.at());
    let event = |version| Packed::of(store, version, shows_prev(store, revision, spec)).event();
    (few.len() <= few_max).then(|| few.into_iter().map(event).collect())
}

fn shows_prev(store: &Store, revision: i64, spec: &Spec) -> bool {
    spec.prev_kv && revision > store.compact_revision()
}

/// Whether the watcher's filters accept the change.
fn is_admitted(version: &Record, spec: &Spec) -> bool {
    match version.is_tombstone() {
        true => !spec.no_delete,
        false => !spec.no_put,
    }
}

impl Packed {
    fn of(store: &Store, version: &Record, shows_prev: bool) -> Self {
        let history = shows_prev.then(|| store.history(version.key())).flatten();
        let prev = history.and_then(|it| it.live_at(version.at().main - 1));
        Self {
            version: version.clone(),
            prev: prev.cloned(),
        }
    }

    fn event(&self) -> Event {
        Event::of(&self.version, || self.prev.as_ref()?.key_value())
    }
}

impl PackedEvents {
    /// Selects the published events at these places, which must ascend.
    pub(super) fn published(
        events: Arc<[Event]>,
        spec: Arc<Spec>,
        places: impl Iterator<Item = usize>,
    ) -> Self {
        Self::new(Some(Changes::Published(events, spec)), places)
    }

    /// Selects the changes at these places, which must ascend.
    fn new(changes: Option<Changes>, places: impl Iterator<Item = usize>) -> Self {
        let mut runs: Vec<Run> = Vec::new();
        for (events, place) in (1..).zip(places) {
            runs.pop_if(|last| last.changes == place);
            let changes = place + 1;
            runs.push(Run { changes, events });
        }
        Self { changes, runs }
    }

    /// Number of events.
    pub fn len(&self) -> usize {
        self.runs.last().map_or(0, |run| run.events)
    }

    /// Whether there are no events.
    pub fn is_empty(&self) -> bool {
        self.runs.is_empty()
    }

    /// Converts the position of an event in this response to its index in `changes`.
    fn place(&self, position: usize) -> Option<usize> {
        let run = (self.runs).get(self.runs.partition_point(|run| run.events <= position))?;
        Some(run.changes - (run.events - position))
    }

    /// Returns the event at a position.
    pub fn get(&self, position: usize) -> Option<Event> {
        let place = self.place(position)?;
        match self.changes.as_ref()? {
            Changes::Published(events, spec) => Some(spec.copy(events.get(place)?)),
            Changes::Stored(changes) => Some(changes.get(place)?.event()),
        }
    }

    fn places(&self) -> impl Iterator<Item = usize> {
        (0..).map_while(|position| self.place(position))
    }

    /// Iterates over the events in the order of their execution.
    pub fn iter(&self) -> impl Iterator<Item = Event> {
        (0..).map_while(|position| self.get(position))
    }

    /// Memory in bytes that this response alone needs. The keys and values belong to the state, and the list of
    /// changes is shared with other responses, so neither counts.
    pub fn memory_bytes(&self) -> usize {
        self.runs.len() * size_of::<Run>()
    }

    /// Memory in bytes that events from the state keep alive, with their keys and values. Published events are
    /// counted before they are packed, so they count as 0 here.
    pub(super) fn bytes(&self) -> usize {
        let Some(Changes::Stored(changes)) = &self.changes else {
            return 0;
        };
        let events = self.places().map(|place| &changes[place]);
        let versions = events.flat_map(|event| event.prev.iter().chain([&event.version]));
        let data = versions.map(|version| version.key().len() + version.value_bytes());
        self.len() * size_of::<Packed>() + data.sum::<usize>()
    }

    /// Divides the events into the fragments of a response, if the watcher has asked for fragments.
    pub(super) fn fragments(
        self,
        spec: &Spec,
        bytes_max: usize,
        encoded_bytes: fn(&Event) -> usize,
    ) -> Vec<Self> {
        if !spec.fragment {
            return vec![self];
        }
        let lengths = fragment_lengths(self.iter().map(|it| encoded_bytes(&it)), bytes_max);
        let mut places = self.places();
        let part = |length| Self::new(self.changes.clone(), places.by_ref().take(length));
        lengths.into_iter().map(part).collect()
    }
}
