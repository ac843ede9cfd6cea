//! Sends many frames of HTTP/2 with one system call.
//!
//! h2 writes the head and the payload of a large frame separately, and then flushes, even if it has further
//! frames. Here, such a flush waits for the next one, or until the connection's task is polled again. That
//! relies on h2, which reads whenever it is polled. So HTTP/1 is passed through.

use std::{
    cell::Cell,
    io, mem,
    pin::Pin,
    task::{Context, Poll, ready},
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Four records of TLS, which is what rustls accepts at once.
const BUFFER_BYTES: usize = 64 << 10;

/// h2 gathers smaller frames itself. So it flushes less than this only if it has nothing else to send.
const LARGE_FRAME_BYTES: usize = 1 << 10;

thread_local! {
    /// A connection has a buffer only while it has unsent data.
    static SPARE: Cell<Vec<u8>> = const { Cell::new(Vec::new()) };
}

/// A connection whose writes are gathered.
pub(super) struct Gathered<S> {
    io: S,
    /// Known from the first write.
    is_http1: Option<bool>,
    buffer: Vec<u8>,
    /// How much of it was sent.
    sent_bytes: usize,
    bytes_since_flush: usize,
    owes_flush: bool,
}

impl<S: AsyncWrite + Unpin> Gathered<S> {
    pub(super) fn new(io: S) -> Self {
        Self {
            io,
            is_http1: None,
            buffer: Vec::new(),
            sent_bytes: 0,
            bytes_since_flush: 0,
            owes_flush: false,
        }
    }

    /// Empties the buffer, and gives it back.
    fn poll_send(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while let rest @ [_, ..] = &self.buffer[self.sent_bytes..] {
            match ready!(Pin::new(&mut self.io).poll_write(cx, rest))? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                more => self.sent_bytes += more,
            }
        }
        if mem::take(&mut self.sent_bytes) > 0 {
            self.buffer.clear();
            SPARE.set(mem::take(&mut self.buffer));
        }
        Poll::Ready(Ok(()))
    }

    fn poll_flush_now(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_send(cx))?;
        ready!(Pin::new(&mut self.io).poll_flush(cx))?;
        self.owes_flush = false;
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Gathered<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.owes_flush {
            // The other side may read only after it has written, so this must not wait. An error must not hide what
            // has arrived; the next flush reports it.
            let _ = self.poll_flush_now(cx);
        }
        Pin::new(&mut self.io).poll_read(cx, buf)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for Gathered<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if *self
            .is_http1
            .get_or_insert_with(|| bytes.starts_with(b"HTTP/"))
        {
            return Pin::new(&mut self.io).poll_write(cx, bytes);
        }
        if self.buffer.len() == BUFFER_BYTES {
            ready!(self.poll_send(cx))?;
        }
        if self.buffer.capacity() == 0 {
            self.buffer = SPARE.take();
            self.buffer.reserve_exact(BUFFER_BYTES);
        }
        let taken = bytes.len().min(BUFFER_BYTES - self.buffer.len());
        self.buffer.extend_from_slice(&bytes[..taken]);
        self.bytes_since_flush += taken;
        Poll::Ready(Ok(taken))
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if mem::take(&mut self.bytes_since_flush) < LARGE_FRAME_BYTES {
            return self.poll_flush_now(cx);
        }
        self.owes_flush = true;
        cx.waker().wake_by_ref();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_flush_now(cx))?;
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;

    const LARGE: [u8; LARGE_FRAME_BYTES] = [0; LARGE_FRAME_BYTES];

    /// Returns how much has been sent in all.
    async fn send(stream: &mut Gathered<Vec<u8>>, bytes: &[u8]) -> usize {
        stream.write_all(bytes).await.expect("a vector takes all");
        stream.flush().await.expect("a vector takes all");
        stream.io.len()
    }

    #[tokio::test]
    async fn large_frames_wait_for_a_small_one_or_the_end() {
        let stream = &mut Gathered::new(Vec::new());
        assert_eq!(send(stream, &LARGE).await + send(stream, &LARGE).await, 0);
        assert_eq!(send(stream, &[1]).await, 2 * LARGE.len() + 1);
        assert_eq!(stream.buffer.capacity(), 0);
        let before = send(stream, &LARGE).await;
        stream.shutdown().await.unwrap();
        assert_eq!(stream.io.len(), before + LARGE.len());
    }

    #[tokio::test]
    async fn http1_never_waits() {
        let stream = &mut Gathered::new(Vec::new());
        let head = send(stream, b"HTTP/1.1 200 OK").await;
        assert_eq!(send(stream, &LARGE).await, head + LARGE.len());
    }

    #[tokio::test]
    async fn two_sides_that_only_read_get_each_others_data_through_a_narrow_pipe() {
        let data = Vec::from_iter((0..=250).cycle().take(BUFFER_BYTES));
        let exchange = async |io| {
            let (mut stream, mut read) = (Gathered::new(io), vec![0; data.len()]);
            stream.write_all(&data).await.unwrap();
            stream.flush().await.unwrap();
            stream.read_exact(&mut read).await.unwrap();
            stream.shutdown().await.unwrap();
            assert_eq!(read, data);
        };
        let (left, right) = duplex(100);
        tokio::join!(exchange(left), exchange(right));
    }
}
