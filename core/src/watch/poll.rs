//! Determines what a stream must do next: send a response, or catch up.

use std::sync::Arc;

use super::{
    StreamId,
    catch_up::{CatchUp, CaughtUp, Done, Found, Lagging, Work},
    hub::Hub,
    outgoing::{Events, Outgoing},
    packed::PackedEvents,
    response::WatchResponse,
    stream::Queued,
    watcher::WatcherId,
};
use crate::probe;

/// The next action of a stream.
#[derive(Debug)]
pub enum Poll {
    /// Send this response.
    Response(WatchResponse),
    /// Run this on a new view, without the hub's lock, and pass the result to [`Hub::caught_up`].
    CatchUp(CatchUp),
    /// Nothing to do until [`Hub::publish`] or [`Hub::restored`] returns the stream, or another
    /// method is called for it.
    Empty,
}

impl Hub {
    /// Returns the next action of a stream. Call this until it returns [`Poll::Empty`].
    pub fn poll(&mut self, stream: StreamId) -> Poll {
        match self.poll_packed(stream) {
            (Poll::Response(mut response), packed) => {
                response.events.extend(packed.iter());
                Poll::Response(response)
            }
            (poll, _) => poll,
        }
    }

    /// Like [`Self::poll`]. If the watcher gets many events of one revision, they are returned beside the
    /// response instead of in it, so that all watchers share them.
    pub fn poll_packed(&mut self, stream: StreamId) -> (Poll, PackedEvents) {
        let mut packed = PackedEvents::default();
        (self.next_action(stream, &mut packed), packed)
    }

    fn next_action(&mut self, stream: StreamId, packed: &mut PackedEvents) -> Poll {
        let Some(on) = self.streams.get_mut(&stream) else {
            return Poll::Empty;
        };
        if let Some((part, events)) = on.parts.pop_front() {
            *packed = events;
            return Poll::Response(part);
        }
        if on.is_responding {
            return Poll::Empty;
        }
        if on.is_catch_up_next(&self.limits)
            && let Some(catch_up) = self.start_catch_up(stream)
        {
            return Poll::CatchUp(catch_up);
        }
        let Some(queued) = self.pop(stream) else {
            return Poll::Empty;
        };
        let outgoing = match self.hand_over(queued, packed) {
            Ok(response) => return Poll::Response(response),
            Err(outgoing) => outgoing,
        };
        let on = self.streams.get_mut(&stream).expect("found above");
        if outgoing.is_long(&self.limits) {
            on.is_responding = true;
            let outgoing = Box::new(outgoing);
            return Poll::CatchUp(self.catch_up(Work::Respond { stream, outgoing }));
        }
        let mut parts = outgoing.responses(&self.limits, self.encoded_bytes);
        let (first, events) = parts.pop_front().expect("there is at least one response");
        (on.parts, *packed) = (parts, events);
        Poll::Response(first)
    }

    fn catch_up(&self, work: Work) -> CatchUp {
        CatchUp {
            work,
            limits: self.limits,
            encoded_bytes: self.encoded_bytes,
            packer: self.packer.clone(),
        }
    }

    /// Takes the result of a catch-up. The stream must be polled afterwards.
    pub fn caught_up(&mut self, result: CaughtUp) {
        match result.0 {
            Done::Scanned { revision, found } => {
                for (id, found) in found {
                    self.take_found(id, found, revision);
                }
            }
            Done::Responded { stream, responses } => {
                if let Some(on) = self.streams.get_mut(&stream) {
                    on.parts = responses;
                    on.is_responding = false;
                }
            }
        }
    }

