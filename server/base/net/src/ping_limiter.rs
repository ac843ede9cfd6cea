//! Closes the connections of clients that ping too often. Neither hyper nor h2 report pings, so the
//! frames are inspected on their way.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use quorate_runtime::clock;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{
    frames::{Frames, Opening, Preface, go_away_frame},
    pings::Pings,
};

/// The reason in the GOAWAY frame, as in grpc-go.
const TOO_MANY_PINGS: &str = "too_many_pings";

/// How long the connection stays open after the GOAWAY, unless the client closes it. If it were
/// closed with unread data, the client might never see the reason.
const LINGER: Duration = Duration::from_secs(1);

/// Maximum size of a write that is gathered from several slices.
const GATHERED_BYTES_MAX: usize = 64 << 10;

/// A stream that is closed if the client pings too often.
pub(super) struct PingLimiter<S> {
    io: S,
    state: State,
}

enum State {
    /// No limit: the port has none, or the client does not use HTTP/2.
    Free,
    Preface(Preface, Box<Police>),
    Watched(Box<Police>),
    /// The current outgoing frame is completed first, then `farewell` is sent.
    Parting {
        sent: Frames,
        farewell: Vec<u8>,
        written: usize,
    },
    Lingering(Pin<Box<clock::Sleep>>),
}

struct Police {
    received: Frames,
    sent: Frames,
    pings: Pings,
}

impl<S> PingLimiter<S> {
    /// `min_time` is the shortest time between two pings of a client with an open stream. With
    /// `None`, frames are not inspected.
    pub(super) fn new(io: S, min_time: Option<Duration>) -> Self {
        let police = |min_time| Police {
            received: Frames::default(),
            sent: Frames::default(),
            pings: Pings::new(min_time),
        };
        let state = match min_time {
            None => State::Free,
            Some(min_time) => State::Preface(Preface::default(), Box::new(police(min_time))),
        };
        Self { io, state }
    }

