//! Tasks and timers for hyper. They use [`quorate_runtime::task`] and [`quorate_runtime::clock`], which the
//! simulator replaces; hyper-util's own implementations would bypass it.

use std::{
    future::Future,
    pin::Pin,
    task::{Context, Poll},
    time::{Duration, Instant},
};

use quorate_runtime::{clock, task, turns};

/// Spawns hyper's tasks on the current runtime. A server's tasks belong to their connection.
#[derive(Clone, Copy, Debug)]
pub(super) struct Executor;

impl<F> hyper::rt::Executor<F> for Executor
where
    F: Future + Send + 'static,
    F::Output: Send + 'static,
{
    fn execute(&self, future: F) {
        task::spawn_for_request(turns::inherit(future));
    }
}

/// Timers on the node's clock.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timer;

impl hyper::rt::Timer for Timer {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Sleep::boxed(clock::sleep(duration))
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Sleep::boxed(clock::sleep_until(clock::Instant::from_std(deadline)))
    }

    fn now(&self) -> Instant {
        clock::now().into_std()
    }
}

/// Wraps a sleep in a type that implements hyper's trait.
struct Sleep(Pin<Box<clock::Sleep>>);

impl Sleep {
    fn boxed(sleep: clock::Sleep) -> Pin<Box<dyn hyper::rt::Sleep>> {
        Box::pin(Self(Box::pin(sleep)))
    }
}

impl Future for Sleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(cx)
    }
}

impl hyper::rt::Sleep for Sleep {}
