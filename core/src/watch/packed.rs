//! Events in a compact form, for revisions that delete very many keys.

use super::create::Spec;
use crate::{
    kv::Event,
    store::{Store, record::Record},
};

/// The events of one response. They share their data with the state, and take 16 bytes each, whereas
/// an [`Event`] takes more than 200.
#[derive(Clone, Debug, Default)]
pub struct PackedEvents(Vec<Packed>);

#[derive(Clone, Debug)]
struct Packed {
    version: Record,
    /// The previous version, if the watcher has asked for it and it is not compacted.
    prev: Option<Record>,
}

impl PackedEvents {
    /// Returns the events of one revision that a watcher receives. The time depends on the number of
    /// keys in the watcher's range, not on the size of the revision.
    pub(super) fn select(store: &Store, revision: i64, spec: &Spec) -> Self {
        let shows_prev = spec.prev_kv && revision > store.compact_revision();
        let is_wanted = |version: &&Record| match version.is_tombstone() {
            true => !spec.no_delete,
            false => !spec.no_put,
        };
        let mut events = Vec::new();
        for history in store.histories(&spec.range) {
            let versions = history.written_in(revision).filter(is_wanted);
            events.extend(versions.map(|version| {
                let prev = shows_prev.then(|| history.live_at(revision - 1));
                Packed {
                    version: version.clone(),
                    prev: prev.flatten().cloned(),
                }
            }));
        }
        events.sort_unstable_by_key(|event| event.version.at());
        events.shrink_to_fit();
        Self(events)
    }

    /// Number of events.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether there are no events.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the event at a position.
    pub fn get(&self, position: usize) -> Option<Event> {
        let Packed { version, prev } = self.0.get(position)?;
        Some(Event::of(version, || prev.as_ref()?.key_value()))
    }

    /// Iterates over the events in the order of their execution.
    pub fn iter(&self) -> impl Iterator<Item = Event> {
        (0..).map_while(|position| self.get(position))
    }

    /// Memory for the events in bytes, without the data that they share with the state.
    pub fn memory_bytes(&self) -> usize {
        self.len() * size_of::<Packed>()
    }

    /// The same with the keys and values, which the events keep alive.
    pub(super) fn bytes(&self) -> usize {
        let versions = (self.0.iter()).flat_map(|event| event.prev.iter().chain([&event.version]));
        let data = versions.map(|version| version.key().len() + version.value_bytes());
        self.memory_bytes() + data.sum::<usize>()
    }

    /// Divides the events into parts of these lengths.
    pub(super) fn split(self, lengths: Vec<usize>) -> Vec<Self> {
        if lengths.len() == 1 {
            return vec![self];
        }
        let mut rest = self.0.into_iter();
        let part = |length| Self(rest.by_ref().take(length).collect());
        lengths.into_iter().map(part).collect()
    }
}
