//! A client that watches keys as Go's client does: all its watches share one stream, and are created one at a
//! time. When the stream ends, they resume at another member without a gap.

mod subscription;

use std::time::Duration;

use madsim::time::sleep;
use quorate_client::BidiStream;
use quorate_core::watch::{self, NO_WATCH_ID};
use quorate_proto::{
    core_requests, core_responses,
    etcdserverpb::{WatchCancelRequest, WatchProgressRequest, WatchRequest, WatchResponse},
};
use quorate_runtime::clock;

use self::subscription::{State, Subscription};
use super::{Session, keys::KeyChooser};
use crate::{
    history::{WatchEnd, reason},
    plan::{Span, Stream, Workload},
    recorder::Recorder,
};

/// Pause before a stream is opened again, in milliseconds.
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

/// Timeout for opening the stream, and for each response until a watch is created.
const CREATE_TIMEOUT: Duration = Duration::from_secs(2);

/// How often, in percent, a watcher closes an idle stream instead of requesting progress.
const LEAVE_PERCENT: u64 = 5;

/// How often, in percent of the responses, a watcher closes its stream although more responses may
/// be on their way.
const DROP_PERCENT: u64 = 1;

/// How often, in percent of the responses, a watcher requests progress immediately.
const ASK_AT_ONCE_PERCENT: u64 = 10;

/// How often, in percent of the responses and of the pauses, a watcher adds a watch, and how often it cancels one.
const CHANGE_PERCENT: u64 = 3;
const CHANGE_IN_PAUSE_PERCENT: u64 = 40;

/// How often, in percent, a cancelled watch is resumed on the same stream.
const RESUME_PERCENT: u64 = 50;

type Calls = BidiStream<WatchRequest, WatchResponse>;

pub(super) struct Watcher {
    session: Session,
    stream: Stream,
    slow_percent: u64,
    recorder: Recorder,
    chooser: KeyChooser,
    /// At least one.
    subscriptions: Vec<Subscription>,
    /// See [`Workload::watches_per_stream`].
    subscriptions_max: Option<u64>,
    /// Whether every further watch would be refused, provided that users and roles do not change any more.
    is_refused_for_good: bool,
}

impl Watcher {
    pub(super) fn new(
        session: Session,
        stream: Stream,
        workload: &Workload,
        recorder: Recorder,
    ) -> Self {
        let mut watcher = Self {
            chooser: KeyChooser::new(session.client(), workload),
            session,
            stream,
            slow_percent: workload.slow_watch_percent,
            recorder,
            subscriptions: Vec::new(),
            subscriptions_max: workload.watches_per_stream,
            is_refused_for_good: false,
        };
        let most = workload.watches_per_stream.filter(|most| *most > 1);
        for _ in 0..most.map_or(1, |most| watcher.stream.between(1, most)) {
            watcher.subscribe();
        }
        watcher
    }

    fn subscribe(&mut self) {
        self.subscriptions.push(Subscription::new(
            self.session.client(),
            &self.chooser,
            self.subscriptions_max.is_some(),
            &mut self.stream,
            self.recorder.clone(),
        ));
    }

    /// Runs until the end of the run, or until every further watch would be refused.
    pub(super) async fn run(mut self) {
        loop {
            self.session.log_in_if_due().await;
            self.is_refused_for_good = false;
            let why = self.watch().await;
            self.session.go_on();
            for subscription in &mut self.subscriptions {
                subscription.end(why.clone());
            }
            if self.recorder.is_closed() || self.recorder.is_quiet() && self.is_refused_for_good {
                return;
            }
            sleep(Duration::from_millis(self.stream.within(REOPEN_MS))).await;
            if self.is_refused_for_good {
                self.session.rest().await;
            }
        }
    }

    /// Opens a stream, and processes its responses. Returns why its watches have ended.
    async fn watch(&mut self) -> WatchEnd {
        let first = self.next_create().expect("no subscription has a watch");
        let connected = clock::timeout(CREATE_TIMEOUT, self.session.library().call(first)).await;
        let Ok(Ok(mut calls)) = connected else {
            return WatchEnd::Broken;
        };
        loop {
            if let Some(create) = self.next_create() {
                calls.send(create);
            }
            let is_creating = self.position(State::Asked).is_some();
            let patience = match is_creating {
                true => CREATE_TIMEOUT,
                false => self.patience(),
            };
            let end = match clock::timeout(patience, calls.message()).await {
                Ok(Ok(response)) => self.after_response(response, &calls).await,
                Err(clock::Elapsed) if !is_creating => self.after_pause(&calls),
                Err(clock::Elapsed) => Some(WatchEnd::Closed),
                Ok(Err(_)) => Some(WatchEnd::Broken),
            };
            if let Some(end) = end {
                return end;
            }
        }
    }

    /// Returns the request for the next subscription without a watch, unless another request is unanswered.
    fn next_create(&mut self) -> Option<WatchRequest> {
        let is_creating = self.position(State::Asked).is_some();
        let idle = self.position(State::Idle).filter(|_| !is_creating)?;
        let create = self.subscriptions[idle].ask(self.session.member(), &mut self.stream);
        Some(core_requests::create(create).into())
    }

    fn position(&self, state: State) -> Option<usize> {
        self.subscriptions.iter().position(|it| it.state == state)
    }

