//! Drops large values on one long-lived thread, because freeing them would delay requests.

use std::time::Duration;

use tokio::sync::mpsc;

use crate::{
    clock::{self, Instant},
    task,
};

/// Delay before a large value is dropped. Longer than any request holds a reference to a part of
/// it.
const DROP_DELAY: Duration = Duration::from_secs(1);

/// Maximum number of values that wait. If half of the queue is used, they are dropped without the delay.
const QUEUE_MAX: usize = 64;

/// How often the thread checks the length of its queue during the delay.
const QUEUE_POLL: Duration = Duration::from_millis(10);

/// A value, and when to drop it.
type Garbage = (Instant, Box<dyn Send>);

/// The queue of the thread. The thread ends when this is dropped, or with its group.
pub(crate) struct Bin(mpsc::Sender<Garbage>);

/// Drops a large value on another thread, after a delay. Without the delay, a request that holds a
/// reference to a part of the value could be the last owner of this part, and would have to free
/// it. If that thread does not keep up, the caller drops the value itself.
pub fn drop_in_background<T: Send + 'static>(value: T) {
    with_bin(Box::new(value));
}

/// Each member inside a process has its own thread, so that its files are closed when it is killed.
#[cfg(not(madsim))]
fn with_bin(value: Box<dyn Send>) {
    static OF_PROCESS: std::sync::OnceLock<Bin> = std::sync::OnceLock::new();
    let group = crate::group::current();
    let bin = group.as_ref().map_or(&OF_PROCESS, |group| group.bin());
    bin.get_or_init(Bin::start).put(value);
}

/// All simulated members share the statics of one process, and a task costs nothing.
#[cfg(madsim)]
fn with_bin(value: Box<dyn Send>) {
    Bin::start().put(value);
}

impl Bin {
    fn start() -> Self {
        let (bin, queue) = mpsc::channel(QUEUE_MAX);
        if let Err(error) = task::spawn_thread("drop", || empty(queue)) {
            tracing::warn!(
                code = "thread-not-started",
                %error,
                "cannot start a thread to drop large values"
            );
        }
        Self(bin)
    }

    fn put(&self, value: Box<dyn Send>) {
        drop(self.0.try_send((clock::now() + DROP_DELAY, value)));
    }
}

async fn empty(mut queue: mpsc::Receiver<Garbage>) {
    task::lower_priority();
    while let Some((due, value)) = queue.recv().await {
        while clock::now() < due && queue.len() < QUEUE_MAX / 2 {
            // Nothing is added to a closed queue.
            match queue.is_closed() {
                true => clock::sleep_until(due).await,
                false => clock::sleep(QUEUE_POLL).await,
            }
        }
        drop(value);
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::{collections::BTreeSet, sync::mpsc, thread};

    use super::*;

    /// Reports the thread that drops it.
    struct Tracked(mpsc::Sender<(Option<String>, thread::ThreadId)>);

    impl Drop for Tracked {
        fn drop(&mut self) {
            let thread = thread::current();
            let _ = self.0.send((thread.name().map(str::to_owned), thread.id()));
        }
    }

    #[test]
    fn one_thread_drops_all_values_that_the_caller_does_not() {
        const VALUES: usize = 10 * QUEUE_MAX;
        let (report, dropped) = mpsc::channel();
        (0..VALUES).for_each(|_| drop_in_background(Tracked(report.clone())));
        drop(report);
        let threads: Vec<_> = dropped.iter().collect();
        assert_eq!(threads.len(), VALUES);
        let others = threads.iter().filter(|it| it.1 != thread::current().id());
        let others: BTreeSet<_> = others.map(|it| format!("{it:?}")).collect();
        assert_eq!(others.len(), 1, "{others:?}");
    }
}
