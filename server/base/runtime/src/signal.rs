//! A flag that can be set once and that many tasks can wait for.

use std::{
    future::poll_fn,
    pin::pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::Poll,
};

use crate::Changes;

/// A one-time signal, for example to stop a server. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct Signal(Arc<Inner>);

#[derive(Debug, Default)]
struct Inner {
    raised: AtomicBool,
    changes: Changes,
}

impl Signal {
    /// Creates a signal that is not raised.
    pub fn new() -> Self {
        Self::default()
    }

    /// Raises the signal. Further calls have no effect.
    pub fn raise(&self) {
        self.0.raised.store(true, Ordering::Release);
        self.0.changes.announce();
    }

    /// Whether the signal has been raised.
    pub fn is_raised(&self) -> bool {
        self.0.raised.load(Ordering::Acquire)
    }

    /// Waits until the signal is raised. Returns immediately if it already is.
    pub async fn raised(&self) {
        let is_raised = || self.is_raised().then_some(());
        self.0.changes.until(is_raised).await;
    }

    /// Returns the result of `future`, or `None` if the signal is raised before.
    pub async fn unless_raised<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        let (mut raised, mut future) = (pin!(self.raised()), pin!(future));
        poll_fn(|context| match raised.as_mut().poll(context) {
            Poll::Ready(()) => Poll::Ready(None),
            Poll::Pending => future.as_mut().poll(context).map(Some),
        })
        .await
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn wakes_current_and_later_waiters() {
        let signal = Signal::new();
        let mut before = Box::pin(signal.raised());
        assert_eq!(before.as_mut().now_or_never(), None);
        signal.clone().raise();
        assert_eq!(before.now_or_never(), Some(()));
        assert_eq!(signal.raised().now_or_never(), Some(()));
    }

    #[test]
    fn interrupts_a_future() {
        let signal = Signal::new();
        let ready = signal.unless_raised(std::future::ready(1));
        assert_eq!(ready.now_or_never(), Some(Some(1)));
        let mut pending = Box::pin(signal.unless_raised(std::future::pending::<()>()));
        assert_eq!(pending.as_mut().now_or_never(), None);
        signal.raise();
        assert_eq!(pending.now_or_never(), Some(None));
    }
}
