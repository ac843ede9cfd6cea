//! Tasks without which a member must not go on. A panic would otherwise end only the task, and leave
//! a member that answers, but for example expires no leases.

use std::{
    pin::Pin,
    sync::OnceLock,
    task::{Context, Poll},
    thread,
};

static ON_PANIC: OnceLock<fn()> = OnceLock::new();

/// Calls `handler` when a task of [`spawn`](crate::task::spawn), [`spawn_thread`](crate::task::spawn_thread)
/// or [`spawn_on_each`](crate::task::Workers::spawn_on_each) panics. Only the first handler of a
/// process counts.
pub fn on_panic(handler: fn()) {
    ON_PANIC.get_or_init(|| handler);
}

pin_project_lite::pin_project! {
    /// A future whose panic is reported.
    pub(crate) struct Vital<F> {
        #[pin]
        future: F,
    }
}

impl<F> Vital<F> {
    pub(crate) fn new(future: F) -> Self {
        Self { future }
    }
}

impl<F: Future> Future for Vital<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<F::Output> {
        let _polling = Polling;
        self.project().future.poll(context)
    }
}

struct Polling;

impl Drop for Polling {
    fn drop(&mut self) {
        if !thread::panicking() {
            return;
        }
        #[cfg(not(madsim))]
        if let Some(group) = crate::group::current() {
            return group.fail("a background task has panicked".to_owned());
        }
        if let Some(handler) = ON_PANIC.get() {
            handler();
        }
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::sync::Mutex;

    use super::*;
    use crate::task;

    #[tokio::test]
    async fn panics_are_reported_except_in_requests() {
        // Other tests of this process panic, too.
        static THREADS: Mutex<Vec<thread::Thread>> = Mutex::new(Vec::new());
        on_panic(|| THREADS.lock().expect("no panic").push(thread::current()));
        let count = |name: Option<&str>| {
            let threads = THREADS.lock().expect("no panic");
            threads.iter().filter(|it| it.name() == name).count()
        };
        let here = || count(thread::current().name());
        let doomed = || async { panic!("on purpose") };

        task::spawn(async {}).await.expect("no panic");
        assert!(task::spawn_for_request(doomed()).await.is_err());
        assert_eq!(here(), 0);
        assert!(task::spawn(doomed()).await.is_err());
        assert_eq!(here(), 1);
        let thread = task::spawn_thread("vital", doomed).expect("the thread starts");
        assert_eq!(thread.join().await, None::<()>);
        assert_eq!(count(Some("vital")), 1);
    }
}
