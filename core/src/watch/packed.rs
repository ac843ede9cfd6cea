//! Events in a compact form, for revisions that delete very many keys.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, Weak},
};

use super::create::Spec;
use crate::{
    kv::Event,
    store::{Store, record::Record},
};

/// The events of one response. They share their data with the state, and take 16 bytes each, whereas
/// an [`Event`] takes more than 200. All watchers of a revision share these 16 bytes, too.
#[derive(Clone, Debug, Default)]
pub struct PackedEvents {
    /// Changes of one revision, in the order of their execution.
    changes: Option<Arc<Vec<Packed>>>,
    /// Which of the changes the response has.
    runs: Vec<Run>,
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

type PackedRevisions = BTreeMap<(i64, bool), Weak<Vec<Packed>>>;

impl Packer {
    /// Returns the events of one revision that a watcher receives. If the watcher has at most `few_max` events,
    /// only the keys in its range are visited. Otherwise all changes of the revision are packed, and shared.
    pub(super) fn select(
        &self,
        store: &Store,
        revision: i64,
        spec: &Spec,
        few_max: usize,
    ) -> PackedEvents {
        let shows_prev = spec.prev_kv && revision > store.compact_revision();
        let is_wanted = |version: &Record| match version.is_tombstone() {
            true => !spec.no_delete,
            false => !spec.no_put,
        };
        let pack = |version: &Record| {
            let history = shows_prev.then(|| store.history(version.key())).flatten();
            Packed {
                version: version.clone(),
                prev: history.and_then(|it| it.live_at(revision - 1)).cloned(),
            }
        };
        let versions = (store.histories(&spec.range)).flat_map(|it| it.written_in(revision));
        let wanted = versions.filter(|version| is_wanted(version));
        let mut few: Vec<&Record> = wanted.take(few_max.saturating_add(1)).collect();
        let changes = if few.len() <= few_max {
            few.sort_unstable_by_key(|version| version.at());
            Arc::new(few.into_iter().map(pack).collect())
        } else {
            self.share((revision, shows_prev), || {
                let mut changes = Vec::with_capacity(store.count_events(revision, 1));
                changes.extend(store.changes_in(revision..revision + 1).map(pack));
                changes
            })
        };
        let places = (0..changes.len()).filter(|place| {
            let version = &changes[*place].version;
            is_wanted(version) && spec.range.contains(version.key())
        });
        PackedEvents::new(Some(changes.clone()), places)
    }

    /// Holds the lock during `pack`, so that watchers that wake together do not pack the same revision.
    fn share(&self, key: (i64, bool), pack: impl FnOnce() -> Vec<Packed>) -> Arc<Vec<Packed>> {
        let mut known = self.0.lock().expect("no holder of this lock panics");
        known.retain(|_, changes| changes.strong_count() > 0);
        let changes = known.get(&key).and_then(Weak::upgrade);
        let changes = changes.unwrap_or_else(|| Arc::new(pack()));
        known.insert(key, Arc::downgrade(&changes));
        changes
    }
}

impl PackedEvents {
    /// Selects the changes at these places, which must ascend.
    fn new(changes: Option<Arc<Vec<Packed>>>, places: impl Iterator<Item = usize>) -> Self {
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

    fn packed(&self, position: usize) -> Option<&Packed> {
        self.changes.as_ref()?.get(self.place(position)?)
    }

    /// Returns the event at a position.
    pub fn get(&self, position: usize) -> Option<Event> {
        let Packed { version, prev } = self.packed(position)?;
        Some(Event::of(version, || prev.as_ref()?.key_value()))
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

    /// Memory in bytes that the events keep alive, with their keys and values.
    pub(super) fn bytes(&self) -> usize {
        let events = (0..).map_while(|position| self.packed(position));
        let versions = events.flat_map(|event| event.prev.iter().chain([&event.version]));
        let data = versions.map(|version| version.key().len() + version.value_bytes());
        self.len() * size_of::<Packed>() + data.sum::<usize>()
    }

    /// Divides the events into parts of these lengths.
    pub(super) fn split(&self, lengths: Vec<usize>) -> Vec<Self> {
        let mut places = (0..).map_while(|position| self.place(position));
        let part = |length| Self::new(self.changes.clone(), places.by_ref().take(length));
        lengths.into_iter().map(part).collect()
    }
}