    fn received(&mut self, mut bytes: &[u8]) {
        self.state = match std::mem::replace(&mut self.state, State::Free) {
            State::Preface(mut preface, police) => match preface.advance(bytes) {
                Opening::Begun => State::Preface(preface, police),
                Opening::Http2 { preface_bytes } => {
                    bytes = &bytes[preface_bytes..];
                    State::Watched(police)
                }
                Opening::Other => State::Free,
            },
            state => state,
        };
        let State::Watched(police) = &mut self.state else {
            return;
        };
        let Police {
            received,
            sent,
            pings,
        } = &mut **police;
        let mut too_many = false;
        received.advance(bytes, |head| too_many |= pings.received(head));
        if too_many {
            self.state = State::Parting {
                sent: std::mem::take(sent),
                farewell: go_away_frame(pings.last_stream(), TOO_MANY_PINGS),
                written: 0,
            };
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> PingLimiter<S> {
    /// Sends the GOAWAY frame as soon as the current outgoing frame is complete.
    fn poll_farewell(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        let State::Parting {
            sent,
            farewell,
            written,
        } = &mut self.state
        else {
            return Poll::Ready(Ok(()));
        };
        if sent.bytes_of_frame_left() > 0 {
            return Poll::Pending;
        }
        while *written < farewell.len() {
            match ready!(Pin::new(&mut self.io).poll_write(cx, &farewell[*written..]))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                more => *written += more,
            }
        }
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        tracing::debug!("closing the connection of a client that pings too often");
        self.state = State::Lingering(Box::pin(clock::sleep(LINGER)));
        Poll::Ready(Ok(()))
    }

    /// Reads and discards data until the client closes the connection or [`LINGER`] has passed.
    fn poll_linger(&mut self, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let filled = buf.filled().len();
        if let State::Lingering(over) = &mut self.state
            && over.as_mut().poll(cx).is_pending()
        {
            loop {
                ready!(Pin::new(&mut self.io).poll_read(cx, buf))?;
                if buf.filled().len() == filled {
                    break;
                }
                buf.set_filled(filled);
            }
        }
        Poll::Ready(Err(io::Error::new(
            io::ErrorKind::ConnectionAborted,
            "the client pings too often",
        )))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for PingLimiter<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        if let State::Parting { .. } | State::Lingering(_) = this.state {
            ready!(this.poll_farewell(cx))?;
            return this.poll_linger(cx, buf);
        }
        let filled = buf.filled().len();
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        this.received(&buf.filled()[filled..]);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for PingLimiter<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        mut buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        let this = &mut *self;
        if let State::Parting { sent, .. } = &this.state {
            match sent.bytes_of_frame_left() {
                0 => ready!(this.poll_farewell(cx))?,
                left => buf = &buf[..buf.len().min(left)],
            }
        }
        if let State::Lingering(_) = this.state {
            // The connection is closing: discard the data.
            return Poll::Ready(Ok(buf.len()));
        }
        let written = ready!(Pin::new(&mut this.io).poll_write(cx, buf))?;
        match &mut this.state {
            State::Preface(_, police) | State::Watched(police) => {
                let Police { sent, pings, .. } = &mut **police;
                sent.advance(&buf[..written], |head| pings.sent(head));
            }
            State::Parting { sent, .. } => sent.advance(&buf[..written], |_| {}),
            State::Free | State::Lingering(_) => {}
        }
        Poll::Ready(Ok(written))
    }

    /// Used for HTTP/1. The streams below would write each slice by itself.
    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut gathered = Vec::new();
        for slice in slices {
            let room = GATHERED_BYTES_MAX - gathered.len();
            gathered.extend_from_slice(slice.get(..room).unwrap_or(slice));
        }
        self.poll_write(cx, &gathered)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};

    use super::*;
    use crate::frames::{DATA, PING, PREFACE};

    const PIPE_BYTES: usize = 1 << 16;

    fn frame(kind: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
        let length = payload.len() as u8;
        let mut bytes = vec![0, 0, length, kind, 0, 0, 0, 0, stream];
        bytes.extend(payload);
        bytes
    }

    fn connection() -> (DuplexStream, PingLimiter<DuplexStream>) {
        let (client, server) = duplex(PIPE_BYTES);
        (
            client,
            PingLimiter::new(server, Some(Duration::from_secs(5))),
        )
    }

    /// The preface and four pings, one more than allowed.
    fn too_many() -> Vec<u8> {
        [PREFACE, &frame(PING, 0, &[0; 8]).repeat(4)].concat()
    }

    fn run(scenario: impl Future<Output = ()>) {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build();
        runtime.expect("a runtime").block_on(scenario);
    }

    #[test]
    fn completes_the_current_frame_before_the_goaway() {
        run(async {
            let (mut client, mut server) = connection();
            let answer = frame(DATA, 1, b"answer");
            server.write_all(&answer[..11]).await.expect("open");
            client.write_all(&too_many()).await.expect("open");
            let mut read = vec![0; too_many().len()];
            server
                .read_exact(&mut read)
                .await
                .expect("all bytes are passed on");
            assert_eq!(read, too_many());
            // Data after the current frame is discarded.
            let more = [&answer[11..], &frame(DATA, 1, b"more")].concat();
            server.write_all(&more).await.expect("taken");
            drop(server);
            let mut sent = Vec::new();
            client.read_to_end(&mut sent).await.expect("open");
            let farewell = go_away_frame(0, "too_many_pings");
            assert_eq!(sent, [answer, farewell].concat());
        });
    }

    #[test]
    fn ignores_data_after_the_goaway() {
        run(async {
            let (mut client, mut server) = connection();
            client.write_all(&too_many()).await.expect("open");
            let mut read = vec![0; too_many().len()];
            server
                .read_exact(&mut read)
                .await
                .expect("all bytes are passed on");
            client.write_all(&too_many()).await.expect("open");
            client.shutdown().await.expect("open");
            let ended = server.read_exact(&mut read).await.expect_err("it ends");
            assert_eq!(ended.kind(), io::ErrorKind::ConnectionAborted);
        });
    }

    #[test]
    fn passes_other_protocols_and_unlimited_ports() {
        run(async {
            let (client, server) = duplex(PIPE_BYTES);
            let member = (client, PingLimiter::new(server, None));
            let http1 = b"PRI * HTTP/1.1\r\n\r\n".repeat(9);
            for ((mut client, mut server), said) in [(member, too_many()), (connection(), http1)] {
                client.write_all(&said).await.expect("open");
                server.write_all(b"answer").await.expect("open");
                drop(client);
                let mut read = Vec::new();
                server.read_to_end(&mut read).await.expect("a regular end");
                assert_eq!(read, said);
            }
        });
    }
}
