//! Checks the size quota before everything else, so that it also applies to invalid requests
//! (corner case 167).

use quorate_node::{Node, lease_cost, put_cost};
use quorate_proto::etcdserverpb::{PutRequest, RequestOp, TxnRequest, request_op::Request};

use super::errors::ApiError;

/// Rejects a put that exceeds the quota.
pub(super) async fn check_put(node: &Node, put: &PutRequest) -> Result<(), ApiError> {
    check(node, put_cost(&put.key, &put.value)).await
}

/// Rejects a lease grant that exceeds the quota.
pub(super) async fn check_grant(node: &Node) -> Result<(), ApiError> {
    check(node, lease_cost()).await
}

/// Rejects a transaction if either of its branches would exceed the quota.
pub(super) async fn check_txn(node: &Node, txn: &TxnRequest) -> Result<(), ApiError> {
    check(node, txn_cost(txn)).await
}

/// With authentication enabled, permissions must be checked first, because exceeding the quota
/// raises an alarm that stops all writes. [`Node::propose`] checks the quota in any case.
async fn check(node: &Node, cost: u64) -> Result<(), ApiError> {
    if node.is_caught_up() && !node.with_state(|state| state.auth_enabled()) {
        node.check_quota(cost).await?;
    }
    Ok(())
}

/// The decoder of messages limits how deep transactions can be nested.
fn txn_cost(txn: &TxnRequest) -> u64 {
    let branch = |ops: &[RequestOp]| ops.iter().map(op_cost).sum::<u64>();
    branch(&txn.success).max(branch(&txn.failure))
}

fn op_cost(op: &RequestOp) -> u64 {
    match &op.request {
        Some(Request::RequestPut(put)) => put_cost(&put.key, &put.value),
        Some(Request::RequestTxn(nested)) => txn_cost(nested),
        Some(Request::RequestRange(_) | Request::RequestDeleteRange(_)) | None => 0,
    }
}
