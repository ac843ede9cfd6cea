//! Builds responses from queued events.

use std::{collections::VecDeque, sync::Arc};

use super::{
    batch::{Picked, Published},
    create::Spec,
    packed::PackedEvents,
    response::WatchResponse,
};
use crate::{kv::Event, limits::WatchLimits};

/// The fragments of a response, each with the events that it shares with other watchers.
pub(super) type Parts = VecDeque<(WatchResponse, PackedEvents)>;

/// Events for one watcher that become one response, or several if it asked for fragments.
#[derive(Debug)]
pub(super) struct Outgoing {
    pub(super) watch_id: i64,
    pub(super) revision: i64,
    pub(super) events: Events,
    pub(super) spec: Arc<Spec>,
}

#[derive(Debug)]
pub(super) enum Events {
    /// Events that are shared with other watchers.
    Shared(Published, Picked),
    /// Events that have been copied for this watcher.
    Own(Vec<Event>),
}

impl Outgoing {
    /// Whether building the responses takes too long to do it with the hub's lock.
    pub(super) fn is_long(&self, limits: &WatchLimits) -> bool {
        let events = match &self.events {
            Events::Shared(_, picked) => picked.len(),
            Events::Own(events) => events.len(),
        };
        self.spec.fragment && events > limits.inline_events_max
    }

    /// Builds the responses; at least one.
    pub(super) fn responses(
        self,
        limits: &WatchLimits,
        encoded_bytes: fn(&Event) -> usize,
    ) -> Parts {
        let response = |events| WatchResponse::events(self.watch_id, self.revision, events);
        let events = match self.events {
            Events::Shared(published, picked) if picked.len() > limits.copied_events_max() => {
                let (events, spec) = (published.events, self.spec.clone());
                let events = PackedEvents::published(events, spec, picked.positions());
                let parts = events.fragments(&self.spec, limits.fragment_bytes, encoded_bytes);
                let count = parts.len();
                let part = |(number, events)| {
                    let mut part = response(Vec::new());
                    part.fragment = number < count;
                    (part, events)
                };
                return (1..).zip(parts).map(part).collect();
            }
            Events::Shared(published, picked) => picked.copy(&published.events, &self.spec),
            Events::Own(events) => events,
        };
        let unpacked = |part| (part, PackedEvents::default());
        if !self.spec.fragment {
            return Parts::from([unpacked(response(events))]);
        }
        let parts = response(events).split(limits.fragment_bytes, encoded_bytes);
        parts.into_iter().map(unpacked).collect()
    }
}
