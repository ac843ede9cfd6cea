//! Events queued for watchers: shared events of published revisions, and copies of past events.

use std::{ops::Range, sync::Arc};

use super::create::Spec;
use crate::{
    kv::{Event, KeyValue},
    limits::WatchLimits,
};

/// Memory used by an event without its keys and values, bytes.
const EVENT_BYTES: usize = size_of::<Event>();

/// Approximate memory for `events` with their values, bytes.
pub(super) fn events_bytes<'a>(events: impl IntoIterator<Item = &'a Event>) -> usize {
    let kv_bytes = |kv: &KeyValue| kv.key.len() + kv.value_bytes();
    let event_bytes = |event: &Event| match event {
        Event::Put { kv, prev } => kv_bytes(kv) + prev.as_ref().map_or(0, kv_bytes),
        Event::Delete { key, prev, .. } => key.len() + prev.as_ref().map_or(0, kv_bytes),
    };
    events
        .into_iter()
        .map(|event| EVENT_BYTES + event_bytes(event))
        .sum()
}

/// All events of one main revision, shared by all watchers that receive them.
#[derive(Clone, Debug)]
pub(super) struct Published {
    pub(super) revision: i64,
    pub(super) events: Arc<[Event]>,
    /// See [`events_bytes`].
    pub(super) bytes: usize,
}

impl Published {
    pub(super) fn new(revision: i64, events: Arc<[Event]>) -> Self {
        let bytes = events_bytes(&*events);
        Self {
            revision,
            events,
            bytes,
        }
    }

    /// Copies the picked events, so that the others need not stay in memory.
    pub(super) fn only(&self, picked: Picked) -> (Self, Picked) {
        let events: Vec<Event> = picked
            .positions()
            .map(|position| self.events[position].clone())
            .collect();
        let picked = Picked::Run(0..events.len());
        (Self::new(self.revision, events.into()), picked)
    }
}

/// A selection of the events of one revision.
#[derive(Debug)]
pub(super) enum Picked {
    /// Consecutive positions: the usual case, which needs no allocation.
    Run(Range<usize>),
    /// Any positions, in ascending order.
    Positions(Box<[usize]>),
}

impl Picked {
    pub(super) fn len(&self) -> usize {
        match self {
            Self::Run(run) => run.len(),
            Self::Positions(positions) => positions.len(),
        }
    }

    /// Returns the events that `spec` selects, or `None` if there are none.
    pub(super) fn wanted(self, events: &[Event], spec: &Spec) -> Option<Self> {
        let wanted = || {
            let positions = self.positions();
            positions.filter(|position| spec.selects(&events[*position]))
        };
        match wanted().count() {
            0 => None,
            some if some < self.len() => Some(Self::Positions(wanted().collect())),
            _ => Some(self),
        }
    }

    /// Copies the events in the form that `spec` requires.
    pub(super) fn copy(&self, events: &[Event], spec: &Spec) -> Vec<Event> {
        let copies = self
            .positions()
            .map(|position| spec.copy(&events[position]));
        copies.collect()
    }

    pub(super) fn positions(&self) -> impl Iterator<Item = usize> {
        let (run, positions) = match self {
            Self::Run(run) => (run.clone(), [].as_slice()),
            Self::Positions(positions) => (0..0, &**positions),
        };
        run.chain(positions.iter().copied())
    }
}

/// Past events of one watcher that are sent in one response.
#[derive(Debug, Default)]
pub(super) struct Replay {
    pub(super) events: Vec<Event>,
    pub(super) bytes: usize,
    revisions: usize,
    /// Whether the events of a further revision did not fit.
    pub(super) is_full: bool,
}

impl Replay {
    /// Adds the events of another revision. Returns `false` if the response would become too large.
    /// The first revision always fits, and revisions are never split.
    pub(super) fn add(&mut self, events: Vec<Event>, limits: &WatchLimits) -> bool {
        let bytes = events_bytes(&events);
        if self.revisions > 0
            && (self.revisions >= limits.replay_revisions_max
                || self.bytes + bytes > limits.replay_bytes_max)
        {
            self.is_full = true;
            return false;
        }
        self.events.extend(events);
        self.bytes += bytes;
        self.revisions += 1;
        true
    }
}
