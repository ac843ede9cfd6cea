//! Queues of keys with a common prefix, which locks and elections are based on (docs/etcd/api.md
//! §9.4, §9.5).
//!
//! A place in the queue is a key with the name `name/lease`, where the lease ID is hexadecimal. It
//! is attached to the lease. The key with the lowest create revision is first, and the others each
//! wait for their predecessor to be deleted. The queue only uses puts, reads and watches in the
//! same way as clients do, so clients with their own implementation of locks and elections can use
//! the same queue.

mod error;
mod events;

use bytes::Bytes;
use quorate_core::{
    Command, Response as Outcome, Valid,
    kv::{KeyRange, LeaseId},
    request::{
        Compare, CompareTarget, DeleteRangeRequest, Op, RangeRequest, Relation, RevisionFilter,
        Sort, SortOrder, SortTarget, TxnRequest,
    },
    response::{RangeResponse, TxnResponse},
    selection::DeferredRange,
};
use quorate_probe::probe;

pub(super) use self::{error::QueueError, events::Events};
use quorate_runtime::task;

use super::{caller::Caller, context::Context, errors::ApiError, lease, reads};

/// Time to live of the lease that is created for a caller without one. Only the caller can renew
/// it.
const OWN_LEASE_TTL_S: i64 = 60;

/// Returns the range of the keys that begin with `name/`.
pub(super) fn below(name: &[u8]) -> KeyRange {
    // "0" is the character after "/".
    KeyRange::Range {
        start: [name, b"/"].concat().into(),
        end: [name, b"0"].concat().into(),
    }
}

/// Returns the key for a lease in the queue with this name.
pub(super) fn key(name: &[u8], lease: LeaseId) -> Bytes {
    let id = lease.get();
    let sign = if id < 0 { "-" } else { "" };
    let place = format!("/{sign}{:x}", id.unsigned_abs());
    [name, place.as_bytes()].concat().into()
}

/// Returns the lease with this id, or creates one if the id is 0.
///
/// # Errors
/// The lease cannot be created. Whether an existing id is valid is checked when a key is put.
pub(super) async fn lease(
    context: &Context,
    caller: &Caller,
    id: i64,
) -> Result<LeaseId, QueueError> {
    if let Some(id) = LeaseId::new(id) {
        return Ok(id);
    }
    let id = lease::random_id().map_err(|_| QueueError::NoLeaseId)?;
    let ttl_s = OWN_LEASE_TTL_S.max(context.node.limits().min_lease_ttl_s);
    let grant = Command::LeaseGrant { id, ttl_s };
    context.propose(caller, grant).await?;
    Ok(id)
}

/// Returns a comparison that is true if `key` exists and has this create revision, or for 0, if it
/// does not exist.
pub(super) fn is_created_at(key: &Bytes, revision: i64) -> Compare {
    Compare {
        range: KeyRange::Key(key.clone()),
        relation: Relation::Equal,
        target: CompareTarget::CreateRevision(revision),
    }
}

/// Returns a request for the key with the lowest create revision.
pub(super) fn first_of(range: KeyRange) -> RangeRequest {
    by_creation(range, SortOrder::Ascend)
}

fn by_creation(range: KeyRange, order: SortOrder) -> RangeRequest {
    let target = SortTarget::Create;
    RangeRequest {
        limit: 1,
        sort: Some(Sort { target, order }),
        ..RangeRequest::new(range)
    }
}

/// Reads linearizably. The request must have a small limit.
pub(super) async fn read(
    context: &Context,
    caller: &Caller,
    request: RangeRequest,
) -> Result<RangeResponse, ApiError> {
    let request = Valid::<RangeRequest>::check(request)?;
    context.node.read_barrier().await?;
    let convert = |selection, _: &Context| RangeResponse::from(selection);
    let (_, mut read) = reads::range(context, caller, request, convert).await?;
    context.node.values().load(&mut read).await?;
    Ok(read)
}