    /// Takes what a scan has found for a watcher while the store was at `store_revision`.
    fn take_found(&mut self, id: WatcherId, found: Found, store_revision: i64) {
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return;
        };
        match found {
            Found::Compacted { compact_revision } => self.cancel_compacted(id, compact_revision),
            Found::Events { replay, next } if watcher.finish_catch_up(next) => {
                // If the scan has only run out of time, these may be the last events. Their response waits
                // for the end of the history, so that it has the store's revision, as in etcd.
                let may_grow = next <= store_revision && !replay.is_full;
                let complete = match self.streams.get_mut(&watcher.stream) {
                    Some(stream) if may_grow => stream.hold(id, replay, &self.limits),
                    _ => Some(replay),
                };
                let Some(replay) = complete else {
                    probe!(CatchUpHeld);
                    return self.wait_if_drained(id);
                };
                self.queue_replay(id, next, replay);
                self.rejoin(id);
            }
            Found::Packed { revision, parts } if watcher.finish_catch_up(revision + 1) => {
                let count = parts.len();
                for (number, (events, bytes)) in (1..).zip(parts) {
                    self.queue_past(id, |to| Queued::Packed {
                        to,
                        revision,
                        events,
                        bytes,
                        fragment: number < count,
                    });
                }
                self.rejoin(id);
            }
            Found::Events { .. } | Found::Packed { .. } => {}
        }
    }

    /// Starts a catch-up for the watcher that has waited longest, and for those of the next ones
    /// that are ahead of it by no more than one pass can read.
    fn start_catch_up(&mut self, stream: StreamId) -> Option<CatchUp> {
        let on = self.streams.get_mut(&stream)?;
        let mut reach = None;
        let mut watchers = Vec::new();
        let mut others = Vec::new();
        while watchers.len() + others.len() < self.limits.catch_up_watchers_max.max(1) {
            let Some(id) = on.waiting.pop_front() else {
                break;
            };
            let Some(watcher) = self.watchers.get_mut(&id) else {
                continue;
            };
            let Some(next) = watcher.behind() else {
                continue;
            };
            let events_max = i64::try_from(self.limits.catch_up_events_max).unwrap_or(i64::MAX);
            let reach = reach.get_or_insert(next..=next.saturating_add(events_max));
            if reach.contains(&next) && watcher.start_catch_up().is_some() {
                watchers.push(Lagging {
                    watcher: id,
                    spec: Arc::clone(&watcher.spec),
                    next,
                    held: on.take_held(id),
                });
            } else {
                others.push(id);
            }
        }
        others
            .into_iter()
            .rev()
            .for_each(|id| on.waiting.push_front(id));
        on.responses_first = true;
        (!watchers.is_empty()).then(|| self.catch_up(Work::Scan(watchers)))
    }

    fn pop(&mut self, stream: StreamId) -> Option<Queued> {
        let on = self.streams.get_mut(&stream)?;
        on.responses_first = false;
        let queued = on.pop()?;
        self.pending -= usize::from(queued.events_of().is_some());
        Some(queued)
    }

    /// Returns the response for a queued item, or the events to build it from. Packed events are moved to
    /// `packed`.
    fn hand_over(
        &mut self,
        queued: Queued,
        packed: &mut PackedEvents,
    ) -> Result<WatchResponse, Outgoing> {
        if let Some(id) = queued.events_of()
            && let Some(watcher) = self.watchers.get_mut(&id)
        {
            watcher.queued_bytes -= queued.bytes();
            watcher.queued_responses -= 1;
            watcher.active = true;
            self.wait_if_drained(id);
        }
        let (to, revision, events) = match queued {
            Queued::Answer(response) => return Ok(response),
            Queued::Progress { to, revision } => {
                if let Some(watcher) = self.watchers.get_mut(&to.id) {
                    watcher.progress_queued = false;
                }
                return Ok(WatchResponse::progress(to.watch_id, revision));
            }
            Queued::Packed {
                to,
                revision,
                events,
                fragment,
                ..
            } => {
                *packed = events;
                let response = WatchResponse::events(to.watch_id, revision, Vec::new());
                return Ok(WatchResponse {
                    fragment,
                    ..response
                });
            }
            Queued::Live {
                to,
                published,
                picked,
            } => (to, published.revision, Events::Shared(published, picked)),
            Queued::Replay {
                to,
                revision,
                events,
                ..
            } => (to, revision, Events::Own(events)),
        };
        Err(Outgoing {
            watch_id: to.watch_id,
            revision,
            events,
            spec: to.spec,
        })
    }
}
