//! Limits on connections: pings, concurrent streams, open files. The same frames are sent to etcd
//! if it is available.

use std::path::{Path, PathBuf};

use tokio::{io::AsyncWriteExt as _, net::TcpStream};

use crate::harness::{
    Client, Cluster, FAST_ALONE, Port, QUORATE,
    http2::{Connection, DATA, END_STREAM, Frame, RST_STREAM},
    programs, run,
};

/// Outcomes of a connection.
const SERVED: &str = "served";
const CLOSED: &str = "GOAWAY: 11 too_many_pings";

/// What a client sends before its last request.
#[derive(Clone, Copy, Debug)]
enum Behavior {
    Pings(usize),
    WatchesAndPings(usize),
    PingsAfterEachCall(usize),
}

use Behavior::{Pings, PingsAfterEachCall, WatchesAndPings};

async fn outcome(port: u16, behavior: Behavior) -> String {
    let mut connection = Connection::open(port).await;
    match perform(&mut connection, behavior).await {
        Ok(()) => SERVED.to_owned(),
        Err(reason) => {
            while connection.read().await.is_some() {}
            reason
        }
    }
}

async fn perform(connection: &mut Connection, behavior: Behavior) -> Result<(), String> {
    match behavior {
        Pings(count) => {
            for _ in 0..count {
                connection.ping().await?;
            }
        }
        WatchesAndPings(count) => {
            connection.watch().await?;
            // The first ping is not counted, because the server has just sent a response.
            for _ in 0..count {
                connection.ping().await?;
            }
        }
        PingsAfterEachCall(count) => {
            for _ in 0..count {
                connection.get().await?;
                connection.ping().await?;
            }
        }
    }
    connection.get().await
}

/// Starts a single member of `program`, and returns its client port.
async fn start(program: &Path, directory: &Path, flag: &str) -> (Cluster, u16) {
    std::fs::create_dir_all(directory).expect("writable");
    let flags = [flag, "--log-level=error"];
    let cluster = Cluster::start_program(program, directory, 1, &flags).await;
    let port = cluster.members[0].client_port();
    (cluster, port)
}

/// Checks the outcome of each connection to Quorate and to etcd.
fn on_both(min_time: &str, expected: &[(Behavior, &str)]) {
    run(async |directory| {
        for (name, program) in programs() {
            let flag = format!("--grpc-keepalive-min-time={min_time}");
            let (_cluster, port) = start(&program, &directory.join(name), &flag).await;
            for (behavior, expected) in expected {
                let found = outcome(port, *behavior).await;
                assert_eq!(found, *expected, "{behavior:?}, {name}");
            }
        }
    });
}

#[test]
fn connections_with_too_many_pings_are_closed() {
    on_both(
        "1h",
        &[
            (Pings(3), SERVED),
            (Pings(4), CLOSED),
            (WatchesAndPings(3), SERVED),
            (WatchesAndPings(4), CLOSED),
            (PingsAfterEachCall(20), SERVED),
        ],
    );
}

#[test]
fn minimum_ping_interval_is_configurable() {
    on_both("1ns", &[(WatchesAndPings(50), SERVED), (Pings(4), CLOSED)]);
}

/// Checks that a second stream is refused until the first one has ended.
async fn one_stream_at_a_time(program: &Path, directory: &Path) {
    let (_cluster, port) = start(program, directory, "--max-concurrent-streams=1").await;
    let mut connection = Connection::open(port).await;
    connection.watch().await.expect("the first stream");
    let second = connection.call("/etcdserverpb.KV/Range", &[0x0a, 1, b'k'], true);
    let second = second.await;
    let refused = |frame: &Frame| frame.id == second && frame.kind == RST_STREAM;
    connection
        .expect(refused)
        .await
        .expect("the second stream is refused");
    const CANCEL: &[u8] = &[0, 0, 0, 8];
    connection.send(RST_STREAM, 0, 1, CANCEL).await;
    connection
        .get()
        .await
        .expect("a stream after the first has ended");
}

#[test]
fn streams_beyond_the_limit_are_refused() {
    run(async |directory| {
        for (name, program) in programs() {
            one_stream_at_a_time(&program, &directory.join(name)).await;
        }
    });
}

#[test]
fn progress_notify_interval_is_configurable() {
    run(async |directory| {
        // The default is ten minutes.
        let flags = ["--watch-progress-notify-interval=100ms"];
        let cluster = Cluster::start(&directory, 1, &flags).await;
        let client = cluster.members[0].client();
        let mut watch = client.watch("k", 0).await.expect("watch");
        for _ in 0..3 {
            let response = watch.response().await.expect("progress");
            assert!(response.events.is_empty() && !response.created);
        }
    });
}

