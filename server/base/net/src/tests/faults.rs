//! Tests that need the simulated network: partitions, crashes, and the number of packets per call.

use std::{
    future::Future,
    net::SocketAddr,
    sync::{Arc, Mutex},
    time::Duration,
};

use madsim::{
    net::NetSim,
    runtime::{Handle, NodeHandle, Runtime},
    task::NodeId,
};
use quorate_proto::etcdserverpb::{kv_client::KvClient, *};
use quorate_runtime::{Signal, clock};
use quorate_waiting::Observed as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tonic::{Code, Request, Status};

use super::{Fixture, SCENARIO_TIMEOUT, channel, connect, eventually, service::Probe, until_live};
use crate::{Channel, Listener, reset_connections, set_link_held, set_send_buffers};

const SERVER: ([u8; 4], u16) = ([10, 0, 0, 1], 2379);

struct Nodes {
    server: NodeHandle,
    client: NodeHandle,
    probe: Arc<Mutex<Option<Probe>>>,
}

impl Nodes {
    fn start() -> Self {
        let handle = Handle::current();
        let probe = Arc::new(Mutex::new(None));
        let shown = probe.clone();
        let server = handle.create_node().name("server").ip(SERVER.0.into());
        let server = server.init(move || {
            let shown = shown.clone();
            async move {
                let fixture = Fixture::start(SocketAddr::from(SERVER)).await;
                *shown.lock().unwrap() = Some(fixture.probe.clone());
                fixture.served.await.expect("no panic");
            }
        });
        let client = handle
            .create_node()
            .name("client")
            .ip([10, 0, 0, 2].into())
            .build();
        Self {
            server: server.build(),
            client,
            probe,
        }
    }

    fn channel(&self) -> Channel {
        channel(SocketAddr::from(SERVER))
    }

    /// Makes a call from the client's node. Returns the outcome and the duration.
    async fn call(&self, channel: &Channel, key: &'static str) -> (Result<(), Status>, Duration) {
        self.call_within(channel, key, Duration::from_secs(100))
            .await
    }

    async fn call_within(
        &self,
        channel: &Channel,
        key: &'static str,
        timeout: Duration,
    ) -> (Result<(), Status>, Duration) {
        let mut kv = KvClient::new(channel.clone());
        let call = self.client.spawn(async move {
            let before = clock::now();
            let mut request = Request::new(RangeRequest {
                key: key.into(),
                ..Default::default()
            });
            request.set_timeout(timeout);
            (kv.range(request).await.map(drop), before.elapsed())
        });
        call.await.expect("no panic")
    }
}

fn simulate<F: Future<Output = ()>>(scenario: impl FnOnce(Nodes) -> F) {
    clock::reset_clocks();
    Runtime::with_seed_and_config(1, Default::default()).block_on(async move {
        let nodes = Nodes::start();
        let has_started = async || nodes.probe.lock().unwrap().is_some().equal_to(true);
        eventually("the server starts", SCENARIO_TIMEOUT, has_started).await;
        scenario(nodes).await;
    });
}

fn cut(a: NodeId, b: NodeId) {
    NetSim::current().clog_link(a, b);
    NetSim::current().clog_link(b, a);
}

fn heal(a: NodeId, b: NodeId) {
    NetSim::current().unclog_link(a, b);
    NetSim::current().unclog_link(b, a);
}

#[test]
fn a_call_needs_few_packets() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        nodes
            .call(&channel, "a")
            .await
            .0
            .expect("the first call dials");
        let before = NetSim::current().stat().msg_count;
        for _ in 0..100 {
            nodes.call(&channel, "a").await.0.expect("an answer");
        }
        let packets = NetSim::current().stat().msg_count - before;
        assert!(packets <= 600, "100 calls cost {packets} packets");
    });
}

#[test]
fn a_dial_over_a_cut_link_times_out_and_is_repeated() {
    simulate(|nodes| async move {
        cut(nodes.client.id(), nodes.server.id());
        let channel = nodes.channel();
        let (outcome, took) = nodes.call(&channel, "a").await;
        let status = outcome.expect_err("nothing passes");
        assert_eq!(status.code(), Code::Unavailable);
        assert!(
            status.message().ends_with("no answer in time"),
            "{}",
            status.message()
        );
        assert!(took >= Duration::from_secs(5) && took < Duration::from_millis(5_100));

        heal(nodes.client.id(), nodes.server.id());
        clock::sleep(Duration::from_millis(20)).await;
        nodes.call(&channel, "a").await.0.expect("dialed again");
    });
}