    async fn after_response(&mut self, response: WatchResponse, calls: &Calls) -> Option<WatchEnd> {
        if response.compact_revision > 0 {
            // The member keeps the watcher until the client has cancelled it.
            let watch_id = response.watch_id;
            calls.send(WatchCancelRequest { watch_id });
        }
        if let Some(end) = self.take(core_responses::watch_response(response)) {
            return Some(end);
        }
        if self.stream.chance(ASK_AT_ONCE_PERCENT) {
            calls.send(WatchProgressRequest {});
        }
        if self.recorder.is_quiet() {
            // The cluster must now deliver all events within a time limit, so nothing is delayed.
            return None;
        }
        // More watches get more responses.
        let watches = self.subscriptions.len() as u64;
        if watches > 1 && self.stream.between(1, watches) > 1 {
            return None;
        }
        self.change_watches(CHANGE_PERCENT, calls);
        if self.stream.chance(DROP_PERCENT) {
            return Some(WatchEnd::Closed);
        }
        // A run does not wait for a stream without a watch, so that stream would count as left over at its end.
        let has_watch = self.subscriptions.iter().any(|it| it.state != State::Idle);
        if self.stream.chance(self.slow_percent) && has_watch {
            let napping = self.stream.chance(NAP_PERCENT);
            let time = if napping { NAP_MS } else { SLOW_MS };
            sleep(Duration::from_millis(self.stream.within(time))).await;
        }
        None
    }

    fn after_pause(&mut self, calls: &Calls) -> Option<WatchEnd> {
        if !self.recorder.is_quiet() {
            if self.stream.chance(LEAVE_PERCENT) {
                return Some(WatchEnd::Closed);
            }
            self.change_watches(CHANGE_IN_PAUSE_PERCENT, calls);
        } else if self.subscriptions.len() > 1
            && let Some(early) = self.subscriptions.iter().position(Subscription::is_early)
        {
            // Its start revision may never come, and until then the stream reports no progress.
            self.cancel(early, calls);
        }
        calls.send(WatchProgressRequest {});
        None
    }

    /// May add a subscription, and may cancel a watch.
    fn change_watches(&mut self, percent: u64, calls: &Calls) {
        let Some(most) = self.subscriptions_max else {
            return;
        };
        let count = self.subscriptions.len() as u64;
        if count < most && self.stream.chance(percent) {
            self.subscribe();
        }
        if self.stream.chance(percent) {
            let chosen = self.stream.between(0, count - 1);
            self.cancel(usize::try_from(chosen).expect("a position"), calls);
        }
    }

    fn cancel(&mut self, position: usize, calls: &Calls) {
        let state = &mut self.subscriptions[position].state;
        if let State::Created(watch_id) = *state {
            *state = State::Canceling(watch_id);
            calls.send(WatchCancelRequest { watch_id });
        }
    }

    fn patience(&mut self) -> Duration {
        let patience = Duration::from_millis(self.stream.within(PROGRESS_MS));
        if self.recorder.is_quiet() {
            PROGRESS_IN_QUIET
        } else {
            patience
        }
    }

    /// Passes a response to its subscriptions. If it ends the stream, returns why the other watches end.
    fn take(&mut self, response: watch::WatchResponse) -> Option<WatchEnd> {
        let id = response.watch_id;
        if id == NO_WATCH_ID && !response.created {
            let created = (self.subscriptions.iter_mut()).filter(|it| it.watch_id().is_some());
            created.for_each(|it| it.take(response.clone()));
            return None;
        }
        let position = match response.created {
            true => self.position(State::Asked),
            false => (self.subscriptions.iter()).position(|it| it.watch_id() == Some(id)),
        };
        match position {
            Some(position) if response.canceled => return self.end_watch(position, &response),
            Some(position) => self.subscriptions[position].take(response),
            // A compaction has ended this watch already.
            None if response.canceled => {}
            None => {
                return Some(WatchEnd::Cancelled(format!(
                    "a response for the unknown ID {id}"
                )));
            }
        }
        None
    }

    /// Ends a watch that the member has cancelled or refused. A refusal also ends the stream, because the
    /// next one may have another token.
    fn end_watch(&mut self, position: usize, response: &watch::WatchResponse) -> Option<WatchEnd> {
        let text = &response.cancel_reason;
        let lacks_token = self.session.hear_refusal(text);
        let was_asked = matches!(self.subscriptions[position].state, State::Canceling(_));
        let why = match response.compact_revision {
            0 if text.contains(reason::DENIED) => WatchEnd::Denied,
            0 if lacks_token || text.contains(reason::DAMAGED_VALUE) => WatchEnd::Broken,
            0 if was_asked && text.is_empty() => WatchEnd::Closed,
            0 => WatchEnd::Cancelled(text.clone()),
            revision => WatchEnd::Compacted(revision),
        };
        let goes_on = matches!(why, WatchEnd::Closed | WatchEnd::Compacted(_));
        let is_given_up = match why {
            WatchEnd::Closed => self.recorder.is_quiet() || !self.stream.chance(RESUME_PERCENT),
            _ => why == WatchEnd::Denied,
        };
        let is_last = self.subscriptions.len() == 1;
        self.is_refused_for_good = why == WatchEnd::Denied && is_last
            || text.contains(reason::NO_TOKEN) && self.session.cannot_log_in();
        self.subscriptions[position].end(why);
        if is_given_up && !is_last {
            self.subscriptions.remove(position);
        }
        (!goes_on).then_some(WatchEnd::Closed)
    }
}
