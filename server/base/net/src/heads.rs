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
pub(super) struct HeadTimer(Arc<Progress>);

#[derive(Default)]
struct Progress {
    /// Whether the client has sent anything since the last response.
    has_begun: AtomicBool,
    /// Whether a page is being sent. This ends when hyper waits for the next head.
    is_sending_page: AtomicBool,
}

impl HeadTimer {
    pub(super) fn note_read(&self) {
        self.0.has_begun.store(true, Relaxed);
    }

    pub(super) fn note_write(&self) {
        self.0.has_begun.store(false, Relaxed);
    }

    /// Notes that the current request only fetches a page.
    pub(super) fn note_page(&self) {
        self.0.is_sending_page.store(true, Relaxed);
    }

    pub(super) fn is_sending_page(&self) -> bool {
        self.0.is_sending_page.load(Relaxed)
    }
}

impl rt::Timer for HeadTimer {
    fn sleep(&self, period: Duration) -> Pin<Box<dyn rt::Sleep>> {
        self.0.is_sending_page.store(false, Relaxed);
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

/// Shortest interval between two checks of a connection. Without it, an idle connection whose deadline has passed
/// would be checked in a busy loop.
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
            self.had_begun = self.timer.0.has_begun.load(Relaxed);
            self.sleep = Box::pin(clock::sleep(self.period));
        }
    }
}

impl rt::Sleep for HeadWait {}

#[cfg(all(test, not(madsim)))]
mod tests {
    use std::net::SocketAddr;

    use quorate_runtime::task::{self, Workers};
    use tokio::{
        io::{AsyncReadExt as _, AsyncWriteExt as _},
        net::TcpStream,
    };

    use super::*;
    use crate::{Listener, PortSignals, ServeOptions, Services, serve};

    const REQUEST: &[u8] = b"GET / HTTP/1.1\r\nHost: quorate\r\n\r\n";

    async fn ask(stream: &mut TcpStream) {
        stream.write_all(REQUEST).await.expect("it is open");
        let mut response = Vec::new();
        while !response.ends_with(b"\r\n\r\n") {
            response.push(stream.read_u8().await.expect("a response"));
        }
    }

    #[tokio::test]
    async fn half_a_request_is_closed_and_an_idle_connection_is_not() {
        let listener = Listener::bind(SocketAddr::from(([127, 0, 0, 1], 0))).await;
        let listener = listener.expect("a free port");
        let addr = listener.local_addr().tcp().expect("not a Unix socket");
        let services = Arc::new(Services::new(Arc::default(), axum::Router::new()));
        let options = ServeOptions {
            head_timeout: PERIOD_MIN,
            ..ServeOptions::default()
        };
        let signals = PortSignals::default();
        task::spawn(serve(
            listener,
            services,
            Workers::current(),
            signals,
            options,
        ));

        let mut idle = TcpStream::connect(addr).await.expect("connect");
        ask(&mut idle).await;
        for whole_requests in [0, 1] {
            let mut half = TcpStream::connect(addr).await.expect("connect");
            for _ in 0..whole_requests {
                ask(&mut half).await;
            }
            half.write_all(&REQUEST[..20]).await.expect("it is open");
            let closed = clock::timeout(Duration::from_secs(60), half.read_u8()).await;
            closed.expect("in time").expect_err("it is closed");
        }
        ask(&mut idle).await;
    }
}
