//! Finds the key-value pairs of results and events, so that their values can be loaded.

use crate::{
    kv::{Event, KeyValue},
    response::{DeleteRangeResponse, OpResponse, PutResponse, RangeResponse, TxnResponse},
};

/// Contains key-value pairs.
pub trait Pairs {
    /// Calls `visit` with each pair.
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue));
}

impl Pairs for KeyValue {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        visit(self);
    }
}

impl<T: Pairs> Pairs for Vec<T> {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        for item in self {
            item.for_each_pair(visit);
        }
    }
}

impl Pairs for Event {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        match self {
            Self::Put { kv, prev } => std::iter::once(kv).chain(prev).for_each(visit),
            Self::Delete { prev, .. } => prev.iter_mut().for_each(visit),
        }
    }
}

impl Pairs for RangeResponse {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        self.kvs.for_each_pair(visit);
    }
}

impl Pairs for PutResponse {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        self.prev_kv.iter_mut().for_each(visit);
    }
}

impl Pairs for DeleteRangeResponse {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        self.prev_kvs.for_each_pair(visit);
    }
}

impl Pairs for TxnResponse {
    fn for_each_pair<'a>(&'a mut self, visit: &mut dyn FnMut(&'a mut KeyValue)) {
        for response in &mut self.responses {
            match response {
                OpResponse::Range(range) => range.for_each_pair(visit),
                OpResponse::Put(put) => put.for_each_pair(visit),
                OpResponse::DeleteRange(deleted) => deleted.for_each_pair(visit),
                OpResponse::Txn(nested) => nested.for_each_pair(visit),
            }
        }
    }
}
