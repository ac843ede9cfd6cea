//! Threads that end together, so that a member inside a process can be killed like one with a process of
//! its own.
//!
//! A thread that [`task`](crate::task) starts joins the group of the thread that starts it. When a group
//! ends, all threads first stop polling, and only then drop their tasks. So no task sees that another one
//! has disappeared.

use std::{
    cell::RefCell,
    io,
    pin::Pin,
    sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    thread,
};

use tokio::runtime::Runtime;

use crate::{Signal, garbage::Bin, task, vital::Vital};

thread_local! {
    static CURRENT: RefCell<Option<Group>> = const { RefCell::new(None) };
}

/// Threads that end together. Clones refer to the same ones.
#[derive(Clone, Default)]
pub struct Group(Arc<Shared>);

#[derive(Default)]
struct Shared {
    end: Signal,
    failure: OnceLock<String>,
    polling: Arc<Count>,
    alive: Arc<Count>,
    bin: OnceLock<Bin>,
}

impl Group {
    /// Runs a future on a new thread of this group, with a runtime like that of a main thread.
    ///
    /// # Errors
    /// The thread or its runtime cannot be created.
    pub fn spawn(
        &self,
        name: String,
        future: impl Future<Output = ()> + Send + 'static,
    ) -> io::Result<()> {
        self.clone()
            .start(name, task::main_thread()?, || Vital::new(future))
    }

    /// Ends all threads because of an error. Does not wait for them.
    pub fn fail(&self, reason: String) {
        if !self.0.end.is_raised() {
            self.0.failure.get_or_init(|| reason);
        }
        self.0.end.raise();
    }

    /// The error because of which the group has ended.
    pub fn failure(&self) -> Option<&str> {
        self.0.failure.get().map(String::as_str)
    }

    /// Ends each thread as soon as its task waits, and blocks until all have dropped their tasks. The caller
    /// must not be one of them.
    pub fn kill(&self) {
        self.0.end.raise();
        self.0.alive.wait_for_zero();
    }

    /// The queue of the thread that drops the large values of this group.
    pub(crate) fn bin(&self) -> &OnceLock<Bin> {
        &self.0.bin
    }

    fn start<F: Future<Output = ()>>(
        self,
        name: String,
        runtime: Runtime,
        make_future: impl FnOnce() -> F + Send + 'static,
    ) -> io::Result<()> {
        let (alive, polling) = (self.0.alive.add(), self.0.polling.add());
        let run = move || {
            // These are dropped in reverse order, also after a panic.
            let (_alive, runtime) = (alive, runtime);
            let _inside = runtime.enter();
            CURRENT.set(Some(self.clone()));
            let mut future = Box::pin(make_future());
            if !self.0.end.is_raised() {
                runtime.block_on(self.0.end.unless_raised(&mut future));
            }
            drop(polling);
            if self.0.end.is_raised() {
                self.0.polling.wait_for_zero();
            }
        };
        thread::Builder::new().name(name).spawn(run).map(drop)
    }
}

/// Runs a future on a new thread, which joins the group of this one if there is any.
pub(crate) fn start_thread<F: Future<Output = ()> + 'static>(
    name: String,
    runtime: Runtime,
    make_future: impl FnOnce() -> F + Send + 'static,
) -> io::Result<()> {
    start_boxed(name, runtime, Box::new(|| Box::pin(make_future())))
}

/// Boxed, so that the code of a thread and its runtime is compiled only once.
type MakeFuture = Box<dyn FnOnce() -> Pin<Box<dyn Future<Output = ()>>> + Send>;

fn start_boxed(name: String, runtime: Runtime, make_future: MakeFuture) -> io::Result<()> {
    match current() {
        Some(group) => group.start(name, runtime, make_future),
        None => thread::Builder::new()
            .name(name)
            .spawn(move || runtime.block_on(async { make_future().await }))
            .map(drop),
    }
}

pub(crate) fn current() -> Option<Group> {
    CURRENT.with_borrow(Clone::clone)
}

#[derive(Default)]
struct Count {
    value: Mutex<usize>,
    decreased: Condvar,
}

/// Counts until it is dropped.
struct Counted(Arc<Count>);

impl Count {
    fn value(&self) -> MutexGuard<'_, usize> {
        self.value.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn add(self: &Arc<Self>) -> Counted {
        *self.value() += 1;
        Counted(self.clone())
    }

    fn wait_for_zero(&self) {
        drop(self.decreased.wait_while(self.value(), |it| *it > 0));
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        *self.0.value() -= 1;
        self.0.decreased.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::{future::pending, sync::mpsc};

    use super::*;

    #[test]
    fn a_panic_in_a_task_ends_all_threads_of_its_group() {
        let (group, (held, dropped)) = (Group::default(), mpsc::channel::<()>());
        let main = async move {
            let inner = task::spawn_thread("inner", || async move {
                let _held = held;
                pending::<()>().await;
            });
            task::spawn(async { panic!("on purpose") });
            inner.unwrap().join().await;
        };
        group.spawn("outer".into(), main).unwrap();
        assert!(dropped.recv().is_err());
        group.kill();
        assert_eq!(group.failure(), Some("a background task has panicked"));
    }
}
