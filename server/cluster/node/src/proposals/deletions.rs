//! Refuses deletes that do not fit into the memory.
//!
//! A delete adds a version for each key, and frees nothing until a compaction. A member cannot skip an entry,
//! so one that exhausts its memory would kill it again at each start.

use quorate_core::{
    Command,
    kv::KeyRange,
    request::{DeleteRangeRequest, Op, TxnRequest},
};
use quorate_replication::replica::Replica;
use quorate_runtime::task;

use crate::NodeError;

/// A delete that needs no more memory than this is never refused, so that a member that is above its limit can
/// still be emptied: about 1,700 short keys.
const SMALL_BYTES_MAX: u64 = 256 << 10;

/// A state and the deletions of all its keys take less than this many times the memory of the state.
const GROWTH_FACTOR_MAX: u64 = 4;

/// The error advises this part of the keys that fit (1/2), so that the advice holds for later parts, too.
const ADVISED_DIVISOR: usize = 2;

/// Whether a command may delete more keys than it names.
pub(crate) fn has_range(command: &Command) -> bool {
    match command {
        Command::DeleteRange(request) => is_range(request),
        Command::Txn(request) | Command::BoundedTxn { request, .. } => txn_has_range(request),
        _ => false,
    }
}

fn txn_has_range(txn: &TxnRequest) -> bool {
    txn.success.iter().chain(&txn.failure).any(|op| match op {
        Op::DeleteRange(request) => is_range(request),
        Op::Txn(nested) => txn_has_range(nested),
        Op::Put(_) | Op::Range(_) => false,
    })
}

fn is_range(request: &DeleteRangeRequest) -> bool {
    !matches!(request.range, KeyRange::Key(_))
}

/// Whether the state is so large that a delete may not fit into `limit_bytes`.
pub(crate) fn may_not_fit(replica: &Replica, limit_bytes: u64) -> bool {
    replica.memory_bytes() > limit_bytes / GROWTH_FACTOR_MAX
}

/// Checks the ranges that a command may delete against this member's state.
///
/// # Errors
/// [`NodeError::TooManyDeletions`].
pub(crate) async fn check(
    replica: &Replica,
    command: &Command,
    limit_bytes: u64,
) -> Result<(), NodeError> {
    let (view, command) = (replica.view().await, command.clone());
    let room_bytes = limit_bytes.saturating_sub(replica.memory_bytes());
    let check = move || view.check_deletions(&command, room_bytes.max(SMALL_BYTES_MAX));
    let checked = task::run_blocking(check).await;
    checked.map_err(|fitting| NodeError::TooManyDeletions {
        keys_max: (fitting / ADVISED_DIVISOR).max(1),
    })
}
