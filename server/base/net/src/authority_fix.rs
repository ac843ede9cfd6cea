//! Replaces invalid `:authority` headers before hyper sees them: see [`authority`].

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use bytes::{Buf as _, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use super::{
    authority,
    frames::{HEAD_BYTES, HEADERS, Head, Opening, Preface},
};

/// Longer HEADERS frames are passed on unchanged: h2 refuses them.
const HEADERS_BYTES_MAX: usize = 16 << 10;

/// A stream whose HEADERS frames are corrected while they are read.
pub(super) struct AuthorityFix<S> {
    io: S,
    reading: Reading,
    /// An incomplete HEADERS frame, or the first bytes of a frame whose type is not known yet.
    held: BytesMut,
    /// How many bytes of `held` are complete and can be passed on.
    complete_bytes: usize,
}

enum Reading {
    Preface(Preface),
    /// Inside a frame that needs no correction, with this many bytes still to come.
    Frames {
        bytes_left: usize,
    },
    /// Not HTTP/2.
    Anything,
}

impl<S> AuthorityFix<S> {
    pub(super) fn new(io: S) -> Self {
        Self {
            io,
            reading: Reading::Preface(Preface::default()),
            held: BytesMut::new(),
            complete_bytes: 0,
        }
    }
}

impl Reading {
    /// Corrects all complete frames in `bytes` and returns their length. The caller must pass the
    /// remaining bytes again, together with those that follow.
    fn correct(&mut self, bytes: &mut [u8]) -> usize {
        let mut complete = 0;
        if let Self::Preface(preface) = self {
            match preface.advance(bytes) {
                Opening::Begun => return bytes.len(),
                Opening::Http2 { preface_bytes } => {
                    complete = preface_bytes;
                    *self = Self::Frames { bytes_left: 0 };
                }
                Opening::Other => *self = Self::Anything,
            }
        }
        let Self::Frames { bytes_left } = self else {
            return bytes.len();
        };
        loop {
            let passed = (*bytes_left).min(bytes.len() - complete);
            *bytes_left -= passed;
            complete += passed;
            let Some((head, rest)) = bytes[complete..].split_first_chunk_mut::<HEAD_BYTES>() else {
                return complete;
            };
            let (head, length) = Head::decode(*head);
            if head.kind == HEADERS && length <= HEADERS_BYTES_MAX {
                let Some(payload) = rest.get_mut(..length) else {
                    return complete;
                };
                authority::correct(head.flags, payload);
            }
            *bytes_left = HEAD_BYTES + length;
        }
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for AuthorityFix<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = &mut *self;
        let start = buf.filled().len();
        loop {
            if this.complete_bytes > 0 {
                let length = this.complete_bytes.min(buf.remaining());
                buf.put_slice(&this.held[..length]);
                this.held.advance(length);
                this.complete_bytes -= length;
                return Poll::Ready(Ok(()));
            }
            ready!(Pin::new(&mut this.io).poll_read(cx, buf))?;
            let come = &mut buf.filled_mut()[start..];
            if come.is_empty() {
                // End of the stream: pass on what is held.
                this.complete_bytes = this.held.len();
                if this.held.is_empty() {
                    return Poll::Ready(Ok(()));
                }
            } else if this.held.is_empty() {
                let complete = this.reading.correct(come);
                this.held.extend_from_slice(&come[complete..]);
                buf.set_filled(start + complete);
                if complete > 0 {
                    return Poll::Ready(Ok(()));
                }
            } else {
                this.held.extend_from_slice(come);
                buf.set_filled(start);
                this.complete_bytes = this.reading.correct(&mut this.held);
            }
        }
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for AuthorityFix<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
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
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, duplex};

    use super::*;
    use crate::frames::{DATA, PREFACE};

    fn frame(kind: u8, payload: &[u8]) -> Vec<u8> {
        let length = payload.len() as u32;
        let head = [&length.to_be_bytes()[1..], &[kind, 0, 0, 0, 0, 1]].concat();
        [&head, payload].concat()
    }

    /// Sends `sent` in pieces of `piece_bytes` and returns what the server reads.
    async fn received(sent: &[u8], piece_bytes: usize) -> Vec<u8> {
        let (mut client, server) = duplex(piece_bytes);
        let write = async {
            for piece in sent.chunks(piece_bytes) {
                client.write_all(piece).await.expect("open");
            }
            drop(client);
        };
        let mut received = Vec::new();
        let mut server = AuthorityFix::new(server);
        let (read, ()) = tokio::join!(server.read_to_end(&mut received), write);
        read.expect("no error");
        received
    }

    #[tokio::test]
    async fn corrects_requests_in_pieces_of_any_size() {
        let request =
            |authority: &[u8; 2]| frame(HEADERS, &[b"\x82\x41\x02", &authority[..]].concat());
        // The payload of a DATA frame must not be changed, even if it looks like a HEADERS frame.
        let message = frame(DATA, &request(b"a/").repeat(100));
        let conversation = |authority| {
            let request = request(authority);
            let begun = &message[..50];
            [PREFACE, &request, &message, &request, &request, begun].concat()
        };
        let (sent, expected) = (conversation(b"a/"), conversation(b"aa"));
        for piece_bytes in [1, 2, 7, 24, 25, 100, 5000] {
            assert_eq!(
                received(&sent, piece_bytes).await,
                expected,
                "{piece_bytes}"
            );
        }
    }

    #[tokio::test]
    async fn passes_incomplete_frames_and_other_protocols() {
        let headers = frame(HEADERS, b"\x82\x41\x02a/");
        for sent in [
            [PREFACE, &headers[..11]].concat(),
            [PREFACE, &headers[..5]].concat(),
            PREFACE[..9].to_vec(),
            [b"POST / HTTP/1.1\r\n\r\n", &headers[..]].concat(),
            Vec::new(),
        ] {
            for piece_bytes in [1, 5000] {
                assert_eq!(received(&sent, piece_bytes).await, sent);
            }
        }
    }
}
