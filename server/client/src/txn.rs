//! Conditions and operations for [`Client::txn`].
//!
//! ```
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let cluster = quorate_server::local::LocalCluster::start(1).await?;
//! # let client = cluster.client();
//! use quorate_client::txn;
//!
//! let revision = client.put("stock", "5").await?;
//! let sell = || client.txn([txn::is_modified_at("stock", revision)], [txn::put("stock", "4")]);
//! assert!(sell().await?.succeeded);
//! assert!(!sell().await?.succeeded);
//! # Ok(())
//! # }
//! ```

use quorate_proto::{
    etcdserverpb::{
        Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest, TxnResponse,
        compare::{CompareTarget, TargetUnion},
        request_op::Request,
        response_op::Response,
    },
    mvccpb::KeyValue,
};
use tonic::Status;

use crate::{Client, kv::copy};

impl Client {
    /// Executes the operations at one revision if all conditions hold, and otherwise none.
    ///
    /// # Errors
    /// See [`Client::call`]. The transaction may still have been executed.
    pub async fn txn(
        &self,
        conditions: impl Into<Vec<Compare>>,
        operations: impl Into<Vec<RequestOp>>,
    ) -> Result<TxnResponse, Status> {
        self.call(TxnRequest {
            compare: conditions.into(),
            success: operations.into(),
            failure: Vec::new(),
        })
        .await
    }
}

/// Holds if the key was last changed at this revision. For 0, it must not exist.
pub fn is_modified_at(key: impl AsRef<[u8]>, revision: i64) -> Compare {
    equals(key, CompareTarget::Mod, TargetUnion::ModRevision(revision))
}

/// Holds if the key was created at this revision. For 0, it must not exist.
pub fn is_created_at(key: impl AsRef<[u8]>, revision: i64) -> Compare {
    equals(
        key,
        CompareTarget::Create,
        TargetUnion::CreateRevision(revision),
    )
}

fn equals(key: impl AsRef<[u8]>, target: CompareTarget, operand: TargetUnion) -> Compare {
    Compare {
        key: copy(key),
        target: target.into(),
        target_union: Some(operand),
        ..Default::default()
    }
}

/// Puts a key.
pub fn put(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>) -> RequestOp {
    put_with_lease(key, value, 0)
}

/// Puts a key that is deleted when the lease ends.
pub fn put_with_lease(key: impl AsRef<[u8]>, value: impl AsRef<[u8]>, lease: i64) -> RequestOp {
    operation(Request::RequestPut(PutRequest {
        key: copy(key),
        value: copy(value),
        lease,
        ..Default::default()
    }))
}

/// Deletes a key.
pub fn delete(key: impl AsRef<[u8]>) -> RequestOp {
    operation(Request::RequestDeleteRange(DeleteRangeRequest {
        key: copy(key),
        ..Default::default()
    }))
}

/// Reads a key; see [`found`].
pub fn get(key: impl AsRef<[u8]>) -> RequestOp {
    range(RangeRequest {
        key: copy(key),
        ..Default::default()
    })
}

pub(crate) fn range(request: RangeRequest) -> RequestOp {
    operation(Request::RequestRange(request))
}

fn operation(request: Request) -> RequestOp {
    RequestOp {
        request: Some(request),
    }
}

/// Returns the key that the operation with this index has read, if any.
pub fn found(response: &TxnResponse, operation: usize) -> Option<&KeyValue> {
    match response.responses.get(operation)?.response.as_ref()? {
        Response::ResponseRange(range) => range.kvs.first(),
        _ => None,
    }
}
