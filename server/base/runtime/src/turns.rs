//! Shares slow work fairly among the connections of clients.
//!
//! Threads for slow work serve one queue, in order. Each connection may have only a few entries in
//! it; the others wait in a queue of their own. So a client with very many requests delays mostly
//! itself, and a request that is cancelled while it waits costs nothing.

use std::{
    cell::RefCell,
    future::Future,
    net::SocketAddr,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll},
};

use pin_project_lite::pin_project;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// How much slow work of one connection may be queued or running.
const AT_ONCE_MAX: usize = 2;

thread_local! {
    /// The connection whose request is being handled at the moment.
    static CURRENT: RefCell<Option<Turns>> = const { RefCell::new(None) };
}

/// The turns of one connection. Clones share them.
#[derive(Clone, Debug)]
pub struct Turns(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    connection: ConnectionId,
    permits: Arc<Semaphore>,
}

/// Identifies a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ConnectionId {
    number: u64,
    /// The address of the client. `None` for Unix sockets.
    pub remote: Option<SocketAddr>,
}

/// Permission to do slow work, until it is dropped.
#[derive(Debug)]
pub struct Turn {
    _permit: Option<OwnedSemaphorePermit>,
}

impl Turns {
    /// Creates the turns of a new connection.
    pub fn new(remote: Option<SocketAddr>) -> Self {
        static CONNECTIONS: AtomicU64 = AtomicU64::new(0);
        let number = CONNECTIONS.fetch_add(1, Relaxed);
        Self(Arc::new(Shared {
            connection: ConnectionId { number, remote },
            permits: Arc::new(Semaphore::new(AT_ONCE_MAX)),
        }))
    }

    /// Runs the code that handles a request of this connection.
    pub fn scope<F: Future>(&self, request: F) -> Scope<F> {
        let turns = Some(self.clone());
        Scope { request, turns }
    }
}

/// Lets a task that handles a request belong to the connection that is being handled at the moment.
pub fn inherit<F: Future>(request: F) -> Scope<F> {
    let turns = CURRENT.with_borrow(Clone::clone);
    Scope { request, turns }
}

/// Returns the connection whose request is being handled, if there is one.
pub fn connection() -> Option<ConnectionId> {
    CURRENT.with_borrow(|turns| Some(turns.as_ref()?.0.connection))
}

/// Waits until the connection whose request is being handled may do slow work. Returns at once if no
/// connection is known, as for work of the member itself.
pub async fn turn() -> Turn {
    let Some(Turns(turns)) = CURRENT.with_borrow(Clone::clone) else {
        return Turn { _permit: None };
    };
    let permit = turns.permits.clone().acquire_owned().await;
    Turn {
        _permit: Some(permit.expect("the semaphore is never closed")),
    }
}

pin_project! {
    /// Future returned by [`Turns::scope`] and [`inherit`].
    #[must_use = "futures do nothing unless polled"]
    pub struct Scope<F> {
        #[pin]
        request: F,
        turns: Option<Turns>,
    }
}

impl<F: Future> Future for Scope<F> {
    type Output = F::Output;

    fn poll(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<F::Output> {
        let this = self.project();
        let outer = CURRENT.replace(this.turns.take());
        let polled = this.request.poll(cx);
        *this.turns = CURRENT.replace(outer);
        polled
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn each_connection_has_its_own_turns() {
        let (busy, other) = (Turns::new(None), Turns::new(None));
        let take = |turns: &Turns| turns.scope(turn()).now_or_never();
        let held: Vec<_> = (0..AT_ONCE_MAX).map(|_| take(&busy)).collect();
        assert!(held.iter().all(Option::is_some));
        assert!(take(&busy).is_none());
        assert!(take(&other).is_some());
        assert!(turn().now_or_never().is_some(), "not part of a request");
        drop(held);
        assert!(take(&busy).is_some());
    }
}
