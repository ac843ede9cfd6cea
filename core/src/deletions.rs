//! Estimates the memory that the deletions of a command take until they are compacted.

use crate::{
    command::Command,
    kv::KeyValue,
    request::{DeleteRangeRequest, Op, TxnRequest},
    store::size::deletion_bytes,
    view::View,
};

/// Memory for a previous key-value pair in a result: the pair, and the handle that shares its data.
const PREV_KV_BYTES: u64 = size_of::<KeyValue>() as u64 + 64;

/// The deletions that were counted so far.
#[derive(Clone, Copy, Default)]
struct Counted {
    keys: usize,
    bytes: u64,
}

impl View {
    /// Estimates how much further memory the end of all leases needs: that for the deletions of their keys, less
    /// that of the leases themselves. It is 0 if each lease has only a few short keys.
    pub fn expiry_memory_bytes(&self) -> u64 {
        self.leases.expiry_bytes()
    }

    /// Checks whether the ranges that a command may delete need at most `bytes_max` of further memory. For a
    /// transaction, the branch that needs more counts. Visits all keys of these ranges, unless it fails.
    ///
    /// The result of a command does not depend on this.
    ///
    /// # Errors
    ///
    /// The number of keys whose deletions fit.
    pub fn check_deletions(&self, command: &Command, bytes_max: u64) -> Result<(), usize> {
        let nothing = Counted::default();
        match command {
            Command::DeleteRange(request) => self.count_range(request, nothing, bytes_max),
            Command::Txn(request) | Command::BoundedTxn { request, .. } => {
                self.count_txn(request, nothing, bytes_max)
            }
            _ => Ok(nothing),
        }
        .map(drop)
    }

    fn count_txn(&self, txn: &TxnRequest, before: Counted, max: u64) -> Result<Counted, usize> {
        let count_branch = |ops: &[Op]| {
            ops.iter().try_fold(before, |counted, op| match op {
                Op::DeleteRange(request) => self.count_range(request, counted, max),
                Op::Txn(nested) => self.count_txn(nested, counted, max),
                Op::Put(_) | Op::Range(_) => Ok(counted),
            })
        };
        let (success, failure) = (count_branch(&txn.success)?, count_branch(&txn.failure)?);
        Ok(std::cmp::max_by_key(success, failure, |it| it.bytes))
    }

    fn count_range(
        &self,
        request: &DeleteRangeRequest,
        before: Counted,
        max: u64,
    ) -> Result<Counted, usize> {
        let prev_bytes = if request.prev_kv { PREV_KV_BYTES } else { 0 };
        let mut live = self.store.live(&request.range);
        live.try_fold(before, |Counted { keys, bytes }, version| {
            match bytes + deletion_bytes(version.key()) + prev_bytes {
                bytes if bytes > max => Err(keys),
                bytes => Ok(Counted {
                    keys: keys + 1,
                    bytes,
                }),
            }
        })
    }
}
