//! A client that reads and writes keys, one operation at a time.

use bytes::Bytes;
use quorate_core::{
    kv::{KeyRange, KeyValue},
    request::{
        Compare, CompareTarget, DeleteRangeRequest, Op, PutRequest, RangeRequest, Relation, Sort,
        SortOrder, SortTarget, TxnRequest,
    },
    response::OpResponse,
};

use super::{
    Session,
    keys::{KeyChooser, pause},
};
use crate::{
    history::{Body, Outcome, Range, Request, Response},
    plan::{Span, Stream, Workload},
    recorder::Recorder,
};

/// Maximum number of keys in a branch of a transaction.
const TXN_KEYS_MAX: u64 = 4;

/// How many of the branches have a nested transaction, and how many ranges are sorted, in percent.
const NESTED_PERCENT: u64 = 30;
const SORTED_PERCENT: u64 = 25;

/// Pause after a failed operation, in microseconds. Without it, a client whose requests fail
/// immediately would flood the history with them.
const FAILURE_PAUSE_US: Span = Span(20_000, 200_000);

/// How often, in percent of its operations, a client tries one of its former tokens.
const PAST_TOKEN_PERCENT: u64 = 5;

pub(super) struct KvClient {
    session: Session,
    stream: Stream,
    chooser: KeyChooser,
    workload: Workload,
    recorder: Recorder,
}

impl KvClient {
    pub(super) fn new(
        session: Session,
        stream: Stream,
        workload: &Workload,
        recorder: Recorder,
    ) -> Self {
        let chooser = KeyChooser::new(session.client(), workload);
        Self {
            session,
            stream,
            chooser,
            workload: workload.clone(),
            recorder,
        }
    }

    /// Runs until the quiet phase begins.
    pub(super) async fn run(mut self) {
        while !self.recorder.is_quiet() {
            let answered = self.step().await;
            let think = if answered {
                self.workload.think_us
            } else {
                FAILURE_PAUSE_US
            };
            let leaves = !answered && !self.stream.chance(self.workload.stay_percent);
            if leaves || self.stream.chance(self.workload.switch_percent) {
                self.session.go_on();
            }
            if self.stream.chance(PAST_TOKEN_PERCENT) {
                self.session.try_former_token(&mut self.stream).await;
            }
            pause(&mut self.stream, think).await;
            self.session.rest().await;
        }
        self.session.try_former_tokens().await;
    }

    /// Executes a random operation. Returns whether the member answered.
    async fn step(&mut self) -> bool {
        let request = match self.stream.weighted(&self.workload.weights.as_array()) {
            0 => Request::Put(self.put()),
            1 => Request::Delete(self.delete_one()),
            2 => Request::Delete(DeleteRangeRequest {
                range: self.chooser.neighbours(&mut self.stream),
                prev_kv: self.stream.chance(50),
            }),
            3 => return self.compare_and_swap().await,
            4 => Request::Txn(self.txn()),
            5 => Request::Range(self.get().into()),
            6 => Request::Range(self.range().into()),
            7 => Request::Range(Range {
                serializable: true,
                ..self.range().into()
            }),
            8 => Request::Range(self.historical()),
            _ => Request::Range(self.streamed()),
        };
        self.execute(request).await
    }

    /// Sends a request. If its outcome is unknown, it may be repeated as a new operation, as users
    /// of etcd's client do. Returns whether a member answered.
    async fn execute(&mut self, request: Request) -> bool {
        let outcome = self.session.execute(request.clone()).await;
        let unknown = matches!(outcome, Outcome::Unknown(_));
        if !unknown || !self.stream.chance(self.workload.retry_percent) {
            return is_answer(&outcome);
        }
        if !self.stream.chance(self.workload.stay_percent) {
            self.session.go_on();
        }
        is_answer(&self.session.execute(request).await)
    }

    fn put(&mut self) -> PutRequest {
        let key = self.chooser.one(&mut self.stream);
        let value = self.chooser.value(&mut self.stream);
        PutRequest {
            prev_kv: self.stream.chance(30),
            ..PutRequest::new(key, value)
        }
    }

    fn delete_one(&mut self) -> DeleteRangeRequest {
        DeleteRangeRequest {
            range: KeyRange::Key(self.chooser.one(&mut self.stream)),
            prev_kv: self.stream.chance(50),
        }
    }

    fn get(&mut self) -> RangeRequest {
        RangeRequest::new(KeyRange::Key(self.chooser.one(&mut self.stream)))
    }

    fn range(&mut self) -> RangeRequest {
        let limit = self.stream.pick(&[0, 0, 1, 3]);
        let keys = self.chooser.neighbours(&mut self.stream);
        RangeRequest {
            limit,
            sort: self.stream.chance(SORTED_PERCENT).then(|| self.sort()),
            ..RangeRequest::new(keys)
        }
    }

    fn sort(&mut self) -> Sort {
        Sort {
            target: self.stream.pick(&[
                SortTarget::Key,
                SortTarget::Version,
                SortTarget::Create,
                SortTarget::Mod,
                SortTarget::Value,
            ]),
            order: self.stream.pick(&[
                SortOrder::Unspecified,
                SortOrder::Ascend,
                SortOrder::Descend,
            ]),
        }
    }

