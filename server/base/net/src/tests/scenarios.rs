//! Scenarios that run over loopback and in a simulation.

use std::time::Duration;

use futures_util::stream;
use http_body_util::BodyExt as _;
use quorate_proto::etcdserverpb::{
    kv_client::KvClient, lease_client::LeaseClient, watch_client::WatchClient, *,
};
use quorate_runtime::clock;
use quorate_waiting::Observed as _;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    sync::mpsc,
};
use tonic::{Code, Request, Status, body::Body};
use tower::ServiceExt as _;

use super::{
    Fixture, GRACE, SCENARIO_TIMEOUT, channel, connect, eventually,
    service::{ANSWER, ENDLESS},
    until_live,
};
use crate::frames::{ACK, Frames, GOAWAY, HEADERS, PING, PREFACE, RST_STREAM};

/// More constants of HTTP/2.
const SETTINGS: u8 = 4;
const END_HEADERS: u8 = 4;
const CANCEL: u32 = 8;

/// Timers may fire earlier than the clock says, by up to this time.
const TIMER_SLACK: Duration = Duration::from_millis(10);

fn range(key: &'static str) -> RangeRequest {
    RangeRequest {
        key: key.into(),
        ..Default::default()
    }
}

/// A request stream that stays open until its sender is dropped.
fn requests<T: Send + 'static>() -> (mpsc::Sender<T>, impl stream::Stream<Item = T> + Send) {
    let (sender, mut receiver) = mpsc::channel(8);
    (sender, stream::poll_fn(move |cx| receiver.poll_recv(cx)))
}

pub(super) async fn unary_calls_return_responses_and_errors(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let answer = kv.range(range("a")).await.expect("an answer").into_inner();
    assert_eq!(answer.kvs[0].value, ANSWER);

    let refusal = kv.range(range("")).await.expect_err("an empty key");
    assert_eq!(refusal.code(), Code::InvalidArgument);
    assert_eq!(refusal.message(), "etcdserver: key is not provided");
}

pub(super) async fn accepts_messages_of_several_mebibytes(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let value = vec![1; 3 << 20];
    let put = PutRequest {
        key: "k".into(),
        value: value.into(),
        ..Default::default()
    };
    let answer = kv
        .put(put)
        .await
        .expect("below tonic's own limit")
        .into_inner();
    assert_eq!(answer.header.expect("a header").revision, 3 << 20);
}

pub(super) async fn reads_a_server_stream_to_its_end(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let request = RangeRequest {
        limit: 300,
        ..range("a")
    };
    let mut chunks = kv
        .range_stream(request)
        .await
        .expect("a stream")
        .into_inner();
    let mut count = 0;
    while let Some(chunk) = chunks.message().await.expect("no error") {
        assert_eq!(chunk.range_response.expect("a response").count, count);
        count += 1;
    }
    assert_eq!(count, 300);
}

pub(super) async fn flow_control_limits_the_server_if_the_client_reads_slowly(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let request = RangeRequest {
        limit: ENDLESS,
        ..range("a")
    };
    let mut chunks = kv
        .range_stream(request)
        .await
        .expect("a stream")
        .into_inner();
    chunks
        .message()
        .await
        .expect("no error")
        .expect("a first message");
    // Flow control stops the server: wait until it produces no more messages.
    let mut before = 0;
    while server.probe.produced() > before {
        before = server.probe.produced();
        clock::sleep(Duration::from_millis(100)).await;
    }
    assert!(before < 2_000, "produced {before}");
    drop(chunks);
    until_live(&server.probe, 0).await;
}

