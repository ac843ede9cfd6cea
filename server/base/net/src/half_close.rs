//! Lets a client receive a page although it has closed its side of the connection after the request, as `nc` does.
//!
//! hyper takes the end of the input for a client that has left, and drops the request. With its option `half_close`,
//! hyper would never notice that the client of a quiet watch or a blocking query has left. So the end of the input is
//! only delayed here, and only for pages: a request for a lock must be cancelled at once.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
    time::Duration,
};

use http::{Method, Request, Version, header};
use quorate_runtime::clock::{self, Sleep};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::heads::HeadTimer;

/// How long the client's connection stays open while nothing is sent to it. A health check ends within this time.
const GRACE: Duration = Duration::from_secs(5);

/// Whether a request over HTTP/1 only fetches a page.
pub(super) fn is_for_page<B>(request: &Request<B>) -> bool {
    request.version() < Version::HTTP_2
        && matches!(*request.method(), Method::GET | Method::HEAD)
        && !request.headers().contains_key(header::UPGRADE)
}

/// A connection whose input does not end while a page is being sent.
pub(super) struct HalfClose<S> {
    io: S,
    heads: HeadTimer,
    /// Runs from the end of the input, or from the last write after it.
    grace: Option<Pin<Box<Sleep>>>,
}

impl<S> HalfClose<S> {
    pub(super) fn new(io: S, heads: HeadTimer) -> Self {
        let grace = None;
        Self { io, heads, grace }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for HalfClose<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let (this, before) = (self.get_mut(), buf.filled().len());
        ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
        if buf.filled().len() == before && this.heads.is_sending_page() {
            let begin = || Box::pin(clock::sleep(GRACE));
            ready!(this.grace.get_or_insert_with(begin).as_mut().poll(cx));
        }
        Poll::Ready(Ok(()))
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for HalfClose<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = ready!(Pin::new(&mut self.io).poll_write(cx, bytes));
        if self.grace.take().is_some() {
            // The next read begins a new period.
            cx.waker().wake_by_ref();
        }
        Poll::Ready(written)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}
