//! Limits the memory of large requests, from their first bytes until they are answered.
//!
//! A request that does not fit is refused. It cannot wait, because HTTP/2 lets a client send a whole request unasked, so
//! the bytes would only wait in another buffer. A message counts with the length that its prefix announces, because
//! tonic allocates a buffer of that length at once.

use std::{
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::{Context, Poll},
    time::Duration,
};

use quorate_runtime::clock;
use tonic::Status;

/// This much of each request is not counted, so small requests are never refused.
const UNCOUNTED_BYTES: u64 = 32 << 10;

/// A large request fails if no bytes arrive for this time. Otherwise a client that hangs in the middle of a request would
/// occupy the memory of that request for ever.
const PATIENCE: Duration = Duration::from_secs(20);

const STALLED: &str = "quorate: the rest of the request has not arrived in time; send it again";

const REFUSAL: &str = "quorate: no memory for the request; send fewer large requests at once, or raise --memory-limit";

/// The memory that all requests share.
#[derive(Debug)]
pub struct RequestMemory {
    limit_bytes: u64,
    used_bytes: AtomicU64,
    patience: Duration,
}

/// The memory of one request, until this is dropped.
#[derive(Debug)]
pub(super) struct Share {
    memory: Arc<RequestMemory>,
    announced_bytes: AtomicU64,
}

/// The share of a request while its body is read.
pub(super) struct Arrival {
    share: Arc<Share>,
    /// The stall timer, if the request waits for further bytes.
    stall: Option<Pin<Box<clock::Sleep>>>,
}

impl RequestMemory {
    /// A request always fits if it is the only large one.
    pub fn new(limit_bytes: u64) -> Arc<Self> {
        let used_bytes = AtomicU64::new(0);
        Arc::new(Self {
            limit_bytes,
            used_bytes,
            patience: PATIENCE,
        })
    }

    pub(super) fn share(self: &Arc<Self>) -> Arc<Share> {
        Arc::new(Share {
            memory: self.clone(),
            announced_bytes: AtomicU64::new(0),
        })
    }
}

fn counted(announced_bytes: u64) -> u64 {
    announced_bytes.saturating_sub(UNCOUNTED_BYTES)
}

impl Share {
    fn add(&self, bytes: u64) -> Result<(), Status> {
        let before = self.announced_bytes.fetch_add(bytes, Relaxed);
        let (own, more) = (
            counted(before + bytes),
            counted(before + bytes) - counted(before),
        );
        if more == 0 {
            return Ok(());
        }
        let used = self.memory.used_bytes.fetch_add(more, Relaxed) + more;
        match used <= self.memory.limit_bytes.max(own) {
            true => Ok(()),
            false => Err(Status::resource_exhausted(REFUSAL)),
        }
    }
}

impl Arrival {
    pub(super) fn new(share: Arc<Share>) -> Self {
        Self { share, stall: None }
    }

    /// Call this when a part of the body has arrived. The messages that begin in the part have `announced_bytes`.
    pub(super) fn advance(&mut self, announced_bytes: u64) -> Result<(), Status> {
        self.stall = None;
        self.share.add(announced_bytes)
    }

    /// Call this when no further bytes of the body are available. Returns an error if a large request has stalled. Otherwise
    /// the stall timer wakes the task for the next check.
    pub(super) fn wait(&mut self, context: &mut Context<'_>) -> Result<(), Status> {
        if counted(self.share.announced_bytes.load(Relaxed)) == 0 {
            return Ok(());
        }
        let begin = || Box::pin(clock::sleep(self.share.memory.patience));
        match self.stall.get_or_insert_with(begin).as_mut().poll(context) {
            Poll::Pending => Ok(()),
            Poll::Ready(()) => Err(Status::unavailable(STALLED)),
        }
    }
}

impl fmt::Debug for Arrival {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.share.fmt(formatter)
    }
}

impl Drop for Share {
    fn drop(&mut self) {
        let own = counted(*self.announced_bytes.get_mut());
        if own > 0 {
            self.memory.used_bytes.fetch_sub(own, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_request_is_refused_only_while_others_use_the_memory() {
        let memory = RequestMemory::new(100);
        let (first, second) = (memory.share(), memory.share());
        assert!(first.add(UNCOUNTED_BYTES + 200).is_ok(), "it is alone");
        assert!(second.add(UNCOUNTED_BYTES).is_ok(), "it is small");
        assert!(second.add(1).is_err());
        drop(first);
        assert!(memory.share().add(UNCOUNTED_BYTES + 99).is_ok());
        drop(second);
        assert_eq!(memory.used_bytes.load(Relaxed), 0);
    }

    #[cfg(not(madsim))]
    #[tokio::test]
    async fn a_large_request_fails_when_its_bytes_stop() {
        let mut memory = RequestMemory::new(100);
        Arc::get_mut(&mut memory).unwrap().patience = Duration::from_millis(200);
        let mut arrival = Arrival::new(memory.share());
        let mut wait_after = async |announced_bytes: Option<u64>| {
            clock::sleep(Duration::from_millis(250)).await;
            if let Some(bytes) = announced_bytes {
                arrival.advance(bytes).unwrap();
            }
            arrival.wait(&mut Context::from_waker(std::task::Waker::noop()))
        };
        for part in [Some(UNCOUNTED_BYTES), None, Some(1), Some(0)] {
            assert!(wait_after(part).await.is_ok(), "it is small, or goes on");
        }
        assert_eq!(wait_after(None).await.unwrap_err().message(), STALLED);
    }
}
