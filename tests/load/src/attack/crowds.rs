//! Very many clients that do the same thing at once.

use futures_util::future::try_join_all;
use prost::Message;
use quorate_proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest, WatchRequest,
};
use tokio::time::sleep;

use super::{BUSY_CLIENTS, Call, Connection, Operation, PAUSE, TXN_OPS, finish, operation};
use crate::{channel::BoxError, data};

const RESUMING_WATCHERS: u64 = 1_000;
const DELETE_WATCHERS: usize = 700;
const DELETED_KEYS: usize = 7_000;
const PAGES: usize = 8_000;
const PAGE_KEYS: i64 = 10;

/// The numbers of puts, and the sizes of their values.
const UNREAD_PUTS: (usize, usize) = (300, 1_000_000);
const LARGE_PUTS: (usize, usize) = (400, 500_000);

/// Begins a call for each message, on a few connections. Dropping the calls cancels them.
async fn begin_all<M: Message>(
    endpoint: &str,
    method: &str,
    messages: impl Iterator<Item = M>,
) -> Result<Vec<Call>, BoxError> {
    let opened = (0..BUSY_CLIENTS).map(|_| Connection::open(endpoint));
    let (mut connections, mut calls) = (try_join_all(opened).await?, Vec::new());
    for (number, message) in messages.enumerate() {
        let mut call = connections[number % BUSY_CLIENTS]
            .begin(method, None)
            .await?;
        let is_unary = method.starts_with("KV/");
        call.requests.send_data(data::frame(&message), is_unary)?;
        calls.push(call);
    }
    Ok(calls)
}

/// Each stream watches one key from the first revision on, and waits until the server has answered.
pub(super) async fn resume_watchers(endpoint: &str) -> Result<(), BoxError> {
    let watch = |number| {
        WatchRequest::from(WatchCreateRequest {
            key: data::key(number, data::KEY_BYTES),
            start_revision: 1,
            ..Default::default()
        })
    };
    let calls = begin_all(endpoint, "Watch/Watch", (0..RESUMING_WATCHERS).map(watch)).await?;
    let open = try_join_all(calls.into_iter().map(|call| call.response)).await?;
    sleep(50 * PAUSE).await;
    drop(open);
    Ok(())
}

/// The watchers do not read. Each of them gets one response with all deleted keys.
pub(super) async fn delete_for_watchers(endpoint: &str) -> Result<(), BoxError> {
    let mut writer = Connection::open(endpoint).await?;
    let put = |number| {
        operation(Operation::RequestPut(PutRequest {
            key: format!("attack/{number:05}").into(),
            ..Default::default()
        }))
    };
    for first in (0..DELETED_KEYS).step_by(TXN_OPS) {
        let txn = TxnRequest {
            success: (first..DELETED_KEYS).take(TXN_OPS).map(put).collect(),
            ..Default::default()
        };
        finish(writer.call("KV/Txn", &txn, None).await?.response).await?;
    }
    let delete = DeleteRangeRequest {
        key: "attack/".into(),
        range_end: "attack0".into(),
        prev_kv: false,
    };
    let watch = WatchRequest::from(WatchCreateRequest {
        key: delete.key.clone(),
        range_end: delete.range_end.clone(),
        ..Default::default()
    });
    let watches = std::iter::repeat_n(watch, DELETE_WATCHERS);
    let mut calls = begin_all(endpoint, "Watch/Watch", watches).await?;
    let _created = try_join_all(calls.iter_mut().map(|call| &mut call.response)).await?;
    finish(writer.call("KV/DeleteRange", &delete, None).await?.response).await?;
    std::future::pending().await
}

pub(super) async fn read_pages(endpoint: &str) -> Result<(), BoxError> {
    let page = RangeRequest {
        limit: PAGE_KEYS,
        ..data::get_all()
    };
    finish_all(begin_all(endpoint, "KV/Range", std::iter::repeat_n(page, PAGES)).await?).await
}

/// The previous values are put beforehand, so the requests themselves are small.
pub(super) async fn leave_puts_unread(endpoint: &str) -> Result<(), BoxError> {
    let (mut writer, (count, bytes)) = (Connection::open(endpoint).await?, UNREAD_PUTS);
    for put in puts(count, bytes) {
        finish(writer.call("KV/Put", &put, None).await?.response).await?;
    }
    let with_prev_kv = |put| PutRequest {
        prev_kv: true,
        ..put
    };
    let _unread = begin_all(endpoint, "KV/Put", puts(count, 0).map(with_prev_kv)).await?;
    std::future::pending().await
}

pub(super) async fn put_large_values(endpoint: &str) -> Result<(), BoxError> {
    finish_all(begin_all(endpoint, "KV/Put", puts(LARGE_PUTS.0, LARGE_PUTS.1)).await?).await
}

fn puts(count: usize, value_bytes: usize) -> impl Iterator<Item = PutRequest> {
    let value = data::value(value_bytes);
    (0..count).map(move |number| PutRequest {
        key: format!("attack/{number}").into(),
        value: value.clone(),
        ..Default::default()
    })
}

async fn finish_all(calls: Vec<Call>) -> Result<(), BoxError> {
    let finished = calls.into_iter().map(|call| finish(call.response));
    try_join_all(finished).await.map(drop)
}
