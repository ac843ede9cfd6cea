//! Passes wake-ups between threads in batches.
//!
//! One sync of the log completes many requests. If tokio woke each of their tasks on its own, each
//! would need a system call. Each response would need a second one: tokio prefers tasks that their
//! own thread has woken, so a connection sends a response before the next one is produced.
//!
//! ```text
//! wake ──▶ outbox of this thread ──▶ inbox of the task's thread ──▶ tokio
//! ```
//!
//! Both boxes are emptied by [`run`], after the tasks that were ready before. There is no timer, so a
//! single request is not delayed. A thread with an outbox must not block until a task has run.
//! Threads without one, such as that of the log, wake tasks directly.

use std::{
    cell::RefCell,
    mem,
    pin::Pin,
    sync::{Arc, Mutex, MutexGuard},
    task::{Context, Poll, Wake, Waker},
};

use pin_project_lite::pin_project;
use tokio::sync::Notify;

thread_local! {
    /// The boxes of this thread, while it executes [`run`].
    static HERE: RefCell<Option<Arc<Boxes>>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct Boxes {
    inbox: Mutex<Vec<Waker>>,
    outbox: Mutex<Vec<Arc<Task>>>,
    /// Notified when a box is no longer empty.
    filled: Notify,
}

struct Task {
    waker: Waker,
    home: Arc<Boxes>,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().expect("no holder of this lock panics")
}

/// Returns whether the item is the first one.
fn add<T>(items: &Mutex<Vec<T>>, item: T) -> bool {
    let mut items = lock(items);
    items.push(item);
    items.len() == 1
}

impl Task {
    /// Returns whether the task's thread must be notified.
    fn deliver(&self) -> bool {
        add(&self.home.inbox, self.waker.clone())
    }
}

impl Wake for Task {
    fn wake(self: Arc<Self>) {
        // The variable is not available while the thread ends.
        let here = HERE.try_with(|here| here.borrow().clone());
        match here.ok().flatten() {
            Some(here) if Arc::ptr_eq(&here, &self.home) => self.waker.wake_by_ref(),
            Some(here) => {
                if add(&here.outbox, self) {
                    here.filled.notify_one();
                }
            }
            None => self.waker.wake_by_ref(),
        }
    }
}

impl Boxes {
    fn empty(&self) {
        let mut sent = mem::take(&mut *lock(&self.outbox));
        // Deliver all before the first thread is woken, because it may take over this core.
        sent.retain(|task| task.deliver());
        for task in sent {
            task.home.filled.notify_one();
        }
        let received = mem::take(&mut *lock(&self.inbox));
        received.into_iter().for_each(Waker::wake);
    }
}

/// Passes on the last wake-ups when the runtime stops.
struct Installed(Arc<Boxes>);

impl Drop for Installed {
    fn drop(&mut self) {
        let _ = HERE.try_with(RefCell::take);
        self.0.empty();
    }
}

/// Passes on the wake-ups from and for this thread. Must be a task of a current-thread runtime.
pub(crate) async fn run() {
    let boxes = Installed(Arc::default());
    HERE.set(Some(boxes.0.clone()));
    loop {
        boxes.0.filled.notified().await;
        boxes.0.empty();
    }
}

pin_project! {
    /// The future of a whole task, which is woken in batches if its thread executes [`run`].
    pub(crate) struct Batched<F> {
        #[pin]
        future: F,
        waker: Option<Waker>,
    }
}

impl<F> Batched<F> {
    pub(crate) fn new(future: F) -> Self {
        let waker = None;
        Self { future, waker }
    }
}

impl<F: Future> Future for Batched<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        // The waker of a task never changes.
        if this.waker.is_none() {
            *this.waker = batched(cx.waker());
        }
        let waker = this.waker.as_ref().unwrap_or(cx.waker());
        this.future.poll(&mut Context::from_waker(waker))
    }
}

fn batched(waker: &Waker) -> Option<Waker> {
    let home = HERE.with_borrow(Clone::clone)?;
    let waker = waker.clone();
    Some(Arc::new(Task { waker, home }).into())
}

#[cfg(test)]
mod tests {
    use std::{num::NonZeroUsize, time::Duration};

    use tokio::sync::{mpsc, oneshot};

    use crate::{clock, task};

    const LIMIT: Duration = Duration::from_secs(60);

    /// Runs a future as a task of a new worker.
    fn on_worker<T: Send + 'static>(
        future: impl Future<Output = T> + Send + 'static,
    ) -> impl Future<Output = T> {
        let workers = task::Workers::start(NonZeroUsize::MIN).unwrap();
        let (done, output) = oneshot::channel();
        workers.spawn_on_next(async { drop(done.send(task::spawn(future).await.unwrap())) });
        async move {
            let _running = workers;
            clock::timeout(LIMIT, output).await.unwrap().unwrap()
        }
    }

    #[tokio::test]
    async fn a_connection_gets_the_responses_of_a_batch_together() {
        let (propose, proposed) = oneshot::channel::<Vec<oneshot::Sender<()>>>();
        let connection = on_worker(async {
            let (respond, mut responses) = mpsc::unbounded_channel();
            let requests = (0..20).map(|_| {
                let ((complete, completed), respond) = (oneshot::channel(), respond.clone());
                task::spawn(async move { respond.send(completed.await) });
                complete
            });
            let requests = requests.collect();
            // Runs after all requests have begun to wait.
            task::spawn(async { propose.send(requests) });
            responses.recv_many(&mut Vec::new(), 100).await
        });
        let requests = proposed.await.unwrap();
        on_worker(async { drop(requests) }).await;
        assert_eq!(connection.await, 20);
    }

    #[tokio::test]
    async fn threads_that_wake_each_other_lose_no_wake_up() {
        let exchange = |to: mpsc::Sender<u32>, mut from: mpsc::Receiver<u32>| async move {
            for number in 0..5000 {
                to.send(number).await.unwrap();
                assert_eq!(from.recv().await, Some(number));
            }
        };
        let (left, right) = (mpsc::channel(1), mpsc::channel(1));
        let one = on_worker(exchange(left.0, right.1));
        let other = on_worker(exchange(right.0, left.1));
        tokio::join!(one, other);
    }
}
