//! Delivers changes to watchers (docs/etcd/api.md §6).
//!
//! A [`Hub`] holds all watchers of a member. It is local to the member and not replicated. Applied
//! revisions are passed to it by [`Hub::publish`]; each kind of client request has its own method.
//! Responses are queued on the watcher's stream until [`Hub::poll`] returns them.
//!
//! **Guarantees.** A watcher receives each event that it asked for exactly once and in order, with
//! all events of a revision in one response. No event precedes the created response or follows the
//! canceled response. No event follows a header of its watcher that covers its revision, except after
//! the created response and between the fragments of a response. So a client may resume from the
//! revision after the last header.
//!
//! **Cost.** Publishing takes one lookup per event and one queue entry per interested watcher,
//! regardless of the size of the revision; the events are shared. The memory queued for a watcher
//! and for a stream is limited. A watcher that exceeds a limit leaves the live set. When its queue
//! is empty, it *catches up*: it reads the missed events from a view, in bounded steps and without
//! the hub's lock. Watchers that start at a past revision begin with this. The hub keeps the last
//! few revisions to close the gap between the view and the current revision.
//!
//! # Usage
//!
//! Protect the hub by a lock next to the state machine. Publish an entry's events right after
//! applying it and before its result is returned to any client, then wake the streams that
//! `publish` returns. The task of a stream polls until there is nothing to do:
//!
//! ```
//! use std::sync::Arc;
//! use quorate_core::{Error, kv::{Event, KeyRange, KeyValue}, limits::WatchLimits};
//! use quorate_core::watch::{CreateRequest, History, Hub, Poll, Revisions, StreamId};
//!
//! # struct View(Vec<(i64, Arc<[Event]>)>);
//! # impl History for View {
//! #     fn history(&self, from: i64) -> Result<Revisions<'_>, Error> {
//! #         Ok(Box::new(self.0.iter().filter(move |(revision, _)| *revision >= from).cloned()))
//! #     }
//! #     fn revision(&self) -> i64 { 2 }
//! #     fn compact_revision(&self) -> i64 { -1 }
//! #     fn events_in_whole_revisions(&self, _from: i64, events: usize) -> usize { events }
//! # }
//! # let key = bytes::Bytes::from("a");
//! # let kv = KeyValue { key: key.clone(), create_revision: 2, mod_revision: 2, version: 1,
//! #     value: bytes::Bytes::new(), lease: None };
//! # let range = KeyRange::Key(key);
//! # let event = Event::Put { kv, prev: None };
//! # let view = View(vec![(2, Arc::from([event]))]);
//! fn send_all(hub: &mut Hub, stream: StreamId, view: &impl History) -> usize {
//!     let mut sent = 0;
//!     loop {
//!         match hub.poll(stream) {                 // with the hub's lock
//!             Poll::Response(_) => sent += 1,      // write it to the client
//!             Poll::CatchUp(catch_up) => {
//!                 let result = catch_up.run(view); // without the lock, on a new view
//!                 hub.caught_up(result);           // with the lock
//!             }
//!             Poll::Empty => return sent,          // sleep until woken
//!         }
//!     }
//! }
//!
//! let mut hub = Hub::new(WatchLimits::default(), |_event| 100, 2);
//! let stream = hub.open();
//! let request = CreateRequest {
//!     range, start_revision: 2, progress_notify: false, no_put: false, no_delete: false,
//!     prev_kv: false, watch_id: 0, fragment: false,
//! };
//! hub.create(stream, request, 2, -1);
//! assert_eq!(send_all(&mut hub, stream, &view), 2); // created, and the event of revision 2
//! ```
//!
//! A revision with very many events is published with a [`Matching`], which finds the watchers
//! without holding the lock. If the events of a revision would not even fit into memory, call
//! [`Hub::publish_range`], and let watchers read them with [`CatchUp::run_packing`].
//!
//! The hub requires no particular lock order: the store's revision for [`Hub::create`] may be read,
//! and a view taken, before or after a revision is published. Only the view for a catch-up must be
//! taken after the poll that returned the catch-up.

mod batch;
mod catch_up;
mod create;
mod delivery;
mod hub;
mod index;
mod intervals;
mod invariants;
mod lag;
mod matching;
mod outgoing;
mod packed;
mod poll;
mod progress;
mod recent;
mod response;
mod scan;
mod stream;
mod watcher;
mod watchers;

#[cfg(test)]
mod tests;

pub use catch_up::{CatchUp, CaughtUp, History, Revisions};
pub use create::CreateRequest;
pub use hub::{Hub, WatchCounts};
pub use lag::Lag;
pub use matching::Matching;
pub use packed::PackedEvents;
pub use poll::Poll;
pub use response::{NO_WATCH_ID, PERMISSION_DENIED, WatchResponse};

/// Identifies a watch stream. Ids are never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct StreamId(u64);
