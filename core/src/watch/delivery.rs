//! Moves watchers into and out of the live set, and queues events for them.

use super::{
    StreamId,
    batch::{Picked, Published, Replay},
    hub::Hub,
    stream::Queued,
    watcher::{Recipient, Watcher, WatcherId},
};
use crate::{kv::Event, limits::WatchLimits, probe};

impl Hub {
    /// Queues events of `published` for a live watcher. `picked`: the events that match by key.
    /// Returns the watcher's stream if it must be woken.
    pub(super) fn deliver(
        &mut self,
        id: WatcherId,
        published: &Published,
        picked: Picked,
    ) -> Option<StreamId> {
        let watcher = self
            .watchers
            .get_mut(&id)
            .expect("an indexed watcher exists");
        if !watcher.takes(published.revision) {
            return None;
        }
        let picked = picked.wanted(&published.events, &watcher.spec)?;
        Some(self.queue_live(id, published, picked))
    }

    /// Queues events of `published` that a live watcher wants. If the watcher is too slow, it falls
    /// behind instead. Returns its stream.
    pub(super) fn queue_live(
        &mut self,
        id: WatcherId,
        published: &Published,
        picked: Picked,
    ) -> StreamId {
        let watcher = self.watchers.get_mut(&id).expect("a live watcher exists");
        let stream = self
            .streams
            .get_mut(&watcher.stream)
            .expect("a watcher has a stream");
        let bytes = published.bytes;
        if !watcher.has_room(bytes, &self.limits) || !stream.has_room(bytes, &self.limits) {
            probe!(WatcherFallsBehind);
            return self.fall_behind(id, published.revision);
        }
        watcher.queued_bytes += bytes;
        watcher.queued_responses += 1;
        self.pending += 1;
        stream.push(Queued::Live {
            to: watcher.recipient(id),
            published: published.clone(),
            picked,
        });
        watcher.stream
    }

    /// Removes a watcher from the live set because `revision` was not queued for it. Returns its
    /// stream.
    pub(super) fn fall_behind(&mut self, id: WatcherId, revision: i64) -> StreamId {
        let watcher = self.watchers.get_mut(&id).expect("a live watcher exists");
        if let Some(stream) = self.streams.get_mut(&watcher.stream) {
            stream.readiness.left(watcher);
        }
        watcher.fall_behind(revision);
        self.index.remove(&watcher.spec.range, id);
        let stream = watcher.stream;
        self.wait_if_drained(id);
        stream
    }

    /// Moves a watcher that is behind back into the live set, if the recent revisions are
    /// sufficient.
    pub(super) fn rejoin(&mut self, id: WatcherId) {
        let Some(watcher) = self.watchers.get_mut(&id) else {
            return;
        };
        let Some(next) = watcher.behind() else { return };
        let recent = if next <= self.published {
            self.recent.since(next)
        } else {
            None
        };
        let replayed = recent.map(|recent| replay_recent(recent, watcher, &self.limits));
        if let Some((replay, full_at)) = replayed {
            probe!(WatcherRejoins if !replay.events.is_empty());
            probe!(CatchUpInParts if full_at.is_some());
            let next = full_at.unwrap_or(self.published + 1);
            watcher.advance(next);
            self.queue_replay(id, next, replay);
        }
        let watcher = self.watchers.get_mut(&id).expect("found above");
        let last = self.published.max(self.announced);
        if watcher.behind().is_some_and(|next| next > last) {
            watcher.join();
            self.index.insert(&watcher.spec.range, id);
            if let Some(stream) = self.streams.get_mut(&watcher.stream) {
                stream.readiness.joined(watcher, self.published);
            }
        }
        self.wait_if_drained(id);
    }

    /// Queues past events. `next` is the first revision that the watcher still lacks.
    ///
    /// The header covers no later revision, because clients such as etcd's gRPC proxy resume from the
    /// revision after the last header.
    pub(super) fn queue_replay(&mut self, id: WatcherId, next: i64, replay: Replay) {
        let Replay { events, bytes, .. } = replay;
        if !events.is_empty() {
            self.queue_past(id, |to| Queued::Replay {
                to,
                revision: next - 1,
                events,
                bytes,
            });
        }
    }

    /// Queues a response with past events, whether or not there is room for it.
    pub(super) fn queue_past(&mut self, id: WatcherId, item: impl FnOnce(Recipient) -> Queued) {
        let watcher = self
            .watchers
            .get_mut(&id)
            .expect("the caller has checked the watcher");
        let stream = self
            .streams
            .get_mut(&watcher.stream)
            .expect("a watcher has a stream");
        let item = item(watcher.recipient(id));
        watcher.queued_bytes += item.bytes();
        watcher.queued_responses += 1;
        self.pending += 1;
        stream.push(item);
    }

    /// Lets a watcher that is behind catch up when its queue is empty. This bounds its queue.
    pub(super) fn wait_if_drained(&mut self, id: WatcherId) {
        let watcher = &self.watchers[&id];
        if watcher.behind().is_some() && watcher.queued_responses == 0 {
            let stream = self
                .streams
                .get_mut(&watcher.stream)
                .expect("a watcher has a stream");
            stream.waiting.push_back(id);
        }
    }
}

/// Returns the events of the recent revisions for a watcher that is behind, and the first revision
/// that did not fit into the response.
fn replay_recent<'a>(
    recent: impl Iterator<Item = &'a Published>,
    watcher: &Watcher,
    limits: &WatchLimits,
) -> (Replay, Option<i64>) {
    let mut replay = Replay::default();
    let spec = &watcher.spec;
    for published in recent {
        let wanted = published.events.iter().filter(|event| spec.selects(event));
        let wanted: Vec<Event> = wanted.map(|event| spec.copy(event)).collect();
        if !wanted.is_empty() && !replay.add(wanted, limits) {
            return (replay, Some(published.revision));
        }
    }
    (replay, None)
}
