//! The fuzz target for the code that inspects and rewrites HTTP/2 frames; see `core/fuzz`.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, Waker},
    time::Duration,
};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::{
    authority_fix::AuthorityFix,
    frames::{HEAD_BYTES, HEADERS, Head, PREFACE},
    ping_limiter::PingLimiter,
};

/// The first byte of `input` is the size of the pieces in which the rest arrives after the preface.
///
/// # Panics
/// The result depends on the pieces, or differs from the input outside of HEADERS frames.
pub fn frames(input: &[u8]) {
    let Some((piece_bytes, frames)) = input.split_first() else {
        return;
    };
    let sent = [PREFACE, frames].concat();
    let client = |piece_bytes| Client {
        rest: &sent,
        piece_bytes,
    };
    let piece_bytes = usize::from(*piece_bytes) + 1;
    let whole = read(AuthorityFix::new(client(sent.len())), sent.len(), false);
    let in_pieces = read(
        AuthorityFix::new(client(piece_bytes)),
        piece_bytes / 2 + 1,
        false,
    );
    assert_eq!(whole, in_pieces);
    assert_eq!(without_headers(&whole), without_headers(&sent));

    thread_local! {
        static RUNTIME: tokio::runtime::Runtime =
            quorate_runtime::task::main_thread().expect("a runtime for timers");
    }
    RUNTIME.with(|runtime| {
        let _entered = runtime.enter();
        let limiter = PingLimiter::new(client(piece_bytes), Some(Duration::from_secs(3600)));
        assert!(sent.starts_with(&read(limiter, sent.len(), true)));
    });
}

/// Reads until the end or an error. `echoes` sends the frames back, as if they were responses.
fn read(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    buffer_bytes: usize,
    echoes: bool,
) -> Vec<u8> {
    let (mut all, mut buffer) = (Vec::new(), vec![0; buffer_bytes]);
    let (mut context, mut echoed) = (Context::from_waker(Waker::noop()), PREFACE.len());
    loop {
        let mut piece = ReadBuf::new(&mut buffer);
        match Pin::new(&mut stream).poll_read(&mut context, &mut piece) {
            Poll::Ready(Ok(())) if !piece.filled().is_empty() => all.extend(piece.filled()),
            _ => return all,
        }
        if let Some(echo) = all.get(echoed..).filter(|_| echoes)
            && let Poll::Ready(Ok(written)) = Pin::new(&mut stream).poll_write(&mut context, echo)
        {
            echoed += written;
        }
    }
}

/// Replaces the payloads of whole HEADERS frames by zeros.
fn without_headers(connection: &[u8]) -> Vec<u8> {
    let (mut bytes, mut start) = (connection.to_vec(), PREFACE.len());
    while let Some(head) = bytes
        .get(start..)
        .and_then(<[u8]>::first_chunk::<HEAD_BYTES>)
    {
        let (head, length) = Head::decode(*head);
        start += HEAD_BYTES + length;
        if let Some(payload) = bytes
            .get_mut(start - length..start)
            .filter(|_| head.kind == HEADERS)
        {
            payload.fill(0);
        }
    }
    bytes
}

/// Sends bytes in pieces, and discards what it receives.
struct Client<'a> {
    rest: &'a [u8],
    piece_bytes: usize,
}

impl AsyncRead for Client<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let length = self
            .rest
            .len()
            .min(self.piece_bytes)
            .min(buffer.remaining());
        buffer.put_slice(&self.rest[..length]);
        self.rest = &self.rest[length..];
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Client<'_> {
    fn poll_write(
        self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(Ok(bytes.len().min(self.piece_bytes)))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn saved_inputs_pass() {
        let saved = concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../../proptest-regressions/fuzz/frames"
        );
        let files = std::fs::read_dir(saved).expect("saved inputs");
        let inputs =
            files.map(|file| std::fs::read(file.expect("listed").path()).expect("readable"));
        assert!(inputs.inspect(|input| super::frames(input)).count() > 0);
    }
}