pub(super) async fn transact(
    context: &Context,
    caller: &Caller,
    request: TxnRequest,
) -> Result<TxnResponse, ApiError> {
    let request = Valid::<TxnRequest>::check(request, context.node.limits().max_txn_ops)?;
    let (effort, request) = reads::prepare_txn(context, request).await?;
    let (_, Outcome::Txn(done)) = context.propose(caller, Command::Txn(request)).await? else {
        unreachable!("unexpected response to a transaction");
    };
    let mut done = effort
        .run(|| done.map_ranges(&mut DeferredRange::read))
        .await;
    context.node.values().load(&mut done).await?;
    Ok(done)
}

/// Waits until the range contains no keys that were created before this revision.
///
/// # Errors
/// The caller may not read the range, there is no leader, events were compacted before they were
/// read, or the server stops.
pub(super) async fn wait_for_turn(
    context: &Context,
    caller: &Caller,
    range: &KeyRange,
    create_revision: i64,
) -> Result<(), ApiError> {
    loop {
        let mut before = by_creation(range.clone(), SortOrder::Descend);
        before.filter = RevisionFilter {
            max_create: create_revision - 1,
            ..RevisionFilter::default()
        };
        let read = read(context, caller, before).await?;
        let Some(before) = read.kvs.into_iter().next() else {
            return Ok(());
        };
        probe!(LockWaits);
        // The caller gets no event, and the next read checks its permission again.
        let before = KeyRange::Key(before.key);
        let mut events = Events::of(context, None, before, read.revision + 1);
        events.deleted().await?;
    }
}

/// Deletes the key, unless it was already deleted or replaced.
pub(super) async fn leave(
    context: &Context,
    caller: &Caller,
    key: Bytes,
    create_revision: i64,
) -> Result<TxnResponse, ApiError> {
    let request = TxnRequest {
        compares: vec![is_created_at(&key, create_revision)],
        success: vec![Op::DeleteRange(DeleteRangeRequest {
            range: KeyRange::Key(key),
            prev_kv: false,
        })],
        failure: Vec::new(),
    };
    transact(context, caller, request).await
}

/// A place in the queue. Its key is deleted when this is dropped, which also happens when the
/// client cancels the call.
pub(super) struct Place {
    context: Context,
    caller: Caller,
    /// `None` after [`Self::keep`].
    key: Option<Bytes>,
    create_revision: i64,
}

impl Place {
    pub(super) fn new(
        context: &Context,
        caller: &Caller,
        key: &Bytes,
        create_revision: i64,
    ) -> Self {
        Self {
            context: context.clone(),
            caller: caller.clone(),
            key: Some(key.clone()),
            create_revision,
        }
    }

    /// Keeps the key until its lease ends.
    pub(super) fn keep(mut self) {
        self.key = None;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let Some(key) = self.key.take() else {
            return;
        };
        probe!(LockCallCanceled);
        let (context, caller, revision) = (
            self.context.clone(),
            self.caller.clone(),
            self.create_revision,
        );
        task::spawn(async move {
            // Nobody receives an error. In that case, the key is deleted when its lease ends.
            let _ = leave(&context, &caller, key, revision).await;
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_names_are_those_of_etcd() {
        let key_of = |id| key(b"n", LeaseId::new(id).expect("not 0"));
        assert_eq!(key_of(0x1f), "n/1f");
        assert_eq!(key_of(-7), "n/-7");
        assert_eq!(key_of(i64::MIN), "n/-8000000000000000");
        assert_eq!(key(b"", LeaseId::new(1).expect("not 0")), "/1");
    }

    #[test]
    fn the_range_of_a_name_contains_the_keys_with_its_prefix() {
        let range = below(b"n");
        for (key, is_below) in [
            ("n/", true),
            ("n/a/b", true),
            ("n", false),
            ("n0", false),
            ("n.", false),
            ("na/", false),
        ] {
            assert_eq!(range.contains(key.as_bytes()), is_below, "{key}");
        }
    }
}
