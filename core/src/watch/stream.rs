//! A watch stream: the watch ids in use, and the queued responses in order.

use std::collections::{BTreeMap, VecDeque};

use super::{
    batch::{Picked, Published, Replay},
    outgoing::Parts,
    packed::PackedEvents,
    progress::Readiness,
    response::WatchResponse,
    watcher::{Recipient, WatcherId},
};
use crate::{kv::Event, limits::WatchLimits};

/// Maximum capacity, in items, that an empty queue keeps. Limits the memory of streams that were
/// busy once.
const IDLE_QUEUE_MAX: usize = 16;

/// A watch stream. All responses go through one queue, which ensures their order: events follow the
/// created response of their watcher, and progress responses follow the events that they cover.
#[derive(Debug, Default)]
pub(super) struct Stream {
    /// Watchers by the client's watch id, including those cancelled by compaction.
    pub(super) ids: BTreeMap<i64, WatcherId>,
    pub(super) readiness: Readiness,
    /// The next watch id to assign. Never decreases.
    next_id: i64,
    queue: VecDeque<Queued>,
    /// The remaining fragments of the last response.
    pub(super) parts: Parts,
    /// Whether the next response is being built outside the hub.
    pub(super) is_responding: bool,
    /// Watchers that may start to catch up: they are behind and have nothing queued. Those that
    /// were cancelled since are skipped.
    pub(super) waiting: VecDeque<WatcherId>,
    /// Whether the last poll started a catch-up, so that a response is next, if there is one.
    pub(super) responses_first: bool,
    /// Memory kept alive by queued events, bytes. Shared events count once per watcher.
    bytes: usize,
    /// Number of queued answers to requests.
    answers: usize,
    /// What earlier scans have found for watchers that wait for their next one.
    held: BTreeMap<WatcherId, Replay>,
    held_bytes: usize,
}

/// A queued item to send.
#[derive(Debug)]
pub(super) enum Queued {
    /// The answer to a request, or a cancellation.
    Answer(WatchResponse),
    /// A progress response for a single watcher.
    Progress { to: Recipient, revision: i64 },
    /// Events of one published revision.
    Live {
        to: Recipient,
        published: Published,
        picked: Picked,
    },
    /// Past events, which complete all revisions up to `revision`.
    Replay {
        to: Recipient,
        revision: i64,
        events: Vec<Event>,
        bytes: usize,
    },
    /// Many past events of one revision.
    Packed {
        to: Recipient,
        revision: i64,
        events: PackedEvents,
        bytes: usize,
        fragment: bool,
    },
}

impl Queued {
    /// Memory kept alive by the events, bytes. Answers count as 0, because their number is limited
    /// instead.
    pub(super) fn bytes(&self) -> usize {
        match self {
            Self::Answer(_) | Self::Progress { .. } => 0,
            Self::Live { published, .. } => published.bytes,
            Self::Replay { bytes, .. } | Self::Packed { bytes, .. } => *bytes,
        }
    }

    /// The watcher that receives the events; `None` for items without events.
    pub(super) fn events_of(&self) -> Option<WatcherId> {
        match self {
            Self::Answer(_) | Self::Progress { .. } => None,
            Self::Live { to, .. } | Self::Replay { to, .. } | Self::Packed { to, .. } => {
                Some(to.id)
            }
        }
    }
}

impl Stream {
    /// Number of queued responses.
    pub(super) fn load(&self) -> usize {
        self.queue.len() + self.parts.len() + usize::from(self.is_responding)
    }

    /// Memory kept alive by queued events, bytes.
    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Returns the watch id for a new watcher: `requested`, or the next unused id if that is 0.
    /// Returns `None` if `requested` is in use.
    pub(super) fn assign_id(&mut self, requested: i64) -> Option<i64> {
        if requested != 0 {
            return (!self.ids.contains_key(&requested)).then_some(requested);
        }
        while self.ids.contains_key(&self.next_id) {
            self.next_id += 1;
        }
        self.next_id += 1;
        Some(self.next_id - 1)
    }

    pub(super) fn push(&mut self, queued: Queued) {
        self.bytes += queued.bytes();
        self.answers += usize::from(matches!(queued, Queued::Answer(_)));
        self.queue.push_back(queued);
    }

    pub(super) fn pop(&mut self) -> Option<Queued> {
        let queued = self.queue.pop_front()?;
        self.bytes -= queued.bytes();
        self.answers -= usize::from(matches!(queued, Queued::Answer(_)));
        if self.queue.is_empty() {
            self.queue.shrink_to(IDLE_QUEUE_MAX);
        }
        Some(queued)
    }

    /// Keeps the events of a scan that has ended early, so that the next scan can complete their response.
    /// Returns them if the stream holds too many already.
    pub(super) fn hold(
        &mut self,
        id: WatcherId,
        replay: Replay,
        limits: &WatchLimits,
    ) -> Option<Replay> {
        if replay.events.is_empty() || self.held_bytes + replay.bytes > limits.stream_bytes_max {
            return Some(replay);
        }
        self.held_bytes += replay.bytes;
        self.held.insert(id, replay)
    }

    /// Returns the events that are held for a watcher, if any.
    pub(super) fn take_held(&mut self, id: WatcherId) -> Replay {
        let replay = self.held.remove(&id).unwrap_or_default();
        self.held_bytes -= replay.bytes;
        replay
    }

    /// Whether another `bytes` of events may be queued. Always true if no events are queued.
    pub(super) fn has_room(&self, bytes: usize, limits: &WatchLimits) -> bool {
        self.bytes == 0 || self.bytes + bytes <= limits.stream_bytes_max
    }

    /// Whether a catch-up is next. Catch-ups and responses alternate, so that neither busy watchers
    /// nor those that are far behind delay the others.
    pub(super) fn is_catch_up_next(&self, limits: &WatchLimits) -> bool {
        let turn = self.queue.is_empty() || !self.responses_first;
        turn && !self.waiting.is_empty() && self.has_room(0, limits)
    }

    /// Whether the client must read responses before it may send more requests.
    pub(super) fn is_congested(&self, limits: &WatchLimits) -> bool {
        self.answers >= limits.stream_answers_max.max(1)
    }

    /// Number of queued responses with events.
    pub(super) fn event_responses(&self) -> usize {
        let queue = self.queue.iter();
        queue.filter(|queued| queued.events_of().is_some()).count()
    }

    /// Everything queued, oldest first.
    pub(super) fn queued(&self) -> impl Iterator<Item = &Queued> {
        self.queue.iter()
    }

    /// `bytes` and `answers` match the queue, and events are held only for watchers that wait.
    pub(super) fn invariant_totals(&self) -> Result<(), &'static str> {
        if self.bytes != self.queue.iter().map(Queued::bytes).sum::<usize>() {
            return Err("bytes of a stream are wrong");
        }
        let waits = |id: &WatcherId| self.waiting.contains(id);
        let held_bytes = self.held.values().map(|it| it.bytes).sum::<usize>();
        if self.held_bytes != held_bytes || !self.held.keys().all(waits) {
            return Err("held events of a stream are wrong");
        }
        let answers = self
            .queue
            .iter()
            .filter(|queued| matches!(queued, Queued::Answer(_)));
        if self.answers != answers.count() {
            return Err("answers of a stream are wrong");
        }
        Ok(())
    }
}