#[test]
fn a_short_deadline_does_not_cancel_the_dial_for_others() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        let (outcome, _) = nodes
            .call_within(&channel, "a", Duration::from_millis(1))
            .await;
        assert_eq!(
            outcome.expect_err("too short").code(),
            Code::DeadlineExceeded
        );
        let (outcome, took) = nodes.call(&channel, "a").await;
        outcome.expect("the dial continued");
        assert!(took < Duration::from_millis(100));
    });
}

#[test]
fn keep_alive_detects_an_unreachable_peer() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        nodes.call(&channel, "a").await.0.expect("connected");
        cut(nodes.client.id(), nodes.server.id());
        let (outcome, took) = nodes
            .call_within(&channel, "a", Duration::from_secs(1))
            .await;
        assert_eq!(
            outcome.expect_err("nothing passes").code(),
            Code::DeadlineExceeded
        );
        assert!(took >= Duration::from_secs(1));
        let (outcome, took) = nodes.call(&channel, "a").await;
        assert_eq!(
            outcome.expect_err("nothing passes").code(),
            Code::Unavailable
        );
        assert!(took <= Duration::from_secs(7), "keep-alive took {took:?}");
        heal(nodes.client.id(), nodes.server.id());
        clock::sleep(Duration::from_secs(2)).await;
        nodes.call(&channel, "a").await.0.expect("healed");
    });
}

#[test]
fn a_crash_is_not_noticed_during_a_partition() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        nodes.call(&channel, "a").await.0.expect("connected");
        let pending = nodes.call(&channel, "never");
        let mut pending = std::pin::pin!(pending);
        let second = Duration::from_secs(1);
        clock::timeout(second, &mut pending)
            .await
            .expect_err("it never answers");
        cut(nodes.client.id(), nodes.server.id());
        Handle::current().kill(nodes.server.id());
        clock::timeout(second, &mut pending)
            .await
            .expect_err("the crash is not visible yet");
        heal(nodes.client.id(), nodes.server.id());
        let (outcome, _) = clock::timeout(2 * second, pending)
            .await
            .expect("the crash is visible");
        assert_eq!(
            outcome.expect_err("the server is dead").code(),
            Code::Unavailable
        );
    });
}

#[test]
fn a_channel_reconnects_after_a_crash() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        nodes.call(&channel, "a").await.0.expect("connected");
        Handle::current().kill(nodes.server.id());
        for _ in 0..3 {
            let (outcome, _) = nodes.call(&channel, "a").await;
            assert_eq!(outcome.expect_err("it is dead").code(), Code::Unavailable);
        }
        Handle::current().restart(nodes.server.id());
        let call = async || nodes.call(&channel, "a").await.0;
        eventually("an answer", SCENARIO_TIMEOUT, call).await;
    });
}

#[test]
fn a_crash_of_the_client_cancels_its_handlers() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        let probe = nodes.probe.lock().unwrap().clone().expect("it runs");
        let mut kv = KvClient::new(channel);
        nodes.client.spawn(async move {
            let never = RangeRequest {
                key: "never".into(),
                ..Default::default()
            };
            drop(kv.range(never).await);
        });
        until_live(&probe, 1).await;
        Handle::current().kill(nodes.client.id());
        until_live(&probe, 0).await;
    });
}

#[test]
fn held_data_arrives_when_the_link_is_released() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        let (client, server) = ([10, 0, 0, 2].into(), SERVER.0.into());
        nodes.call(&channel, "a").await.0.expect("connected");
        for (from, to) in [(client, server), (server, client)] {
            set_link_held(from, to, true);
            let mut held = std::pin::pin!(nodes.call(&channel, "a"));
            clock::timeout(Duration::from_secs(1), &mut held)
                .await
                .expect_err("it hangs");
            set_link_held(from, to, false);
            let before = clock::now();
            held.await.0.expect("the connection is still open");
            assert!(before.elapsed() < Duration::from_millis(50));
        }
    });
}

#[test]
fn a_reset_breaks_only_the_calls_in_progress() {
    simulate(|nodes| async move {
        let channel = nodes.channel();
        nodes.call(&channel, "a").await.0.expect("connected");
        let mut pending = std::pin::pin!(nodes.call(&channel, "never"));
        clock::timeout(Duration::from_secs(1), &mut pending)
            .await
            .expect_err("it never answers");
        reset_connections(SERVER.0.into(), [10, 0, 0, 2].into());
        let broken = clock::timeout(Duration::from_millis(50), pending).await;
        let (outcome, _) = broken.expect("it breaks at once");
        assert_eq!(outcome.expect_err("it is broken").code(), Code::Unavailable);
        let probe = nodes.probe.lock().unwrap().clone().expect("it runs");
        until_live(&probe, 0).await;
        nodes.call(&channel, "a").await.0.expect("dialed again");
    });
}