pub(super) async fn responses_continue_after_the_request_stream_has_ended(server: Fixture) {
    let (sender, stream) = requests();
    let mut watch = WatchClient::new(server.channel());
    let mut answers = watch.watch(stream).await.expect("a stream").into_inner();
    let mut ids = Vec::new();
    for _ in 0..2 {
        sender
            .send(WatchRequest::default())
            .await
            .expect("the stream is open");
        ids.push(
            answers
                .message()
                .await
                .expect("no error")
                .expect("an answer")
                .watch_id,
        );
    }
    drop(sender);
    for _ in 0..2 {
        ids.push(
            answers
                .message()
                .await
                .expect("no error")
                .expect("an answer")
                .watch_id,
        );
    }
    assert_eq!(ids, [0, 1, -1, -2]);
    assert_eq!(server.probe.live(), 1);
    drop(answers);
    until_live(&server.probe, 0).await;

    let three = [5, 6, 7].map(|id| LeaseKeepAliveRequest { id });
    let mut lease = LeaseClient::new(server.channel());
    let echo = lease
        .lease_keep_alive(stream::iter(three))
        .await
        .expect("a stream");
    let mut echo = echo.into_inner();
    let mut ids = Vec::new();
    while let Some(answer) = echo.message().await.expect("no error") {
        ids.push(answer.id);
    }
    assert_eq!(
        ids,
        [5, 6, 7],
        "answered in order, and ended when the client ends its stream"
    );
}

pub(super) async fn a_deadline_ends_the_call_on_both_ends(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let mut request = Request::new(range("never"));
    request.set_timeout(Duration::from_millis(100));
    let before = clock::now();
    let expired = kv.range(request).await.expect_err("it never answers");
    assert_eq!(expired.code(), Code::DeadlineExceeded);
    assert_eq!(expired.message(), "context deadline exceeded");
    assert!(before.elapsed() >= Duration::from_millis(100));
    until_live(&server.probe, 0).await;
    kv.range(range("a"))
        .await
        .expect("the connection is still open");
}

pub(super) async fn dropping_a_call_cancels_its_handler(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let mut other = kv.clone();
    {
        let call = kv.range(range("never"));
        let entered = until_live(&server.probe, 1);
        tokio::select! {
            biased;
            _ = call => panic!("it never answers"),
            () = entered => {}
        }
    }
    until_live(&server.probe, 0).await;
    other
        .range(range("a"))
        .await
        .expect("the connection is still open");
}

pub(super) async fn serves_http_and_grpc_on_the_same_port(server: Fixture) {
    let get = |path: &str| {
        http::Request::get(path)
            .body(Body::empty())
            .expect("a request")
    };
    let answer = server
        .channel()
        .oneshot(get("/health"))
        .await
        .expect("an answer");
    assert_eq!(answer.status(), http::StatusCode::OK);
    let body = answer
        .into_body()
        .collect()
        .await
        .expect("a body")
        .to_bytes();
    assert_eq!(body, "fine");

    let mut http1 = connect(server.addr).await.expect("connected");
    let request = b"GET /health HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n";
    http1.write_all(request).await.expect("written");
    http1.flush().await.expect("flushed");
    let mut answer = vec![0; 4096];
    let length = http1.read(&mut answer).await.expect("an answer");
    let answer = String::from_utf8_lossy(&answer[..length]).to_lowercase();
    assert!(answer.starts_with("http/1.1 200 ok\r\n"), "{answer}");
}

pub(super) async fn a_refused_dial_returns_unavailable_and_is_delayed(server: Fixture) {
    let mut nobody = server.addr;
    nobody.set_port(9);
    let mut kv = KvClient::new(channel(nobody));
    let refused = kv
        .range(range("a"))
        .await
        .expect_err("there is no listener");
    assert_eq!(refused.code(), Code::Unavailable);
    assert!(
        refused.message().starts_with("cannot connect to "),
        "{}",
        refused.message()
    );
    // During the pause after a failed dial, calls fail at once with the same error.
    for _ in 0..20 {
        let again = kv
            .range(range("a"))
            .await
            .expect_err("there is no listener");
        assert_eq!(again.message(), refused.message());
        clock::sleep(Duration::from_millis(1)).await;
    }
}

pub(super) async fn a_stopped_server_finishes_calls_and_accepts_no_new_ones(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    let mut late = KvClient::new(server.channel());
    let slow = quorate_runtime::task::spawn(async move { kv.range(range("slow")).await });
    let has_begun = async || server.probe.produced().equal_to(1);
    eventually("the call has begun", SCENARIO_TIMEOUT, has_begun).await;
    server.stop.raise();
    let answer = slow
        .await
        .expect("no panic")
        .expect("a call in progress finishes");
    assert_eq!(answer.into_inner().count, 1);
    server
        .served
        .await
        .expect("the server stops within the grace period");
    let refused = late
        .range(range("a"))
        .await
        .expect_err("there is no listener anymore");
    assert_eq!(refused.code(), Code::Unavailable);
}

