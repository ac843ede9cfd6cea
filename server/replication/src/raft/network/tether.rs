//! Ends the requests of a call when nobody waits for its answers any more.
//!
//! The connection keeps a stream of requests until it ends. But all streams to a follower take their requests
//! from the same place in openraft. So an old one would send what the current one should, and the leader would
//! wait for answers that it never reads.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    task::{Poll, Waker},
};

use futures_util::{
    Stream, StreamExt as _,
    stream::{self, BoxStream},
};

/// Dropping this drops a stream at once, even if its reader is blocked: the stream may hold a lock.
pub(super) struct Tether<T>(Arc<Mutex<Source<T>>>);

struct Source<T> {
    stream: Option<BoxStream<'static, T>>,
    reader: Option<Waker>,
}

impl<T> Tether<T> {
    /// Also returns the items of `input`, which end with the tether.
    pub(super) fn new<S>(input: S) -> (Self, impl Stream<Item = T> + use<S, T>)
    where
        S: Stream<Item = T> + Send + 'static,
    {
        let source = Arc::new(Mutex::new(Source {
            stream: Some(input.boxed()),
            reader: None,
        }));
        let tether = Self(source.clone());
        let items = stream::poll_fn(move |cx| {
            let Source { stream, reader } = &mut *lock(&source);
            let next = (stream.as_mut()).map_or(Poll::Ready(None), |it| it.poll_next_unpin(cx));
            if next.is_pending() {
                *reader = Some(cx.waker().clone());
            }
            next
        });
        (tether, items)
    }
}

impl<T> Drop for Tether<T> {
    fn drop(&mut self) {
        let mut source = lock(&self.0);
        let (stream, reader) = (source.stream.take(), source.reader.take());
        drop((source, stream));
        reader.into_iter().for_each(Waker::wake);
    }
}

/// After a panic of the stream, it must still be dropped.
fn lock<T>(source: &Mutex<Source<T>>) -> MutexGuard<'_, Source<T>> {
    source.lock().unwrap_or_else(|it| it.into_inner())
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;
    use tokio::sync::mpsc;

    use super::*;

    #[test]
    fn drops_the_stream_without_its_reader() {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let (tether, mut items) = Tether::new(stream::poll_fn(move |cx| receiver.poll_recv(cx)));
        sender.send(1).unwrap();
        sender.send(2).unwrap();
        assert_eq!(items.next().now_or_never(), Some(Some(1)));
        drop(tether);
        assert!(sender.is_closed());
        assert_eq!(items.next().now_or_never(), Some(None));
    }
}
