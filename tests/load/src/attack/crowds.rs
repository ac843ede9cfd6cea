//! Very many clients that do the same thing at once.

use std::time::Duration;

use futures_util::future::{join_all, try_join_all};
use prost::Message;
use quorate_proto::etcdserverpb::{
    DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest, WatchCreateRequest, WatchRequest,
    WatchResponse,
};
use tokio::time::{sleep, timeout};

use super::{
    BUSY_CLIENTS, Failures, Operation, PAUSE, TXN_OPS,
    connection::{Call, Connection, Responses, finish, succeed},
    operation,
};
use crate::{channel::BoxError, data};

const RESUMING_WATCHERS: u64 = 1_000;
const DELETE_WATCHERS: usize = 700;
const DELETED_KEYS: usize = 7_000;
pub(super) const STALLED_WATCHERS: usize = 300;
const PAGES: usize = 8_000;
const PAGE_KEYS: i64 = 10;

/// The size of the values that the stalled watchers and their neighbour get.
const WATCHED_BYTES: usize = 1_000_000;

/// A watcher has failed if its event takes longer. The attack must last longer than that.
const EVENT_PATIENCE: Duration = Duration::from_secs(10);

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

async fn next_events(responses: &mut Responses) -> Result<(), BoxError> {
    while responses.next::<WatchResponse>().await?.events.is_empty() {}
    Ok(())
}

async fn in_time(events: impl Future<Output = Result<(), BoxError>>) -> Result<(), BoxError> {
    timeout(EVENT_PATIENCE, events).await?
}

fn watch_prefix(prefix: &'static str) -> WatchRequest {
    WatchRequest::from(WatchCreateRequest {
        key: format!("{prefix}/").into(),
        range_end: format!("{prefix}0").into(),
        ..Default::default()
    })
}

/// Each stream watches one key from the first revision on, and waits for its first event.
pub(super) async fn resume_watchers(endpoint: &str, failures: &Failures) -> Result<(), BoxError> {
    let watch = |number| {
        WatchRequest::from(WatchCreateRequest {
            key: data::key(number, data::KEY_BYTES),
            start_revision: 1,
            ..Default::default()
        })
    };
    let calls = begin_all(endpoint, "Watch/Watch", (0..RESUMING_WATCHERS).map(watch)).await?;
    let resume = async |call: Call| {
        let events = async { next_events(&mut Responses::of(call.response).await?).await };
        failures.note(in_time(events).await);
    };
    join_all(calls.into_iter().map(resume)).await;
    sleep(50 * PAUSE).await;
    Ok(())
}

/// The watchers do not read. Each of them gets one response with all deleted keys.
pub(super) async fn delete_for_watchers(
    endpoint: &str,
    failures: &Failures,
) -> Result<(), BoxError> {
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
    let watches = std::iter::repeat_n(watch_prefix("attack"), DELETE_WATCHERS);
    let mut calls = begin_all(endpoint, "Watch/Watch", watches).await?;
    let _created = try_join_all(calls.iter_mut().map(|call| &mut call.response)).await?;
    let deleted = writer.call("KV/DeleteRange", &delete, None).await?;
    failures.note(succeed(deleted.response).await);
    std::future::pending().await
}

/// The responses of the stalled watchers use up the memory. Their neighbour watches other keys, and must get its events.
pub(super) async fn stall_watchers(endpoint: &str, failures: &Failures) -> Result<(), BoxError> {
    let watch = async |prefix| {
        let mut connection = Connection::open(endpoint).await?;
        let mut call = connection.begin("Watch/Watch", None).await?;
        (call.requests).send_data(data::frame(&watch_prefix(prefix)), false)?;
        let mut responses = Responses::of(call.response).await?;
        let _created: WatchResponse = responses.next().await?;
        Ok::<_, BoxError>((call.requests, responses))
    };
    let (mut writer, value) = (
        Connection::open(endpoint).await?,
        data::value(WATCHED_BYTES),
    );
    let mut put = async |key: &'static str| {
        let put = PutRequest {
            key: key.into(),
            value: value.clone(),
            ..Default::default()
        };
        succeed(writer.call("KV/Put", &put, None).await?.response).await
    };
    let (mut neighbour, mut stalled) = (watch("other").await?, Vec::new());
    while stalled.len() < STALLED_WATCHERS {
        stalled.push(watch("attack").await?);
    }
    loop {
        failures.note(put("attack/key").await);
        failures.note(put("other/key").await);
        let events = in_time(next_events(&mut neighbour.1)).await;
        if events.is_err() {
            neighbour = watch("other").await?;
        }
        failures.note(events);
        sleep(5 * PAUSE).await;
    }
}

pub(super) async fn read_pages(endpoint: &str, failures: &Failures) -> Result<(), BoxError> {
    let page = RangeRequest {
        limit: PAGE_KEYS,
        ..data::get_all()
    };
    let calls = begin_all(endpoint, "KV/Range", std::iter::repeat_n(page, PAGES)).await?;
    let read = async |call: Call| failures.note(succeed(call.response).await);
    join_all(calls.into_iter().map(read)).await;
    Ok(())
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
    let calls = begin_all(endpoint, "KV/Put", puts(LARGE_PUTS.0, LARGE_PUTS.1)).await?;
    join_all(calls.into_iter().map(|call| finish(call.response))).await;
    Ok(())
}

fn puts(count: usize, value_bytes: usize) -> impl Iterator<Item = PutRequest> {
    let value = data::value(value_bytes);
    (0..count).map(move |number| PutRequest {
        key: format!("attack/{number}").into(),
        value: value.clone(),
        ..Default::default()
    })
}
