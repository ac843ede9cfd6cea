//! A client that sends commands of several megabytes.
//!
//! They test connections, logs and disks. Most of them have no effect, because large values in the
//! state make a run slow: they are read and hashed again and again. Stored values are soon removed.

use std::time::Duration;

use quorate_core::{
    kv::KeyRange,
    request::{DeleteRangeRequest, PutRequest},
};

use super::{
    Session,
    keys::{pause, without_effect},
};
use crate::{
    history::{Outcome, Request},
    plan::{Large, Span, Stream},
    recorder::Recorder,
};

/// Sorts after the keys of clients that read and write, so that their short ranges exclude it.
const KEY: &str = "large";

/// How often, in percent, a value is stored.
const STORED_PERCENT: u64 = 20;

/// Long enough to send several megabytes over a slow link.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Pause after a failed delete, in microseconds.
const RETRY_US: Span = Span(50_000, 200_000);

pub(super) struct LargeWriter {
    session: Session,
    stream: Stream,
    large: Large,
    recorder: Recorder,
    values: u64,
}

impl LargeWriter {
    pub(super) fn new(
        mut session: Session,
        stream: Stream,
        large: Large,
        recorder: Recorder,
    ) -> Self {
        session.set_timeout(TIMEOUT);
        Self {
            session,
            stream,
            large,
            recorder,
            values: 0,
        }
    }

    /// Runs until the quiet phase begins.
    pub(super) async fn run(mut self) {
        let Span(least_ms, most_ms) = self.large.gap_ms;
        loop {
            pause(&mut self.stream, Span(least_ms * 1_000, most_ms * 1_000)).await;
            if self.recorder.is_quiet() {
                return;
            }
            if self.stream.chance(STORED_PERCENT) {
                self.store_for_a_while().await;
            } else {
                let request = Request::Txn(without_effect(self.put()));
                self.execute(request).await;
            }
        }
    }

    /// Returns whether the request succeeded. Otherwise, switches to the next member.
    async fn execute(&mut self, request: Request) -> bool {
        let is_done = matches!(self.session.execute(request).await, Outcome::Ok(_));
        if !is_done {
            self.session.go_on();
        }
        is_done
    }

    fn put(&mut self) -> PutRequest {
        self.values += 1;
        let mut value = format!("c{}-{}", self.session.client(), self.values).into_bytes();
        let bytes = usize::try_from(self.stream.within(self.large.value_bytes));
        value.resize(bytes.unwrap_or(usize::MAX), b'+');
        PutRequest::new(KEY, value)
    }

    /// Puts the key, deletes it, and compacts its history.
    async fn store_for_a_while(&mut self) {
        let put = Request::Put(self.put());
        self.execute(put).await;
        let delete = DeleteRangeRequest {
            range: KeyRange::Key(KEY.into()),
            prev_kv: false,
        };
        while !self.execute(Request::Delete(delete.clone())).await {
            pause(&mut self.stream, RETRY_US).await;
        }
        let newest = self.session.newest();
        self.execute(Request::Compact(newest)).await;
    }
}
