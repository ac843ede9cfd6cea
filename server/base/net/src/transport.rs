//! A connection with or without TLS.

use std::{
    cell::RefCell,
    io,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};

use quorate_tls::describe;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::TlsStream;

use super::{endpoint::Endpoint, peeked::Peeked};

/// Largest plaintext of a TLS record in bytes (RFC 8446, section 5.1).
const RECORD_BYTES_MAX: usize = 16 << 10;

thread_local! {
    /// Decrypted data is read into this buffer and then copied to the reader's. The TLS library
    /// fills the buffer that it writes to with zeros. For the whole buffer of the reader this would
    /// take longer than the copy, and every idle connection would keep the memory of its buffer.
    static PLAINTEXT: RefCell<Vec<u8>> = RefCell::new(vec![0; RECORD_BYTES_MAX]);
}

/// A connection after its TLS handshake, if there is one. Like [`Socket`](super::socket::Socket),
/// it does not report support for vectored writes.
pub(super) enum Transport<S> {
    Plain(S),
    /// A connection without TLS whose first bytes were inspected.
    Peeked(Peeked<S>),
    Tls(Box<Session<S>>),
}

/// The common name of a client's certificate, which has been verified. Requests have it as an
/// extension if the port uses it as a user name (`--client-cert-auth`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommonName(pub Arc<str>);

/// A connection with TLS.
pub(super) struct Session<S> {
    pub(super) stream: TlsStream<Peeked<S>>,
    /// The other end if this one is the client.
    pub(super) server: Option<Endpoint>,
}

impl<S> Transport<S> {
    /// Whether the other end has shown a certificate.
    pub(super) fn has_certificate(&self) -> bool {
        matches!(self, Self::Tls(it) if it.stream.get_ref().1.peer_certificates().is_some())
    }
}

impl<S> Session<S> {
    fn describe_error(&self, error: io::Error) -> io::Error {
        let Some(reason) = describe(&error) else {
            return error;
        };
        if let Some(server) = &self.server {
            server.refuses(&reason);
        }
        io::Error::new(error.kind(), reason)
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncRead for Transport<S> {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Peeked(stream) => Pin::new(stream).poll_read(cx, buf),
            Self::Tls(session) => PLAINTEXT.with_borrow_mut(|plaintext| {
                let length = buf.remaining().min(RECORD_BYTES_MAX);
                let mut part = ReadBuf::new(&mut plaintext[..length]);
                let read = ready!(Pin::new(&mut session.stream).poll_read(cx, &mut part));
                read.map_err(|error| session.describe_error(error))?;
                buf.put_slice(part.filled());
                Poll::Ready(Ok(()))
            }),
        }
    }
}

impl<S: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Transport<S> {
    fn poll_write(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(cx, buf),
            Self::Peeked(stream) => Pin::new(stream).poll_write(cx, buf),
            Self::Tls(session) => Pin::new(&mut session.stream).poll_write(cx, buf),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(cx),
            Self::Peeked(stream) => Pin::new(stream).poll_flush(cx),
            Self::Tls(session) => Pin::new(&mut session.stream).poll_flush(cx),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Peeked(stream) => Pin::new(stream).poll_shutdown(cx),
            Self::Tls(session) => Pin::new(&mut session.stream).poll_shutdown(cx),
        }
    }
}
