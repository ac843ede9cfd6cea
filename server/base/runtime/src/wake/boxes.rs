//! The outbox and the inbox of each thread.

use std::{
    cell::RefCell,
    mem,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, Wake, Waker},
};

use pin_project_lite::pin_project;
use tokio::sync::Notify;

use super::{Mutex, MutexGuard, thread_local};

thread_local! {
    /// The boxes of this thread, while it executes [`run`].
    static HERE: RefCell<Option<Arc<Boxes>>> = RefCell::default();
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
    HERE.with(|here| here.replace(Some(boxes.0.clone())));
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
    let home = HERE.with(|here| here.borrow().clone())?;
    let waker = waker.clone();
    Some(Arc::new(Task { waker, home }).into())
}
