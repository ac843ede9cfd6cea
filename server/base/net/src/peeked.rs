//! Inspects the first bytes of a connection before it is served.

use std::{
    io::{self, IoSlice},
    pin::Pin,
    task::{Context, Poll},
};

use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, ReadBuf};

/// The start of the HTTP/2 preface. No HTTP/1.1 method starts like this.
const HTTP2_MARK: &[u8] = b"PRI";

/// Length of a TLS client's first message up to and including the version (RFC 5246, section
/// 7.4.1.2).
pub(super) const HELLO_HEAD_BYTES: usize = 11;

/// A stream that returns the inspected bytes first.
pub(super) struct Peeked<S> {
    io: S,
    first: Vec<u8>,
}

impl<S> Peeked<S> {
    pub(super) fn new(io: S) -> Self {
        Self {
            io,
            first: Vec::new(),
        }
    }
}

impl<S: AsyncRead + Unpin> Peeked<S> {
    /// Waits until there are at least `count` bytes, up to [`HELLO_HEAD_BYTES`], and returns them.
    /// Returns fewer only if the client has closed the connection.
    pub(super) async fn first(&mut self, count: usize) -> io::Result<&[u8]> {
        while self.first.len() < count {
            let mut next = [0; HELLO_HEAD_BYTES];
            let missing = &mut next[self.first.len()..];
            match self.io.read(missing).await? {
                0 => break,
                read => self.first.extend(&missing[..read]),
            }
        }
        Ok(&self.first)
    }

    /// Reads the first bytes and returns whether the client uses HTTP/2.
    pub(super) async fn is_http2(&mut self) -> io::Result<bool> {
        while self.first.len() < HTTP2_MARK.len() && HTTP2_MARK.starts_with(&self.first) {
            let mut next = [0; HTTP2_MARK.len()];
            match self.io.read(&mut next[self.first.len()..]).await? {
                0 => return Ok(false),
                read => self.first.extend(&next[..read]),
            }
        }
        Ok(self.first.starts_with(HTTP2_MARK))
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for Peeked<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.first.is_empty() {
            return Pin::new(&mut self.io).poll_read(cx, buf);
        }
        let length = self.first.len().min(buf.remaining());
        buf.put_slice(&self.first[..length]);
        if length < self.first.len() {
            self.first.drain(..length);
            return Poll::Ready(Ok(()));
        }
        self.first = Vec::new();
        // Usually the rest of the first message is available already. If it were returned in two
        // parts, the TLS library would allocate a larger buffer. An error is reported by the next
        // read.
        let _ = Pin::new(&mut self.io).poll_read(cx, buf);
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Peeked<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write_vectored(cx, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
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
    use tokio::io::AsyncReadExt as _;

    use super::*;

    #[tokio::test]
    async fn detects_http2_and_returns_all_bytes() {
        for (sent, is_http2) in [
            ("PRI * HTTP/2.0\r\n", true),
            ("PUT / HTTP/1.1\r\n", false),
            ("GET /health HTTP/1.1\r\n", false),
            ("PR", false),
            ("", false),
        ] {
            let mut stream = Peeked::new(sent.as_bytes());
            assert_eq!(stream.is_http2().await.expect("bytes"), is_http2, "{sent}");
            let mut received = String::new();
            let read = stream.read_to_string(&mut received).await;
            assert_eq!((read.expect("text"), &*received), (sent.len(), sent));
        }
    }
}
