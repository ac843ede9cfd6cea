//! The events of a large watch response.

use std::borrow::Cow;

use quorate_core::{kv::Event, watch::PackedEvents};

/// The events that a response has itself, followed by its packed ones. These are unpacked one at a time.
pub(super) struct Events {
    own: Vec<Event>,
    packed: PackedEvents,
}

impl Events {
    pub(super) fn new(own: Vec<Event>, packed: PackedEvents) -> Self {
        Self { own, packed }
    }

    pub(super) fn len(&self) -> usize {
        self.own.len() + self.packed.len()
    }

    pub(super) fn get(&self, position: usize) -> Option<Cow<'_, Event>> {
        match self.own.get(position) {
            Some(event) => Some(Cow::Borrowed(event)),
            None => self.packed.get(position - self.own.len()).map(Cow::Owned),
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = Cow<'_, Event>> {
        (0..).map_while(|position| self.get(position))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.own.len() * size_of::<Event>() + self.packed.memory_bytes()
    }
}
