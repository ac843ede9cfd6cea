//! The interest of a client in some keys. It outlasts the watches that serve it.

use quorate_core::{
    kv::KeyRange,
    watch::{CreateRequest, WatchResponse},
};

use crate::{
    history::{WatchEnd, WatchOpen, What},
    plan::Stream,
    recorder::Recorder,
    workload::keys::{KeyChooser, all_keys},
};

/// How often, in percent of the resumed watches, a watch starts at a future revision, and the
/// maximum distance of this revision.
const FUTURE_PERCENT: u64 = 8;
const FUTURE_MAX: u64 = 20;

/// What the current stream knows of a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// It has no watch.
    Idle,
    /// The create request was sent.
    Asked,
    /// The watch exists with this ID.
    Created(i64),
    /// The cancel request was sent.
    Canceling(i64),
}

pub(super) struct Subscription {
    pub(super) state: State,
    recorder: Recorder,
    /// The request. Number, member and start revision are those of the current watch.
    open: WatchOpen,
    fragment: bool,
    progress_notify: bool,
    /// The first revision that was not received yet; 0 before the first watch is created.
    next: i64,
}

impl Subscription {
    pub(super) fn new(
        client: u64,
        chooser: &KeyChooser,
        may_notify: bool,
        stream: &mut Stream,
        recorder: Recorder,
    ) -> Self {
        let keys = match stream.between(0, 3) {
            0 => KeyRange::Key(chooser.one(stream)),
            1 => chooser.neighbours(stream),
            _ => all_keys(),
        };
        let open = WatchOpen {
            watch: 0,
            client,
            member: 0,
            keys,
            start_revision: 0,
            prev_kv: stream.chance(50),
            no_put: stream.chance(10),
            no_delete: stream.chance(10),
        };
        Self {
            state: State::Idle,
            recorder,
            open,
            fragment: stream.chance(50),
            progress_notify: may_notify && stream.chance(50),
            next: 0,
        }
    }

    /// The ID of its watch, if that has been created.
    pub(super) fn watch_id(&self) -> Option<i64> {
        match self.state {
            State::Created(id) | State::Canceling(id) => Some(id),
            State::Idle | State::Asked => None,
        }
    }

    /// Whether its watch waits for a revision that does not exist yet.
    pub(super) fn is_early(&self) -> bool {
        self.open.start_revision > self.recorder.revision()
    }

    /// Records a new watch at `member` that continues without a gap, and returns its request.
    pub(super) fn ask(&mut self, member: u64, stream: &mut Stream) -> CreateRequest {
        (self.open.watch, self.open.member) = (self.recorder.next_watch(), member);
        if self.next > 0 && !self.recorder.is_quiet() && stream.chance(FUTURE_PERCENT) {
            let ahead = stream.between(1, FUTURE_MAX).cast_signed();
            self.next = self.next.max(self.recorder.revision() + ahead);
        }
        (self.open.start_revision, self.state) = (self.next, State::Asked);
        self.recorder.push(What::WatchOpen(self.open.clone()));
        self.note_next();
        CreateRequest {
            range: self.open.keys.clone(),
            start_revision: self.open.start_revision,
            progress_notify: self.progress_notify,
            no_put: self.open.no_put,
            no_delete: self.open.no_delete,
            prev_kv: self.open.prev_kv,
            watch_id: 0,
            fragment: self.fragment,
        }
    }

    /// Records a response that does not end the watch.
    pub(super) fn take(&mut self, response: WatchResponse) {
        let (watch, revision) = (self.open.watch, response.revision);
        if response.created {
            self.recorder.push(What::WatchCreated { watch, revision });
            self.state = State::Created(response.watch_id);
            if self.next == 0 {
                self.next = revision + 1;
            }
        } else if let Some(last) = response.events.last() {
            if !response.fragment {
                self.next = last.mod_revision() + 1;
            }
            self.recorder.push(What::WatchEvents {
                watch,
                revision,
                fragment: response.fragment,
                events: response.events,
            });
        } else {
            self.recorder.push(What::WatchProgress { watch, revision });
            self.next = revision + 1;
        }
        self.note_next();
    }

    /// Records the end of its watch, if it has one.
    pub(super) fn end(&mut self, why: WatchEnd) {
        if std::mem::replace(&mut self.state, State::Idle) == State::Idle {
            return;
        }
        if let WatchEnd::Compacted(revision) = why {
            self.next = revision;
        }
        let watch = self.open.watch;
        self.recorder.push(What::WatchEnd { watch, why });
        self.recorder.watch_over(watch);
    }

    fn note_next(&self) {
        (self.recorder).watch_at(self.open.watch, self.open.member, self.next);
    }
}
