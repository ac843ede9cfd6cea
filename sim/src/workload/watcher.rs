//! A client that watches keys. When a watch ends, it resumes at another member without a gap.

use std::time::Duration;

use madsim::time::sleep;
use quorate_client::BidiStream;
use quorate_core::{
    kv::KeyRange,
    watch::{self, CreateRequest},
};
use quorate_proto::{
    core_requests, core_responses,
    etcdserverpb::{WatchProgressRequest, WatchRequest, WatchResponse},
};
use quorate_runtime::clock;
use tonic::Status;

use super::{
    Session,
    keys::{KeyChooser, all_keys},
};
use crate::{
    history::{WatchEnd, WatchOpen, What, reason},
    plan::{Span, Stream, Workload},
    recorder::Recorder,
};

/// Pause before a watch is resumed, in milliseconds.
const REOPEN_MS: Span = Span(10, 200);

/// How long a slow watcher takes to process a response, in milliseconds.
const SLOW_MS: Span = Span(5, 400);

/// How often, in percent, this takes the much longer time `NAP_MS`.
const NAP_PERCENT: u64 = 5;
const NAP_MS: Span = Span(1_000, 4_000);

/// How long a watcher waits for a response before it requests progress, in milliseconds. The quiet
/// phase has a shorter interval, because the run ends when all events are reported as delivered.
const PROGRESS_MS: Span = Span(200, 5_000);
const PROGRESS_IN_QUIET: Duration = Duration::from_millis(300);

/// Timeout for opening the stream, and again for creating the watch.
const CREATE_TIMEOUT: Duration = Duration::from_secs(2);

/// How often, in percent, a watcher closes an idle watch instead of requesting progress.
const LEAVE_PERCENT: u64 = 5;

/// How often, in percent of the responses, a watcher closes its stream although more responses may
/// be on their way.
const DROP_PERCENT: u64 = 1;

/// How often, in percent of the responses, a watcher requests progress immediately.
const ASK_AT_ONCE_PERCENT: u64 = 10;

/// How often, in percent of the resumed watches, a watcher starts at a future revision, and the
/// maximum distance of this revision.
const FUTURE_PERCENT: u64 = 8;
const FUTURE_MAX: u64 = 20;

pub(super) struct Watcher {
    session: Session,
    stream: Stream,
    slow_percent: u64,
    recorder: Recorder,
    /// The request. Number, member and start revision are those of the current watch.
    open: WatchOpen,
    fragment: bool,
    /// The first revision that was not received yet; 0 before the first watch is created.
    next: i64,
    /// The last refused watch had no token.
    lacks_token: bool,
}

impl Watcher {
    pub(super) fn new(
        session: Session,
        mut stream: Stream,
        workload: &Workload,
        recorder: Recorder,
    ) -> Self {
        let chooser = KeyChooser::new(session.client(), workload);
        let keys = match stream.between(0, 3) {
            0 => KeyRange::Key(chooser.one(&mut stream)),
            1 => chooser.neighbours(&mut stream),
            _ => all_keys(),
        };
        let open = WatchOpen {
            watch: 0,
            client: session.client(),
            member: 0,
            keys,
            start_revision: 0,
            prev_kv: stream.chance(50),
            no_put: stream.chance(10),
            no_delete: stream.chance(10),
        };
        let fragment = stream.chance(50);
        let slow_percent = workload.slow_watch_percent;
        Self {
            session,
            stream,
            slow_percent,
            recorder,
            open,
            fragment,
            next: 0,
            lacks_token: false,
        }
    }

    /// Runs until the end of the run, or until every further watch would be refused.
    pub(super) async fn run(mut self) {
        loop {
            self.session.log_in_if_due().await;
            self.open.watch = self.recorder.next_watch();
            self.open.member = self.session.member();
            if self.next > 0 && !self.recorder.is_quiet() && self.stream.chance(FUTURE_PERCENT) {
                let ahead = self.stream.between(1, FUTURE_MAX).cast_signed();
                self.next = self.next.max(self.recorder.revision() + ahead);
            }
            self.open.start_revision = self.next;
            self.recorder.push(What::WatchOpen(self.open.clone()));
            self.note_next();
            let why = self.watch().await;
            let refused_for_good = self.is_refused_for_good(&why);
            if let WatchEnd::Compacted(revision) = why {
                self.next = revision;
            } else {
                self.session.go_on();
            }
            self.recorder.push(What::WatchEnd {
                watch: self.open.watch,
                why,
            });
            self.recorder.watch_over(self.open.watch);
            if self.recorder.is_closed() || self.recorder.is_quiet() && refused_for_good {
                return;
            }
            sleep(Duration::from_millis(self.stream.within(REOPEN_MS))).await;
            if refused_for_good {
                self.session.rest().await;
            }
        }
    }