#[test]
fn data_can_be_read_after_a_write_to_a_closed_connection() {
    simulate(|nodes| async move {
        const ANSWER: &[u8] = b"an answer";
        let addr = SocketAddr::from((SERVER.0, 1));
        let served = nodes.server.spawn(async move {
            let listener = Listener::bind(addr).await.expect("a free port");
            let accepted = listener.accept().await.expect("a connection");
            let mut stream = accepted.into_stream().expect("a stream");
            stream.write_all(ANSWER).await.expect("sent");
            stream.flush().await.expect("sent");
        });
        let read = nodes.client.spawn(async move {
            let dialed = connect(addr).await;
            let mut stream = dialed.expect("connected");
            served.await.expect("no panic");
            stream
                .write_all(b"more")
                .await
                .expect("the end of the stream was not seen yet");
            stream
                .flush()
                .await
                .expect("the end of the stream was not seen yet");
            let mut answer = Vec::new();
            stream.read_to_end(&mut answer).await.expect("an end");
            answer
        });
        assert_eq!(read.await.expect("no panic"), ANSWER);
    });
}

#[test]
fn refuses_connections_without_a_listener_even_if_others_are_open() {
    simulate(|nodes| async move {
        let addr = SocketAddr::from((SERVER.0, 1));
        let (close, closed) = (Signal::new(), Signal::new());
        let (told, tell) = (close.clone(), closed.clone());
        nodes.server.spawn(async move {
            let listener = Listener::bind(addr).await.expect("a free port");
            let accepted = listener.accept().await.expect("a connection");
            let _open = accepted.into_stream().expect("a stream");
            told.raised().await;
            drop(listener);
            tell.raise();
            std::future::pending::<()>().await;
        });
        let client = nodes.client.spawn(async move {
            let _open = connect(addr).await.expect("connected");
            close.raise();
            closed.raised().await;
            connect(addr).await.map(drop)
        });
        let refused = client
            .await
            .expect("no panic")
            .expect_err("there is no listener");
        assert_eq!(refused.kind(), std::io::ErrorKind::ConnectionRefused);
    });
}

#[test]
fn a_connection_from_the_port_of_an_abandoned_one_has_its_own_send_buffers() {
    simulate(|nodes| async move {
        set_send_buffers(Some(100));
        let addr = SocketAddr::from((SERVER.0, 1));
        nodes.server.spawn(async move {
            let listener = Listener::bind(addr).await.expect("a free port");
            clock::sleep(Duration::from_secs(2)).await;
            let abandoned = listener.accept().await.expect("a connection");
            drop(abandoned.into_stream());
            let accepted = listener.accept().await.expect("a connection");
            let mut stream = accepted.into_stream().expect("a stream");
            stream.write_all(&[7; 1000]).await.expect("open");
            stream.flush().await.expect("open");
        });
        let client = nodes.client.spawn(async move {
            clock::sleep(Duration::from_secs(1)).await;
            drop(connect(addr).await.expect("connected"));
            let mut stream = connect(addr).await.expect("connected");
            clock::timeout(SCENARIO_TIMEOUT, stream.read_exact(&mut [0; 1000])).await
        });
        let read = client.await.expect("no panic");
        set_send_buffers(None);
        read.expect("reading makes room").expect("open");
    });
}

#[test]
fn an_idle_http1_connection_stays_open() {
    simulate(|nodes| async move {
        let client = nodes.client.spawn(async move {
            let dialed = connect(SERVER.into()).await;
            let mut http1 = dialed.expect("connected");
            for _ in 0..2 {
                let request = b"GET /health HTTP/1.1\r\nhost: x\r\n\r\n";
                http1.write_all(request).await.expect("open");
                http1.flush().await.expect("open");
                let mut answer = vec![0; 4096];
                let length = http1.read(&mut answer).await.expect("an answer");
                assert!(answer[..length].starts_with(b"HTTP/1.1 200 OK"));
                clock::sleep(Duration::from_secs(3600)).await;
            }
        });
        client.await.expect("no panic");
    });
}
