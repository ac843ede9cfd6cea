//! Closes HTTP/1.1 connections that have sent half a request. hyper has a time limit for the head of a request,
//! but that alone would also close idle connections, which etcd keeps.

use std::{
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll, ready},
    time::{Duration, Instant},
};

use hyper::rt;
use quorate_runtime::clock;

/// hyper's timer for the heads of the requests of one connection. It expires only after a request has begun.
#[derive(Clone, Default)]
pub(super) struct HeadTimer {
    /// Whether the client has sent anything since the last response.
    has_begun: Arc<AtomicBool>,
}

impl HeadTimer {
    pub(super) fn note_read(&self) {
        self.has_begun.store(true, Relaxed);
    }

    pub(super) fn note_write(&self) {
        self.has_begun.store(false, Relaxed);
    }
}

impl rt::Timer for HeadTimer {
    fn sleep(&self, period: Duration) -> Pin<Box<dyn rt::Sleep>> {
        Box::pin(HeadWait {
            timer: self.clone(),
            period,
            sleep: Box::pin(clock::sleep(period)),
            had_begun: false,
        })
    }

    fn sleep_until(&self, deadline: Instant) -> Pin<Box<dyn rt::Sleep>> {
        self.sleep(
            deadline
                .saturating_duration_since(self.now())
                .max(PERIOD_MIN),
        )
    }

    fn now(&self) -> Instant {
        clock::now().into_std()
    }
}

/// Keeps an idle connection from checking all the time if its deadline has passed already.
const PERIOD_MIN: Duration = Duration::from_millis(100);

/// Ends when a request has been incomplete for a whole period.
struct HeadWait {
    timer: HeadTimer,
    period: Duration,
    sleep: Pin<Box<clock::Sleep>>,
    /// Whether the request had begun at the start of this period.
    had_begun: bool,
}

impl Future for HeadWait {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<()> {
        loop {
            ready!(self.sleep.as_mut().poll(cx));
            if self.had_begun {
                return Poll::Ready(());
            }
            self.had_begun = self.timer.has_begun.load(Relaxed);
            self.sleep = Box::pin(clock::sleep(self.period));
        }
    }
}

impl rt::Sleep for HeadWait {}
