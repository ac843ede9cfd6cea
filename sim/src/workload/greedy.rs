//! A client that makes much work for the members with few requests, and does not wait for the responses.

use std::time::Duration;

use quorate_core::{
    kv::KeyRange,
    request::{Compare, CompareTarget, Op, PutRequest, RangeRequest, Relation, TxnRequest},
    watch::CreateRequest,
};
use quorate_proto::{
    core_requests,
    etcdserverpb::{WatchProgressRequest, WatchRequest},
};

use super::{
    Session,
    keys::{all_keys, pause},
};
use crate::{
    history::{Range, Request},
    plan::{Span, Stream},
    recorder::Recorder,
};

/// How long the client waits for a response, in milliseconds.
const PATIENCE_MS: Span = Span(1, 30);

/// How often, in percent, it waits long enough to read the whole response.
const PATIENT_PERCENT: u64 = 30;
const LONG_PATIENCE: Duration = Duration::from_secs(5);

/// Maximum number of times that a transaction reads all keys.
const READS_MAX: u64 = 30;

/// Maximum number of progress requests at once.
const PROGRESS_MAX: u64 = 500;

pub(super) struct Greedy {
    session: Session,
    stream: Stream,
    gap_ms: Span,
    recorder: Recorder,
}

impl Greedy {
    pub(super) fn new(session: Session, stream: Stream, gap_ms: Span, recorder: Recorder) -> Self {
        Self {
            session,
            stream,
            gap_ms,
            recorder,
        }
    }

    /// Runs until the quiet phase begins.
    pub(super) async fn run(mut self) {
        let Span(least_ms, most_ms) = self.gap_ms;
        loop {
            pause(&mut self.stream, Span(least_ms * 1_000, most_ms * 1_000)).await;
            self.session.rest().await;
            if self.recorder.is_quiet() {
                return;
            }
            let patience = Duration::from_millis(self.stream.within(PATIENCE_MS));
            self.session
                .set_timeout(match self.stream.chance(PATIENT_PERCENT) {
                    true => LONG_PATIENCE,
                    false => patience,
                });
            match self.stream.between(0, 2) {
                0 => {
                    let txn = self.wide_txn();
                    self.session.execute(Request::Txn(txn)).await;
                }
                1 => {
                    let list = Range {
                        request: RangeRequest::new(all_keys()),
                        serializable: self.stream.chance(50),
                        streamed: false,
                    };
                    self.session.execute(Request::Range(list)).await;
                }
                _ => self.request_progress(patience).await,
            }
            self.session.go_on();
        }
    }

    /// Returns a transaction that could write, so that all members apply it. It compares all keys, and
    /// reads them many times.
    fn wide_txn(&mut self) -> TxnRequest {
        let compare = |range, relation| Compare {
            range,
            relation,
            target: CompareTarget::Version(0),
        };
        let reads = self.stream.between(1, READS_MAX);
        let reads = (0..reads).map(|_| Op::Range(RangeRequest::new(all_keys())));
        let never = compare(KeyRange::Key("greedy".into()), Relation::Less);
        TxnRequest {
            compares: vec![compare(all_keys(), Relation::Greater), never],
            success: vec![Op::Put(PutRequest::new("greedy", ""))],
            failure: reads.collect(),
        }
    }

    /// Requests progress many times, and leaves without waiting for it.
    async fn request_progress(&mut self, patience: Duration) {
        let create = core_requests::create(CreateRequest {
            range: all_keys(),
            start_revision: 0,
            progress_notify: false,
            no_put: false,
            no_delete: false,
            prev_kv: false,
            watch_id: 0,
            fragment: false,
        });
        let library = self.session.library();
        if let Ok(watch) = library.call(WatchRequest::from(create)).await {
            for _ in 0..self.stream.between(1, PROGRESS_MAX) {
                watch.send(WatchProgressRequest {});
            }
            madsim::time::sleep(patience).await;
        }
    }
}
