//! A minimal HTTP/2 client for things that libraries do not allow: sending too many pings, or not
//! reading.

use std::{cell::Cell, time::Duration};

use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

/// Frame types.
pub(crate) const DATA: u8 = 0;
const HEADERS: u8 = 1;
pub(crate) const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;

/// The maximum window size and the initial one, in bytes.
const WINDOW_MAX: u32 = (1 << 31) - 1;
const WINDOW: u32 = (1 << 16) - 1;

/// Frame flags.
const ACK: u8 = 1;
pub(crate) const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

const ANSWER_LIMIT: Duration = Duration::from_secs(20);

/// A connection without automatic answers or flow control.
pub(crate) struct Connection {
    stream: TcpStream,
    next_id: u32,
}

/// A received frame.
pub(crate) struct Frame {
    pub(crate) kind: u8,
    pub(crate) flags: u8,
    pub(crate) id: u32,
    payload: Vec<u8>,
}

impl Connection {
    /// Connects, with the initial window sizes of HTTP/2.
    pub(crate) async fn open(port: u16) -> Self {
        let mut stream = TcpStream::connect(("127.0.0.1", port))
            .await
            .expect("connect");
        let preface = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
        stream.write_all(preface).await.expect("send the preface");
        let mut connection = Self { stream, next_id: 1 };
        connection.send(SETTINGS, 0, 0, &[]).await;
        connection
    }

    /// Sets the windows to the maximum, so that only the flow control of TCP limits the server.
    pub(crate) async fn widen(&mut self) {
        const INITIAL_WINDOW_SIZE: [u8; 2] = [0, 4];
        let settings = [&INITIAL_WINDOW_SIZE[..], &WINDOW_MAX.to_be_bytes()].concat();
        self.send(SETTINGS, 0, 0, &settings).await;
        let more = (WINDOW_MAX - WINDOW).to_be_bytes();
        self.send(WINDOW_UPDATE, 0, 0, &more).await;
    }

    /// Sends a frame. Ignores errors: if the connection is closed, the next read fails.
    pub(crate) async fn send(&mut self, kind: u8, flags: u8, id: u32, payload: &[u8]) {
        let mut frame = (payload.len() as u32).to_be_bytes()[1..].to_vec();
        frame.extend([kind, flags]);
        frame.extend(id.to_be_bytes());
        frame.extend(payload);
        let _ = self.stream.write_all(&frame).await;
    }

    /// Starts a call. Returns the id of its stream. `is_whole` closes the client's side.
    pub(crate) async fn call(&mut self, path: &str, message: &[u8], is_whole: bool) -> u32 {
        self.post(path, "application/grpc", message, is_whole).await
    }

    /// Like [`Self::call`], with any content type.
    pub(crate) async fn post(
        &mut self,
        path: &str,
        kind: &str,
        message: &[u8],
        is_whole: bool,
    ) -> u32 {
        let id = self.next_id;
        self.next_id += 2;
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":path", path),
            (":authority", "pings"),
            ("content-type", kind),
            ("te", "trailers"),
        ];
        let mut block = Vec::new();
        for (name, value) in fields {
            // A literal header field that is not added to the dynamic table.
            block.push(0);
            for text in [name, value] {
                block.push(text.len() as u8);
                block.extend(text.as_bytes());
            }
        }
        self.send(HEADERS, END_HEADERS, id, &block).await;
        let mut body = vec![0, 0, 0, 0, message.len() as u8];
        body.extend(message);
        let flags = if is_whole { END_STREAM } else { 0 };
        self.send(DATA, flags, id, &body).await;
        id
    }

    /// Reads a frame. `None` if the connection is closed.
    pub(crate) async fn read(&mut self) -> Option<Frame> {
        let mut head = [0; 9];
        self.stream.read_exact(&mut head).await.ok()?;
        let [l0, l1, l2, kind, flags, i0, i1, i2, i3] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, l0, l1, l2]) as usize];
        self.stream.read_exact(&mut payload).await.ok()?;
        Some(Frame {
            kind,
            flags,
            id: u32::from_be_bytes([i0, i1, i2, i3]),
            payload,
        })
    }

    /// Reads until a matching frame. Fails on GOAWAY, on a closed connection, and after
    /// [`ANSWER_LIMIT`].
    pub(crate) async fn expect(&mut self, is_it: impl Fn(&Frame) -> bool) -> Result<(), String> {
        let read = async {
            loop {
                match self.read().await {
                    Some(frame) if is_it(&frame) => return Ok(()),
                    Some(frame) if frame.kind == GOAWAY => {
                        let code = frame.payload[7];
                        let reason = String::from_utf8_lossy(&frame.payload[8..]).into_owned();
                        return Err(format!("GOAWAY: {code} {reason}"));
                    }
                    Some(_) => {}
                    None => return Err("closed".to_owned()),
                }
            }
        };
        let read = tokio::time::timeout(ANSWER_LIMIT, read).await;
        read.unwrap_or_else(|_| Err("timeout".to_owned()))
    }

    /// Sends a ping and waits for the answer.
    pub(crate) async fn ping(&mut self) -> Result<(), String> {
        self.send(PING, 0, 0, &[7; 8]).await;
        self.expect(|frame| frame.kind == PING && frame.flags & ACK != 0)
            .await
    }

    /// Reads the key `k`.
    pub(crate) async fn get(&mut self) -> Result<(), String> {
        let id = self
            .call("/etcdserverpb.KV/Range", &[0x0a, 1, b'k'], true)
            .await;
        self.expect(|frame| frame.id == id && frame.flags & END_STREAM != 0)
            .await
    }

    /// Reads until this number of bytes has arrived in DATA frames.
    pub(crate) async fn reads(&mut self, bytes: usize) -> Result<(), String> {
        let received = Cell::new(0);
        self.expect(|frame| {
            if frame.kind == DATA {
                received.set(received.get() + frame.payload.len());
            }
            received.get() >= bytes
        })
        .await
    }

    /// Watches the key `k`, and waits until the watcher is created.
    pub(crate) async fn watch(&mut self) -> Result<(), String> {
        let create = [0x0a, 3, 0x0a, 1, b'k'];
        let id = self.call("/etcdserverpb.Watch/Watch", &create, false).await;
        self.expect(|frame| frame.id == id && frame.kind == DATA)
            .await
    }
}
