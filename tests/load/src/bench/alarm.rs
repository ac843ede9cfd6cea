//! Fills a server with small keys until its memory alarm, and empties it as its errors advise.

use quorate_proto::etcdserverpb::{
    CompactionRequest, DeleteRangeRequest, PutRequest, RequestOp, TxnRequest, kv_client::KvClient,
    request_op::Request,
};
use tonic::{Code, Status};

use crate::{LoadError, call::call, data};

/// The memory of a small container, and the default of `--memory-limit` in it.
pub(super) const CONTAINER_BYTES: u64 = 256 << 20;
pub(super) const MEMORY_LIMIT_BYTES: u64 = CONTAINER_BYTES / 4 * 3;

/// Quorate raises its alarm before it has this many keys. etcd has no limit for memory, and stores all of them.
const KEYS_MAX: u64 = 1_000_000;
const VALUE_BYTES: usize = 16;
const TXN_PUTS: u64 = 125;

/// Puts keys from the number `first` on until the server refuses one.
pub(super) fn fill(endpoint: &str, first: u64) -> Result<(), LoadError> {
    call(endpoint, "fill the memory", async |channel| {
        let mut kv = KvClient::new(channel);
        let put = |number| RequestOp {
            request: Some(Request::RequestPut(PutRequest {
                key: data::key(number, data::KEY_BYTES),
                value: data::value(VALUE_BYTES),
                ..Default::default()
            })),
        };
        for start in (first..KEYS_MAX).step_by(TXN_PUTS as usize) {
            let txn = TxnRequest {
                success: (start..start + TXN_PUTS).map(put).collect(),
                ..Default::default()
            };
            match kv.txn(txn).await {
                Err(full) if full.code() == Code::ResourceExhausted => break,
                written => written?,
            };
        }
        Ok(())
    })
}

/// Deletes these keys at once. If the server refuses that, deletes them in the parts that it advises.
pub(super) fn empty(endpoint: &str, first: u64) -> Result<(), LoadError> {
    call(endpoint, "delete at the alarm", async |channel| {
        let mut kv = KvClient::new(channel);
        let (mut start, mut part) = (first, KEYS_MAX);
        while start < KEYS_MAX {
            let delete = DeleteRangeRequest {
                key: data::key(start, data::KEY_BYTES),
                range_end: data::key(start + part, data::KEY_BYTES),
                prev_kv: false,
            };
            match kv
                .delete_range(delete)
                .await
                .map(tonic::Response::into_inner)
            {
                Ok(done) if done.deleted == 0 => break,
                Ok(done) => {
                    let (revision, physical) = (done.header.map_or(0, |it| it.revision), true);
                    kv.compact(CompactionRequest { revision, physical }).await?;
                    start += part;
                }
                Err(refused) if part == KEYS_MAX => part = advised(&refused).ok_or(refused)?,
                Err(refused) => return Err(refused),
            }
        }
        Ok(())
    })
}

fn advised(refusal: &Status) -> Option<u64> {
    let (_, advice) = refusal.message().split_once("delete at most ")?;
    advice.split(' ').next()?.parse().ok()
}
