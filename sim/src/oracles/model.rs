//! The key space at a revision, as the reference model computes it.

use bytes::Bytes;
use quorate_core::{
    Error,
    kv::{Event, KeyValue, LeaseId},
    request::Op,
    response::OpResponse,
};
use quorate_model::Model;

use crate::history::{Request, without_prev};

/// The key space at one revision.
#[derive(Clone, Debug)]
pub(super) struct State(Model);

impl State {
    /// Creates the key space that has these keys at `revision`.
    pub(super) fn at(revision: i64, kvs: &[KeyValue]) -> Self {
        Self(Model::with_keys(revision, kvs))
    }

    /// Lets the leases of these requests exist.
    pub(super) fn with_leases_of<'a>(
        self,
        requests: impl IntoIterator<Item = &'a Request>,
    ) -> Self {
        let Self(mut model) = self;
        for op in requests.into_iter().flat_map(Request::ops) {
            if let Op::Put(put) = op {
                put.lease
                    .iter()
                    .for_each(|lease| model.assume_lease(*lease));
            }
        }
        Self(model)
    }

    pub(super) fn get(&self, key: &Bytes) -> Option<&KeyValue> {
        self.0.keys().get(key)
    }

    /// All keys.
    pub(super) fn iter(&self) -> impl Iterator<Item = &KeyValue> {
        self.0.keys().values()
    }

    /// The keys attached to `lease`.
    pub(super) fn attached(&self, lease: i64) -> impl Iterator<Item = &KeyValue> {
        self.iter()
            .filter(move |kv| kv.lease == LeaseId::new(lease))
    }

    /// Applies the events of the next revision, if there are any.
    pub(super) fn apply(&mut self, events: &[Event]) {
        self.0.replay(events);
    }

    /// The response to `op` as the next operation, and the events that it causes, without previous
    /// states.
    pub(super) fn outcome(&self, op: &Op) -> (Result<OpResponse, Error>, Vec<Event>) {
        let (response, events) = self.0.predict(op);
        (response, events.iter().map(without_prev).collect())
    }
}