    /// A streamed read. Its revision may be compacted before the stream ends. Streams do not support
    /// all sort orders.
    fn streamed(&mut self) -> Range {
        let mut range = match self.stream.between(0, 3) {
            0 => self.historical(),
            _ => self.range().into(),
        };
        range.request.sort = None;
        Range {
            streamed: true,
            serializable: range.serializable || self.stream.chance(20),
            ..range
        }
    }

    /// A read at an earlier revision than the newest one that the client has seen.
    fn historical(&mut self) -> Range {
        let newest = self.session.newest().max(0).unsigned_abs();
        let back = self.stream.magnitude(1, newest.max(1));
        let revision = newest.saturating_sub(back).cast_signed();
        let revision = revision.max(self.recorder.inherited_revision());
        Range {
            serializable: self.stream.chance(30),
            ..RangeRequest {
                revision,
                ..self.range()
            }
            .into()
        }
    }

    /// Reads a key, and replaces it unless it was changed in the meantime.
    async fn compare_and_swap(&mut self) -> bool {
        let key = self.chooser.one(&mut self.stream);
        let get = RangeRequest::new(KeyRange::Key(key.clone()));
        let read = Request::Range(get.clone().into());
        let outcome = self.session.execute(read).await;
        let Outcome::Ok(Response {
            body: Body::Kv(OpResponse::Range(found)),
            ..
        }) = &outcome
        else {
            return is_answer(&outcome);
        };
        pause(&mut self.stream, self.workload.think_us).await;
        let swap = TxnRequest {
            compares: vec![self.unchanged(&key, found.kvs.first())],
            success: vec![Op::Put(PutRequest { key, ..self.put() })],
            failure: vec![Op::Range(get)],
        };
        self.execute(Request::Txn(swap)).await
    }

    /// The condition that a key has not changed since it was read.
    fn unchanged(&mut self, key: &Bytes, found: Option<&KeyValue>) -> Compare {
        let target = match found {
            None => CompareTarget::CreateRevision(0),
            Some(kv) => match self.stream.between(0, 2) {
                0 => CompareTarget::Value(kv.value.clone()),
                _ => CompareTarget::ModRevision(kv.mod_revision),
            },
        };
        Compare {
            range: KeyRange::Key(key.clone()),
            relation: Relation::Equal,
            target,
        }
    }

    /// A transaction with random conditions.
    fn txn(&mut self) -> TxnRequest {
        let success = self.chooser.several(&mut self.stream, TXN_KEYS_MAX);
        let failure = self.chooser.several(&mut self.stream, TXN_KEYS_MAX);
        self.txn_of(&success, &failure)
    }

    /// A transaction that uses each of these keys once.
    fn txn_of(&mut self, success: &[Bytes], failure: &[Bytes]) -> TxnRequest {
        let conditions = self.stream.between(0, 2);
        let compares = (0..conditions).map(|_| self.condition()).collect();
        TxnRequest {
            compares,
            success: self.branch(success),
            failure: self.branch(failure),
        }
    }

    fn condition(&mut self) -> Compare {
        let newest = self.session.newest().max(1).unsigned_abs();
        let revision = self.stream.between(0, newest).cast_signed();
        let target = match self.stream.between(0, 3) {
            0 => CompareTarget::Version(self.stream.between(0, 5).cast_signed()),
            1 => CompareTarget::CreateRevision(revision),
            2 => CompareTarget::ModRevision(revision),
            _ => CompareTarget::Lease(0),
        };
        let relations = [
            Relation::Equal,
            Relation::NotEqual,
            Relation::Less,
            Relation::Greater,
        ];
        Compare {
            range: KeyRange::Key(self.chooser.one(&mut self.stream)),
            relation: self.stream.pick(&relations),
            target,
        }
    }

    /// Operations on different keys, as etcd requires. Some are in a nested transaction.
    fn branch(&mut self, keys: &[Bytes]) -> Vec<Op> {
        let nested = match self.stream.chance(NESTED_PERCENT) {
            true => keys.len() / 2,
            false => 0,
        };
        let (nested, own) = keys.split_at(nested);
        let mut ops: Vec<Op> = own.iter().map(|key| self.op(key.clone())).collect();
        if !nested.is_empty() {
            let (success, failure) = nested.split_at(nested.len().div_ceil(2));
            ops.push(Op::Txn(self.txn_of(success, failure)));
        }
        ops
    }

    fn op(&mut self, key: Bytes) -> Op {
        match self.stream.between(0, 5) {
            0..=2 => Op::Put(PutRequest { key, ..self.put() }),
            3 => Op::DeleteRange(DeleteRangeRequest {
                range: KeyRange::Key(key),
                ..self.delete_one()
            }),
            4 => Op::Range(RangeRequest::new(KeyRange::Key(key))),
            _ => Op::Range(self.range()),
        }
    }
}

/// Whether a member has answered. Refusals count as answers.
fn is_answer(outcome: &Outcome) -> bool {
    match outcome {
        Outcome::Ok(_) => true,
        Outcome::Failed(text) => text.starts_with("etcdserver: "),
        Outcome::Unknown(_) => false,
    }
}
