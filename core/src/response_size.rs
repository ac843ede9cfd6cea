//! Estimates the memory for a response before the request is executed.

use crate::{
    kv::{KeyRange, LeaseId},
    request::{Op, PutRequest, RangeRequest, TxnRequest},
    view::View,
};

impl View {
    /// Number of keys that a read holds in memory, in O(log n). A sort or a filter needs all keys of the range, whatever
    /// the limit. For a read at an earlier revision, the result is an upper bound on the number of keys.
    pub fn selected_keys(&self, request: &RangeRequest) -> usize {
        self.store.selected_keys(request)
    }

    /// Number of keys that exist in a range, in O(log n).
    pub fn keys_in(&self, range: &KeyRange) -> usize {
        self.store.count_live(range)
    }

    /// Like [`Self::selected_keys`], for the largest operation in either branch of a transaction.
    pub fn selected_keys_of_txn(&self, request: &TxnRequest) -> usize {
        largest(request, &|op| match op {
            Op::Range(read) => self.selected_keys(read),
            Op::DeleteRange(delete) if delete.prev_kv => self.keys_in(&delete.range),
            _ => 0,
        })
    }

    /// Number of leases.
    pub fn count_leases(&self) -> usize {
        self.leases.len()
    }

    /// Number of keys that are attached to a lease.
    pub fn keys_of_lease(&self, id: LeaseId) -> usize {
        self.leases.get(id).map_or(0, |lease| lease.keys.len())
    }

    /// Size of the largest value in a range. Visits all its keys.
    pub fn largest_value(&self, range: &KeyRange) -> usize {
        let sizes = self.store.live(range).map(|record| record.value_bytes());
        sizes.max().unwrap_or(0)
    }

    /// Size of the value that a put may return. Other puts may come first, and their values are assumed to be as large
    /// as this one.
    pub fn largest_value_of_put(&self, request: &PutRequest) -> usize {
        if !request.prev_kv {
            return 0;
        }
        let current = self.store.get(&request.key);
        (request.value.len()).max(current.map_or(0, |record| record.value_bytes()))
    }

    /// Size of the largest value that either branch of a transaction may return. Visits all keys of its ranges.
    pub fn largest_value_of_txn(&self, request: &TxnRequest) -> usize {
        largest(request, &|op| match op {
            Op::Range(read) if !read.keys_only && !read.count_only => {
                self.largest_value(&read.range)
            }
            Op::Put(put) => self.largest_value_of_put(put),
            Op::DeleteRange(delete) if delete.prev_kv => self.largest_value(&delete.range),
            _ => 0,
        })
    }
}

/// Returns the greatest `size` of an operation, also in nested transactions.
fn largest(request: &TxnRequest, size: &dyn Fn(&Op) -> usize) -> usize {
    let ops = request.success.iter().chain(&request.failure);
    let sizes = ops.map(|op| match op {
        Op::Txn(nested) => largest(nested, size),
        op => size(op),
    });
    sizes.max().unwrap_or(0)
}
