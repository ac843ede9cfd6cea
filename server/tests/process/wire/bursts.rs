//! More messages than the other side reads at once.

use std::future::poll_fn;

use futures_util::future::try_join_all;
use http::Request;
use quorate_client::txn;
use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, WatchCreateRequest, WatchRequest};
use tokio::time::timeout;

use super::{
    SILENCE,
    frames::{begin, connect, prefixed},
    http::Response,
};
use crate::harness::{Cluster, FAST_ALONE, Observed as _, eventually, put, run};

#[test]
fn a_client_that_does_not_read_is_stopped_and_later_gets_all_answers() {
    // Of five bytes, and more than the windows of both directions hold.
    const REQUESTS_MAX: usize = 450_000;
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let connection = connect(cluster.members[0].client_port(), 64 << 10).await;
        let (response, mut requests) =
            begin(&connection, "Lease/LeaseKeepAlive", Request::builder()).await;
        let request = prefixed(&LeaseKeepAliveRequest { id: 0 });
        let mut sent = 0;
        loop {
            requests.reserve_capacity(request.len());
            if requests.capacity() >= request.len() {
                requests
                    .send_data(request.clone(), false)
                    .expect("still open");
                sent += 1;
                assert!(sent < REQUESTS_MAX, "the server reads without a limit");
            } else if let Ok(more) =
                timeout(SILENCE, poll_fn(|cx| requests.poll_capacity(cx))).await
            {
                more.expect("still open").expect("still connected");
            } else if sent > 400_000 {
                break;
            }
        }
        let (answer, mut unrelated) = begin(&connection, "KV/Put", Request::builder()).await;
        unrelated
            .send_data(prefixed(&put("a", "b")), true)
            .expect("sent");
        assert!(
            answer
                .await
                .expect("an answer")
                .body_mut()
                .data()
                .await
                .is_some()
        );

        requests
            .send_data(Default::default(), true)
            .expect("still open");
        let (mut body, mut answers) = (response.await.expect("headers").into_body(), Vec::new());
        while let Some(frame) = body.data().await.transpose().expect("no error") {
            body.flow_control()
                .release_capacity(frame.len())
                .expect("received");
            answers.extend(frame);
        }
        assert_eq!(answers.len(), sent * (5 + usize::from(answers[4])));
    });
}

#[test]
fn a_paused_watch_keeps_its_connection_and_its_events() {
    const WATCHERS: usize = 1_000;
    const PUTS: usize = 50;
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let client = cluster.members[0].client();
        let create = WatchRequest::from(WatchCreateRequest {
            key: "k".into(),
            ..Default::default()
        });
        let mut watch = client.call(create.clone()).await.expect("a stream");
        (1..WATCHERS).for_each(|_| watch.send(create.clone()));
        for _ in 0..WATCHERS {
            assert!(watch.message().await.expect("an answer").created);
        }
        for count in 1..=PUTS {
            client.put("k", "v").await.expect("the same connection");
            // Events that wait would be joined. The window holds about 35,000 responses.
            let sent = (WATCHERS * count).min(30_000) as f64;
            eventually("responses", super::RESPONSE_TIME, async || {
                client
                    .metric("grpc_server_msg_sent_total")
                    .await
                    .such_that(|it| *it > sent)
            })
            .await;
        }
        let mut events = 0;
        while events < WATCHERS * PUTS {
            events += watch.message().await.expect("no error").events.len();
        }
    });
}

#[test]
fn a_client_that_does_not_read_its_chunk_makes_room_for_others() {
    const WATCH: &str = r#"{"create_request":{"key":"AA==","range_end":"AA==","start_revision":12,"prev_kv":true}}"#;
    run(async |directory| {
        // Enough for one line of 13 MB, which is more than the buffers of TCP take.
        let flags = [FAST_ALONE, &["--memory-limit=320000000"]].concat();
        let mut cluster = Cluster::start(&directory, 1, &flags).await;
        let (member, value) = (&mut cluster.members[0], "v".repeat(1_000_000));
        let client = member.client().with_timeout(super::RESPONSE_TIME);
        let keys = || (0..10).map(|it| format!("{it}"));
        try_join_all(keys().map(|key| client.put(key, value.clone())))
            .await
            .expect("written");
        client
            .txn([], Vec::from_iter(keys().map(|key| txn::put(key, ""))))
            .await
            .expect("written");
        let watch = async || {
            let mut response = Response::of(client.port(), "POST /v3/watch", "", WATCH).await;
            response.chunk().await;
            response.next_begins().await;
            response
        };
        let _silent = watch().await;
        assert!(!member.log().contains("json-stream-not-read"));
        let line = watch().await.chunk().await;
        assert!(line.len() > 13_000_000 && line.ends_with(b"\n"));
        member.wait_for_log("json-stream-not-read").await;

        // A line that exceeds the memory arrives in parts.
        member.kill();
        member.add_flags(&["--memory-limit=180000000"]);
        member.start();
        member.serves().await;
        let (mut response, mut parts) = (watch().await, Vec::new());
        while !parts.ends_with(b"\n") {
            parts.extend(response.chunk().await);
        }
        assert_eq!(parts.len(), line.len());
        member.wait_for_log("message-in-several-chunks").await;
    });
}
