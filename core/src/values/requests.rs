//! Which requests need the bytes of values. All others only pass references on.

use crate::{
    command::Command,
    request::{Compare, CompareTarget, Op, RangeRequest, SortTarget, TxnRequest},
};

impl RangeRequest {
    /// Whether the order of the result depends on the values.
    pub fn sorts_by_value(&self) -> bool {
        self.sort
            .is_some_and(|sort| sort.target == SortTarget::Value)
    }
}

impl TxnRequest {
    /// Whether the transaction may compare a value, or keep one with `ignore_value`.
    pub fn reads_values(&self) -> bool {
        let is_value = |compare: &Compare| matches!(compare.target, CompareTarget::Value(_));
        let mut ops = self.success.iter().chain(&self.failure);
        self.compares.iter().any(is_value)
            || ops.any(|op| match op {
                Op::Put(put) => put.ignore_value,
                Op::Txn(nested) => nested.reads_values(),
                Op::Range(_) | Op::DeleteRange(_) => false,
            })
    }

    /// Whether the transaction may read a range that is sorted by value.
    pub fn sorts_by_value(&self) -> bool {
        let mut ops = self.success.iter().chain(&self.failure);
        ops.any(|op| match op {
            Op::Range(range) => range.sorts_by_value(),
            Op::Txn(nested) => nested.sorts_by_value(),
            Op::Put(_) | Op::DeleteRange(_) => false,
        })
    }
}

impl Command {
    /// Whether applying the command may need values that are in the state.
    pub fn reads_values(&self) -> bool {
        match self {
            Self::Put(put) => put.ignore_value,
            Self::Txn(request) | Self::BoundedTxn { request, .. } => request.reads_values(),
            _ => false,
        }
    }
}