pub(super) async fn a_stopped_server_closes_streams_after_the_grace_period(server: Fixture) {
    let (_sender, stream) = requests();
    let mut watch = WatchClient::new(server.channel());
    let mut answers = watch.watch(stream).await.expect("a stream").into_inner();
    let before = clock::now();
    server.stop.raise();
    let cut: Status = loop {
        match answers.message().await {
            Ok(Some(_)) => {}
            Ok(None) => panic!("the stream must end with an error"),
            Err(status) => break status,
        }
    };
    assert_eq!(cut.code(), Code::Unavailable);
    assert!(
        before.elapsed() >= GRACE - TIMER_SLACK,
        "the grace period was respected"
    );
    server.served.await.expect("the server stops");
}

pub(super) async fn many_calls_can_be_canceled_at_once(server: Fixture) {
    const CALLS: u32 = 3_000;
    let frame = |kind, flags, stream: u32, payload: &[u8]| {
        let mut frame = vec![0, 0, payload.len() as u8, kind, flags];
        frame.extend(stream.to_be_bytes());
        frame.extend(payload);
        frame
    };
    // POST, http and "/", by their index in HPACK's static table.
    let headers = |stream| frame(HEADERS, END_HEADERS, stream, &[0x83, 0x86, 0x84]);
    let reset = |stream| frame(RST_STREAM, 0, stream, &CANCEL.to_be_bytes());
    let mut sent = [PREFACE, &frame(SETTINGS, 0, 0, &[])].concat();
    for stream in (0..CALLS).map(|call| 2 * call + 1) {
        sent.extend([headers(stream), reset(stream)].concat());
    }
    sent.extend(frame(PING, 0, 0, &[7; 8]));
    let dialed = connect(server.addr).await;
    let mut client = dialed.expect("connected");
    client.write_all(&sent).await.expect("written");
    client.flush().await.expect("flushed");

    let (mut frames, mut is_answered) = (Frames::default(), false);
    while !is_answered {
        let mut bytes = [0; 4096];
        let length = client.read(&mut bytes).await.expect("an answer");
        assert!(length > 0, "the connection is closed");
        frames.advance(&bytes[..length], |head| {
            assert_ne!(head.kind, GOAWAY);
            is_answered |= head.kind == PING && head.has(ACK);
        });
    }
}

pub(super) async fn accepts_calls_with_large_metadata(server: Fixture) {
    let mut request = Request::new(range("a"));
    let value = "m".repeat(100_000).parse().expect("letters");
    request.metadata_mut().insert("much", value);
    let answer = KvClient::new(server.channel()).range(request).await;
    answer.expect("an answer");
}

#[cfg(not(madsim))]
pub(super) async fn a_channel_reconnects_to_a_restarted_server(server: Fixture) {
    let mut kv = KvClient::new(server.channel());
    kv.range(range("a")).await.expect("an answer");
    let addr = server.addr;
    server.stop.raise();
    server.served.await.expect("the server stops");
    kv.range(range("a"))
        .await
        .expect_err("there is no listener");
    let _next = Fixture::start(addr).await;
    eventually("an answer", SCENARIO_TIMEOUT, async || {
        kv.clone().range(range("a")).await
    })
    .await;
}

#[cfg(not(madsim))]
pub(super) async fn a_port_that_stops_before_it_is_ready_says_that_no_call_was_handled(_: Fixture) {
    let server = Fixture::listen(([127, 0, 0, 1], 0).into(), Default::default()).await;
    let mut kv = KvClient::new(server.channel());
    let mut call = std::pin::pin!(kv.range(range("a")));
    let waiting = clock::timeout(Duration::from_millis(100), &mut call).await;
    waiting.expect_err("the port is not ready");
    server.stop.raise();
    let status = call.await.expect_err("the port has stopped");
    assert_eq!(status.code(), Code::Unavailable);
    assert!(crate::NotSent::is_source_of(&status), "{status:?}");
}