    /// Whether every further watch would be refused, provided that users and roles do not change
    /// any more.
    fn is_refused_for_good(&self, why: &WatchEnd) -> bool {
        *why == WatchEnd::Denied || (self.lacks_token && self.session.cannot_log_in())
    }

    fn note_next(&self) {
        self.recorder
            .watch_at(self.open.watch, self.open.member, self.next);
    }

    /// Creates a watch, and processes its responses. Returns why it ended.
    async fn watch(&mut self) -> WatchEnd {
        let connected = clock::timeout(CREATE_TIMEOUT, self.connect()).await;
        let Ok(Ok(mut watch)) = connected else {
            return WatchEnd::Broken;
        };
        let created = clock::timeout(CREATE_TIMEOUT, watch.message()).await;
        let Ok(Ok(created)) = created else {
            return WatchEnd::Broken;
        };
        if let Some(end) = self.take(created) {
            return end;
        }
        if self.stream.chance(ASK_AT_ONCE_PERCENT) {
            watch.send(WatchProgressRequest {});
        }
        loop {
            let patience = self.patience();
            match clock::timeout(patience, watch.message()).await {
                Ok(Ok(response)) => {
                    if let Some(end) = self.take(response) {
                        return end;
                    }
                    if self.stream.chance(ASK_AT_ONCE_PERCENT) {
                        watch.send(WatchProgressRequest {});
                    }
                    if !self.recorder.is_quiet() && self.stream.chance(DROP_PERCENT) {
                        return WatchEnd::Closed;
                    }
                    if self.is_slow() {
                        let napping = self.stream.chance(NAP_PERCENT);
                        let time = if napping { NAP_MS } else { SLOW_MS };
                        sleep(Duration::from_millis(self.stream.within(time))).await;
                    }
                }
                Ok(_) => return WatchEnd::Broken,
                Err(clock::Elapsed) => {
                    if !self.recorder.is_quiet() && self.stream.chance(LEAVE_PERCENT) {
                        return WatchEnd::Closed;
                    }
                    watch.send(WatchProgressRequest {});
                }
            }
        }
    }

    /// Whether to delay the next read. Not in the quiet phase, because the cluster must then
    /// deliver all events within a time limit.
    fn is_slow(&mut self) -> bool {
        self.stream.chance(self.slow_percent) && !self.recorder.is_quiet()
    }

    fn patience(&mut self) -> Duration {
        let patience = Duration::from_millis(self.stream.within(PROGRESS_MS));
        if self.recorder.is_quiet() {
            PROGRESS_IN_QUIET
        } else {
            patience
        }
    }

    async fn connect(&self) -> Result<BidiStream<WatchRequest, WatchResponse>, Status> {
        let create = core_requests::create(CreateRequest {
            range: self.open.keys.clone(),
            start_revision: self.open.start_revision,
            progress_notify: false,
            no_put: self.open.no_put,
            no_delete: self.open.no_delete,
            prev_kv: self.open.prev_kv,
            watch_id: 0,
            fragment: self.fragment,
        });
        self.session
            .library()
            .call(WatchRequest::from(create))
            .await
    }

    fn cancelled(&mut self, response: watch::WatchResponse) -> WatchEnd {
        let (compacted, why) = (response.compact_revision, response.cancel_reason);
        let lacks_token = self.session.hear_refusal(&why);
        self.lacks_token = why.contains(reason::NO_TOKEN);
        if compacted > 0 {
            WatchEnd::Compacted(compacted)
        } else if why.contains(reason::DENIED) {
            WatchEnd::Denied
        } else if lacks_token || why.contains(reason::DAMAGED_VALUE) {
            WatchEnd::Broken
        } else {
            WatchEnd::Cancelled(why)
        }
    }

    /// Records a response. If it ends the watch, returns the reason.
    fn take(&mut self, response: WatchResponse) -> Option<WatchEnd> {
        let response = core_responses::watch_response(response);
        let (watch, revision) = (self.open.watch, response.revision);
        if response.canceled {
            return Some(self.cancelled(response));
        }
        if response.created {
            self.recorder.push(What::WatchCreated { watch, revision });
            if self.next == 0 {
                self.next = revision + 1;
            }
        } else if response.events.is_empty() {
            self.recorder.push(What::WatchProgress { watch, revision });
            self.next = revision + 1;
        } else {
            let (events, fragment) = (response.events, response.fragment);
            let last = events.last().map_or(0, |event| event.mod_revision());
            self.recorder.push(What::WatchEvents {
                watch,
                revision,
                fragment,
                events,
            });
            if !fragment {
                self.next = last + 1;
            }
        }
        self.note_next();
        None
    }
}
