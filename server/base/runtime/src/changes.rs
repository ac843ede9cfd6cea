//! Waiting for a condition that other tasks change.

use tokio::sync::Notify;

/// Announces changes to waiting tasks. They wake up in the order in which they began to wait.
#[derive(Debug, Default)]
pub struct Changes(Notify);

impl Changes {
    /// Wakes all waiting tasks. Call this after the change.
    pub fn announce(&self) {
        self.0.notify_waiters();
    }

    /// Returns a future that completes at the first change after this call, even if it is not
    /// polled before.
    pub fn next(&self) -> impl Future<Output = ()> {
        self.0.notified()
    }

    /// Waits until `check` returns a value. It is called now and after each change.
    pub async fn until<T>(&self, check: impl Fn() -> Option<T>) -> T {
        loop {
            let next = self.next();
            if let Some(result) = check() {
                return result;
            }
            next.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn checks_the_condition_after_each_change() {
        let (changes, value) = (Changes::default(), Cell::new(0));
        let check = || Some(value.get()).filter(|value| *value == 2);
        let mut reached = Box::pin(changes.until(check));
        for expected in [None, None, Some(2)] {
            assert_eq!(reached.as_mut().now_or_never(), expected);
            value.set(value.get() + 1);
            changes.announce();
        }
    }

    #[test]
    fn notices_a_change_before_the_first_poll() {
        let changes = Changes::default();
        let next = changes.next();
        changes.announce();
        assert_eq!(next.now_or_never(), Some(()));
        assert_eq!(changes.next().now_or_never(), None);
    }
}
