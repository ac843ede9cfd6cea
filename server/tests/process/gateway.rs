//! `quorate gateway`, a TCP proxy.

use std::{fs, process::Command, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    time::timeout,
};

use crate::harness::{Observed as _, Port, Process, QUORATE, Signal, eventually, refusal, run};

/// Time limit for each step.
const LIMIT: Duration = Duration::from_secs(20);

async fn listen(port: &Port) -> TcpListener {
    let listener = TcpListener::bind(("127.0.0.1", port.number())).await;
    listener.expect("a free port")
}

/// Connects to the proxy, sends data in both directions, and returns which member got it.
async fn visit(proxy: &Port, members: &[&TcpListener]) -> usize {
    let mut client = TcpStream::connect(("127.0.0.1", proxy.number()))
        .await
        .expect("connected");
    client.write_all(b"request").await.expect("sent");
    client.shutdown().await.expect("sent");
    let accepts = members.iter().map(|member| Box::pin(member.accept()));
    let accepted = timeout(LIMIT, futures_util::future::select_all(accepts)).await;
    let (accepted, number, _) = accepted.expect("a member is asked in time");
    let (mut member, _) = accepted.expect("accepted");
    let mut received = String::new();
    let read = member.read_to_string(&mut received).await;
    read.expect("the end of the request");
    assert_eq!(received, "request");
    member.write_all(b"response").await.expect("answered");
    drop(member);
    received.clear();
    let read = client.read_to_string(&mut received).await;
    read.expect("the end of the response");
    assert_eq!(received, "response");
    number
}

#[test]
fn connections_go_to_all_members_that_accept_them() {
    run(async |directory| {
        let (proxy, a, b) = (Port::free(), Port::free(), Port::free());
        let (first, second) = (listen(&a).await, listen(&b).await);
        let log = directory.join("gateway.log");
        let mut command = Command::new(QUORATE);
        command.args(["gateway", "--retry-delay=50ms", "start"]);
        command.arg(format!("--listen-addr=127.0.0.1:{}", proxy.number()));
        command.arg(format!("--endpoints={},127.0.0.1:{}", a.url(), b.number()));
        let process = Process::spawn(&mut command, &log);
        let logged = async |text: &str| {
            let is_logged = async || {
                let log = fs::read_to_string(&log).unwrap_or_default();
                log.containing(text)
            };
            eventually(text, LIMIT, is_logged).await;
        };
        logged("ready to proxy client requests").await;
        for number in [0, 1, 0, 1] {
            assert_eq!(visit(&proxy, &[&first, &second]).await, number);
        }

        drop(first);
        // A process that another test is starting has a copy of the socket until its `exec`.
        let is_closed = async || refusal(TcpStream::connect(("127.0.0.1", a.number())).await);
        eventually("the port is closed", LIMIT, is_closed).await;
        for _ in 0..2 {
            assert_eq!(visit(&proxy, &[&second]).await, 0);
        }
        logged("deactivated endpoint").await;
        let first = listen(&a).await;
        logged("\"activated\"").await;
        // The proxy has only checked that the member accepts connections.
        first.accept().await.expect("accepted");
        let visits = [
            visit(&proxy, &[&first, &second]).await,
            visit(&proxy, &[&first, &second]).await,
        ];
        assert!(visits.contains(&0) && visits.contains(&1));
        process.signal(Signal::TERM);
        assert!(process.end(LIMIT).await.success());
    });
}
