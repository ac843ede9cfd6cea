//! Lends openraft's stream of requests to a call.
//!
//! That stream holds a lock while it reads the log, and the next stream to the same follower needs this lock. A call
//! that is stopped by flow control polls its requests no more, so it would block replication and purges even after
//! it was given up.

use std::{
    sync::{Arc, Mutex},
    task::{Poll, Waker},
};

use futures_util::{Stream, StreamExt as _, stream};

/// Passes `requests` to `call`, and drops them together with its answers. For the call, they then end.
pub(super) fn lend<S: Stream + Send + Unpin + 'static, A: Stream>(
    requests: S,
    call: impl FnOnce(stream::BoxStream<'static, S::Item>) -> A,
) -> impl Stream<Item = A::Item> {
    let owner = Arc::new(Mutex::new(Lent {
        requests,
        waiting: None,
    }));
    let lent = Arc::downgrade(&owner);
    let borrowed = stream::poll_fn(move |context| {
        let Some(lent) = lent.upgrade() else {
            return Poll::Ready(None);
        };
        let mut lent = lent.lock().expect("no holder of this lock panics");
        let polled = lent.requests.poll_next_unpin(context);
        lent.waiting = polled.is_pending().then(|| context.waker().clone());
        polled
    });
    call(Box::pin(borrowed)).inspect(move |_| {
        let _kept = &owner;
    })
}

struct Lent<S> {
    requests: S,
    waiting: Option<Waker>,
}

impl<S> Drop for Lent<S> {
    fn drop(&mut self) {
        if let Some(call) = self.waiting.take() {
            call.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::{FutureExt as _, stream::FuturesUnordered};

    use super::*;

    #[test]
    fn a_call_that_was_given_up_holds_no_lock_and_is_woken() {
        let reader = Arc::new(tokio::sync::Mutex::new(()));
        let read = reader
            .clone()
            .lock_owned()
            .then(async |_guard| std::future::pending::<()>().await);
        // Polls only what was woken.
        let mut calls = FuturesUnordered::new();
        let (sender, received) = std::sync::mpsc::channel();
        let answers = lend(read.into_stream().boxed(), |requests| {
            stream::iter(sender.send(requests))
        });
        calls.push(received.recv().unwrap().count());
        assert_eq!(calls.next().now_or_never(), None);
        assert!(reader.try_lock().is_err());

        drop(answers);
        assert!(reader.try_lock().is_ok());
        assert_eq!(calls.next().now_or_never(), Some(Some(0)));
    }
}