/// Writes a script that starts the server with a limit of open files.
fn with_few_files(directory: &Path, limit: &str) -> PathBuf {
    let script = directory.join("quorate-with-few-files");
    let text = format!("#!/bin/sh\nulimit {limit}\nexec {QUORATE} \"$@\"\n");
    std::fs::write(&script, text).expect("writable");
    let executable = std::os::unix::fs::PermissionsExt::from_mode(0o755);
    std::fs::set_permissions(&script, executable).expect("make the script executable");
    script
}

#[test]
fn low_soft_limit_of_open_files_is_raised() {
    const SOFT_LIMIT: usize = 128;
    run(async |directory| {
        let script = with_few_files(&directory, &format!("-S -n {SOFT_LIMIT}"));
        let (_cluster, port) = start(&script, &directory, "--log-format=json").await;
        let mut connections = Vec::new();
        for _ in 0..2 * SOFT_LIMIT {
            let mut connection = Connection::open(port).await;
            connection.get().await.expect("get");
            connections.push(connection);
        }
    });
}

#[test]
fn clients_beyond_the_limit_of_open_files_do_not_stop_the_others() {
    /// The server reserves 150 of them.
    const LIMIT: usize = 250;
    run(async |directory| {
        let script = with_few_files(&directory, &format!("-n {LIMIT}"));
        // Frequent checkpoints need files, too.
        let (cluster, port) = start(&script, &directory, "--snapshot-count=10").await;
        let client = cluster.members[0].client();
        client.put("k", "").await.expect("put");
        let mut idle = Vec::new();
        for _ in 0..LIMIT {
            idle.push(Connection::open(port).await);
        }
        for _ in 0..100 {
            client
                .put("k", "")
                .await
                .expect("the first client is served");
        }
        let mut late = Connection::open(port).await;
        drop(idle);
        let answer = late.get().await;
        answer.expect("it is served after the others have left");
    });
}

/// Opens connections that send nothing, half a request, or a whole one.
async fn occupy(port: u16, count: usize) -> Vec<TcpStream> {
    let mut open = Vec::new();
    let texts = [
        "",
        "GET /li",
        "GET /livez HTTP/1.1\r\nHost: quorate\r\n\r\n",
    ];
    for text in texts.iter().cycle().take(count) {
        let mut stream = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("connect");
        stream.write_all(text.as_bytes()).await.expect("send");
        open.push(stream);
    }
    open
}

#[test]
fn a_port_at_its_limit_answers_a_probe() {
    const LIMIT: usize = 250;
    run(async |directory| {
        let script = with_few_files(&directory, &format!("-n {LIMIT}"));
        let metrics = Port::reserve().expect("a free port");
        let flag = format!("--listen-metrics-urls=http://{}", metrics.addr());
        let (cluster, port) = start(&script, &directory, &flag).await;
        let client = cluster.members[0].client();
        client.put("k", "").await.expect("put");
        let mut watch = client.watch("k", 0).await.expect("watch");
        for port in [metrics.addr().port(), port] {
            let _open = occupy(port, 2 * LIMIT).await;
            let (status, _) = Client::new(port).http_get("/livez").await;
            assert_eq!(status, "HTTP/1.1 200 OK");
        }
        client.put("k", "").await.expect("put");
        watch
            .events(1)
            .await
            .expect("a client keeps its connection");
    });
}

/// curl 7.88 reports a reset as an error, even after a whole response.
#[test]
fn a_page_is_refused_only_after_the_end_of_its_request() {
    run(async |directory| {
        let cluster = Cluster::start(&directory, 1, FAST_ALONE).await;
        let mut connection = Connection::open(cluster.members[0].client_port()).await;
        let id = connection.post("/unknown", "text/plain", b"", false).await;
        // Requests are handled in their order, so the first one would be answered before this one.
        let later = connection.post("/unknown", "text/plain", b"", true).await;
        for (expected, rest) in [(later, Some(id)), (id, None)] {
            let ends = connection.expect(|frame| {
                assert!(frame.kind != RST_STREAM && [0, expected].contains(&frame.id));
                frame.id == expected && frame.flags & END_STREAM != 0
            });
            ends.await.expect("a response");
            if let Some(id) = rest {
                connection.send(DATA, END_STREAM, id, &[0; 10_000]).await;
            }
        }
    });
}
