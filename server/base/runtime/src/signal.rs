//! A flag that can be set once and that many tasks can wait for.

use tokio_util::sync::CancellationToken;

/// A one-time signal, for example to stop a server. Clones share the state.
#[derive(Clone, Debug, Default)]
pub struct Signal(CancellationToken);

impl Signal {
    /// Creates a signal that is not raised.
    pub fn new() -> Self {
        Self::default()
    }

    /// Raises the signal. Further calls have no effect.
    pub fn raise(&self) {
        self.0.cancel();
    }

    /// Whether the signal has been raised.
    pub fn is_raised(&self) -> bool {
        self.0.is_cancelled()
    }

    /// Waits until the signal is raised. Returns immediately if it already is.
    pub async fn raised(&self) {
        self.0.cancelled().await;
    }

    /// Returns the result of `future`, or `None` if the signal is raised before.
    pub async fn unless_raised<T>(&self, future: impl Future<Output = T>) -> Option<T> {
        // `run_until_cancelled` would poll the future once more after the signal.
        tokio::select! {
            biased;
            () = self.0.cancelled() => None,
            result = future => Some(result),
        }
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

    #[test]
    fn a_raised_signal_wins_over_a_ready_future() {
        let (signal, other) = (Signal::new(), Signal::new());
        let mut both = Box::pin(signal.unless_raised(other.raised()));
        assert_eq!(both.as_mut().now_or_never(), None);
        other.raise();
        signal.raise();
        assert_eq!(both.now_or_never(), Some(None));
    }
}
