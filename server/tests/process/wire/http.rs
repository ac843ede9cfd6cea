//! HTTP/1.1, chunk by chunk, and WebSocket.

use futures_util::{SinkExt as _, StreamExt as _};
use serde_json::Value;
use tokio::{
    io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader},
    net::TcpStream,
};
use tokio_tungstenite::{client_async, tungstenite::Message};

use super::{Call, Outcome, TIMEOUT, check_calls, frames::method, servers};
use crate::harness::{Cluster, FAST_ALONE, Port, run};

const CORS: &str =
    "Access-Control-Allow-Headers Access-Control-Allow-Methods Access-Control-Allow-Origin";

/// A response whose headers have arrived.
pub(super) struct Response {
    stream: BufReader<TcpStream>,
    /// The sorted names of the headers, without those for the length and Quorate's own.
    names: String,
    /// `None` if the body has chunks.
    bytes_left: Option<usize>,
}

impl Response {
    pub(super) async fn of(port: u16, target: &str, headers: &str, body: &str) -> Self {
        let mut stream = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("a connection");
        let length = body.len();
        let request = format!(
            "{target} HTTP/1.1\r\nHost: member\r\n{headers}Content-Length: {length}\r\n\r\n{body}"
        );
        stream.write_all(request.as_bytes()).await.expect("sent");
        let mut response = Self {
            stream: BufReader::new(stream),
            names: String::new(),
            bytes_left: None,
        };
        response.line().await;
        let mut names = Vec::new();
        while let Some(header) = response.line().await.split_once(": ") {
            match header {
                ("Content-Length", bytes) => response.bytes_left = bytes.parse().ok(),
                ("Transfer-Encoding", "chunked") | ("X-Quorate", _) => {}
                (name, _) => names.push(name.to_owned()),
            }
        }
        names.sort();
        response.names = names.join(" ");
        response
    }

    async fn line(&mut self) -> String {
        let mut line = String::new();
        self.stream.read_line(&mut line).await.expect("a line");
        line.trim_end().to_owned()
    }

    pub(super) async fn next_begins(&mut self) {
        self.stream.fill_buf().await.expect("a chunk");
    }

    /// Returns the next chunk, or the whole of a body without chunks. Empty at the end.
    pub(super) async fn chunk(&mut self) -> Vec<u8> {
        let bytes = match &mut self.bytes_left {
            Some(left) => std::mem::take(left),
            None => usize::from_str_radix(&self.line().await, 16).expect("a size"),
        };
        let mut chunk = vec![0; bytes];
        self.stream.read_exact(&mut chunk).await.expect("a chunk");
        if self.bytes_left.is_none() {
            self.line().await;
        }
        chunk
    }
}

/// Returns the code and the text if this JSON is an error.
fn error(json: &[u8]) -> Option<String> {
    let json: Value = serde_json::from_slice(json).expect("exactly one message");
    let error = json
        .get("error")
        .filter(|it| it.is_object())
        .unwrap_or(&json);
    Some(format!(
        "{} {}",
        error.get("code")?,
        error["message"].as_str()?
    ))
}

async fn post(port: u16, call: &Call<'_>) -> Option<Outcome> {
    let target = format!("POST /v3/{}", call.path?);
    let timeout = format!("Grpc-Timeout: {TIMEOUT}\r\n");
    let response = Response::of(
        port,
        &target,
        if call.has("timeout") { &timeout } else { "" },
        call.requests,
    );
    let Some(mut response) = call.next(0, response).await else {
        return Some((0, "open".to_owned()));
    };
    assert_ne!(
        (call.messages, call.end),
        (Some(0), "open"),
        "headers without a message"
    );
    let metadata = if call.messages == Some(0) {
        ""
    } else {
        " Grpc-Metadata-Content-Type"
    };
    if response.names != format!("{CORS} Content-Type Date{metadata}") {
        return Some((0, response.names));
    }
    let (mut messages, mut unary) = (0, Vec::new());
    while let Some(chunk) = call.next(messages, response.chunk()).await {
        let json = match (method(call.method).is_server_streaming(), &chunk[..]) {
            (true, b"") => return Some((messages, "ok".to_owned())),
            // etcd sends the newline after a large message by itself.
            (true, b"\n") => continue,
            (true, json) => json,
            (false, b"") => return Some(error(&unary).map_or((1, "ok".to_owned()), |it| (0, it))),
            (false, part) => {
                unary.extend(part);
                continue;
            }
        };
        match error(json) {
            Some(error) => return Some((messages, error)),
            None => messages += 1,
        }
    }
    Some((messages, "open".to_owned()))
}

async fn over_websocket(port: u16, call: &Call<'_>) -> Option<Outcome> {
    // A WebSocket passes no deadline on. etcd 3.7 answers no call that waits for the end of its request.
    if !method(call.method).is_client_streaming() {
        post(port, call).await;
        return None;
    }
    let url = format!(
        "ws://member/v3/{}",
        call.path.filter(|_| !call.has("timeout"))?
    );
    let stream = TcpStream::connect(("127.0.0.1", port))
        .await
        .expect("a connection");
    let (mut socket, _) = client_async(url, stream).await.expect("accepted");
    socket
        .send(Message::text(call.requests))
        .await
        .expect("sent");
    // Nor can the client close only its side.
    let never_ends = call.end == "ok";
    let mut messages = 0;
    while !(never_ends && call.messages == Some(messages)) {
        match call.next(messages, socket.next()).await {
            Some(Some(Ok(Message::Text(text)))) => match error(text.as_bytes()) {
                Some(error) => return Some((messages, error)),
                None => messages += 1,
            },
            Some(_) => break,
            None => return Some((messages, "open".to_owned())),
        }
    }
    Some((messages, "ok".to_owned()))
}

#[test]
fn each_message_of_a_stream_is_one_chunk() {
    check_calls(post);
}

#[test]
fn each_message_is_one_message_of_a_websocket() {
    check_calls(over_websocket);
}

#[test]
fn pages_of_all_ports_have_the_headers_of_go() {
    for (name, program) in servers() {
        run(async |directory| {
            let reserved = Port::free();
            let monitoring = reserved.number();
            let flag = format!("--listen-metrics-urls=http://127.0.0.1:{monitoring}");
            let flags = [FAST_ALONE, &[&flag, "--cors=*"]].concat();
            let cluster = Cluster::start_program(&program, &directory, 1, &flags).await;
            let (client, peer) = (
                cluster.members[0].client_port(),
                cluster.members[0].peer_port(),
            );
            let text = "Content-Type Date X-Content-Type-Options";
            for (port, paths, names) in [
                (
                    client,
                    "/health /version /debug/vars",
                    &*format!("{CORS} Content-Type Date"),
                ),
                (client, "/livez /readyz /nothing", &format!("{CORS} {text}")),
                (peer, "/version", "Content-Type Date"),
                (peer, "/members", "Content-Type Date X-Etcd-Cluster-Id"),
                (monitoring, "/health /metrics", "Content-Type Date"),
                (monitoring, "/livez /readyz /nothing", text),
            ] {
                for path in paths.split(' ') {
                    let response = Response::of(port, &format!("GET {path}"), "", "").await;
                    assert_eq!(response.names, names, "{name} {path}");
                }
            }
        });
    }
}
