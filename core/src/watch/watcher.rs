//! A watcher: its position in history, and the size of its queue.

use std::sync::Arc;

use super::{StreamId, create::Spec};
use crate::limits::WatchLimits;

/// Identifies a watcher in the hub. Unlike the client's watch id, it is never reused.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct WatcherId(pub(super) u64);

/// The state of a watcher.
#[derive(Debug)]
pub(super) struct Watcher {
    pub(super) stream: StreamId,
    pub(super) watch_id: i64,
    pub(super) spec: Arc<Spec>,
    /// The requested start revision; 0 for the store's next revision.
    start_revision: i64,
    state: State,
    /// Memory kept alive by its queued events, bytes.
    pub(super) queued_bytes: usize,
    /// Number of its queued responses with events.
    pub(super) queued_responses: usize,
    /// Whether events were sent since the last tick of the progress timer.
    pub(super) active: bool,
    /// Whether a progress response for this watcher is queued.
    pub(super) progress_queued: bool,
}

/// ```text
///              fall_behind                start_catch_up
///      Live ----------------> Behind ----------------------> CatchingUp
///       ^                     | ^  |                          |   |
///       |        join         | |  |    finish_catch_up       |   |
///       +---------------------+ +--|--------------------------+   |
///                                  |    cancel_compacted          |
///                                  +---------> Compacted <--------+
/// ```
/// A new watcher is `Behind`, and joins immediately if it needs no past revisions.
#[derive(Debug, PartialEq, Eq)]
enum State {
    /// Receives each revision from `floor` on when it is published. Is in the index.
    Live { floor: i64 },
    /// No events from `next` on are queued. Waits until its queue is empty, then catches up.
    Behind { next: i64 },
    /// A catch-up from `next` on is running outside the hub.
    CatchingUp { next: i64 },
    /// Cancelled by compaction. Keeps its id until the client cancels it (corner case 80).
    Compacted,
}

impl Watcher {
    pub(super) fn new(stream: StreamId, watch_id: i64, spec: Spec, start: Start) -> Self {
        Self {
            stream,
            watch_id,
            spec: Arc::new(spec),
            start_revision: start.requested,
            state: State::Behind { next: start.next },
            queued_bytes: 0,
            queued_responses: 0,
            active: false,
            progress_queued: false,
        }
    }

    /// Returns the data about this watcher that queued items need. `id` is its own id.
    pub(super) fn recipient(&self, id: WatcherId) -> Recipient {
        Recipient {
            id,
            watch_id: self.watch_id,
            spec: Arc::clone(&self.spec),
        }
    }

    pub(super) fn is_live(&self) -> bool {
        matches!(self.state, State::Live { .. })
    }

    /// Whether the watcher is live and receives `revision`.
    pub(super) fn takes(&self, revision: i64) -> bool {
        matches!(self.state, State::Live { floor } if floor <= revision)
    }

    /// Whether all events up to `published` have been sent or queued, and the start revision has
    /// been reached.
    pub(super) fn has_reached(&self, published: i64) -> bool {
        self.reached_at().is_some_and(|at| at <= published)
    }

    /// The first published revision that a live watcher has reached. `None` if it is not live.
    pub(super) fn reached_at(&self) -> Option<i64> {
        match self.state {
            State::Live { floor } => Some(self.start_revision.max(floor - 1)),
            _ => None,
        }
    }

    pub(super) fn is_compacted(&self) -> bool {
        self.state == State::Compacted
    }

    /// The first missing revision, if the watcher is waiting for a catch-up.
    pub(super) fn behind(&self) -> Option<i64> {
        match self.state {
            State::Behind { next } => Some(next),
            _ => None,
        }
    }

    /// The first missing revision, if the watcher waits for a catch-up or is in one.
    pub(super) fn first_missing(&self) -> Option<i64> {
        match self.state {
            State::Behind { next } | State::CatchingUp { next } => Some(next),
            State::Live { .. } | State::Compacted => None,
        }
    }

    /// Whether another `bytes` of events may be queued for this watcher. The first response always
    /// may.
    pub(super) fn has_room(&self, bytes: usize, limits: &WatchLimits) -> bool {
        self.queued_responses == 0
            || (self.queued_responses < limits.buffer_responses_max
                && self.queued_bytes + bytes <= limits.buffer_bytes_max)
    }

    /// Makes the watcher live. It must have received all published revisions.
    pub(super) fn join(&mut self) {
        if let State::Behind { next } = self.state {
            self.state = State::Live { floor: next };
        }
    }

    /// Ends live delivery, because `revision` cannot be queued.
    pub(super) fn fall_behind(&mut self, revision: i64) {
        if let State::Live { floor } = self.state {
            self.state = State::Behind {
                next: revision.max(floor),
            };
        }
    }

    /// Records that all events before `next` have been queued.
    pub(super) fn advance(&mut self, next: i64) {
        if let State::Behind { next: current } = &mut self.state {
            *current = next.max(*current);
        }
    }

    /// Starts a catch-up, and returns its first revision.
    pub(super) fn start_catch_up(&mut self) -> Option<i64> {
        let next = self.behind()?;
        self.state = State::CatchingUp { next };
        Some(next)
    }

    /// Ends a catch-up that has read up to `next`. Returns `false` if none was running.
    pub(super) fn finish_catch_up(&mut self, next: i64) -> bool {
        let State::CatchingUp { next: from } = self.state else {
            return false;
        };
        self.state = State::Behind {
            next: next.max(from),
        };
        true
    }

    /// Cancels the watcher because its next revision has been compacted.
    pub(super) fn cancel_compacted(&mut self) {
        self.state = State::Compacted;
    }
}

/// The watcher that receives a queued item. Outlives the watcher itself: events that are queued
/// when the client cancels it are still sent before the canceled response, because a progress
/// response queued behind them confirms their delivery.
#[derive(Clone, Debug)]
pub(super) struct Recipient {
    pub(super) id: WatcherId,
    pub(super) watch_id: i64,
    pub(super) spec: Arc<Spec>,
}

/// The start of a watcher.
#[derive(Clone, Copy, Debug)]
pub(super) struct Start {
    /// The requested revision; 0 for the store's next revision.
    pub(super) requested: i64,
    /// The first revision to deliver.
    pub(super) next: i64,
}

impl Start {
    pub(super) fn new(requested: i64, current_revision: i64) -> Self {
        let next = if requested == 0 {
            current_revision + 1
        } else {
            requested
        };
        Self { requested, next }
    }
}
