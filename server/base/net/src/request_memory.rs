//! Limits the memory of large requests, from their first bytes until they are answered.
//!
//! A request that does not fit is refused. It cannot wait, because HTTP/2 lets a client send a whole request unasked, so
//! the bytes would only wait in another buffer. Only bytes that have arrived count, so a client cannot occupy memory by
//! announcing a large message.

use std::{
    fmt,
    pin::Pin,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    task::Context,
    time::Duration,
};

use quorate_runtime::clock;
use tonic::Status;

/// This much of each request is not counted, so small requests are never refused.
const UNCOUNTED_BYTES: u64 = 32 << 10;

/// The stall timer. A large request fails if no bytes arrive between the start and the end of this timer. Without the
/// timer, a client that hangs in the middle of a request would occupy the memory of that request for ever.
const PATIENCE: Duration = Duration::from_secs(15);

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
    received_bytes: AtomicU64,
}

/// The share of a request while its body is read.
pub(super) struct Arrival {
    pub(super) share: Arc<Share>,
    /// The number of counted bytes when the stall timer was started, and that timer.
    period: Option<(u64, Pin<Box<clock::Sleep>>)>,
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
            received_bytes: AtomicU64::new(0),
        })
    }
}

fn counted(received_bytes: u64) -> u64 {
    received_bytes.saturating_sub(UNCOUNTED_BYTES)
}

impl Share {
    /// Counts bytes that have arrived.
    pub(super) fn add(&self, bytes: u64) -> Result<(), Status> {
        let before = self.received_bytes.fetch_add(bytes, Relaxed);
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
        let period = None;
        Self { share, period }
    }

    /// Call this when no further bytes of the body are available. Returns an error if a large request has stalled. Otherwise
    /// the stall timer wakes the task for the next check.
    pub(super) fn wait(&mut self, context: &mut Context<'_>) -> Result<(), Status> {
        let bytes = counted(self.share.received_bytes.load(Relaxed));
        if bytes == 0 {
            return Ok(());
        }
        let begin = || (bytes, Box::pin(clock::sleep(self.share.memory.patience)));
        loop {
            let (before, end) = self.period.get_or_insert_with(begin);
            if end.as_mut().poll(context).is_pending() {
                return Ok(());
            } else if *before == bytes {
                return Err(Status::unavailable(STALLED));
            }
            self.period = None;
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
        let own = counted(*self.received_bytes.get_mut());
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
        let mut wait_after = async |bytes| {
            clock::sleep(Duration::from_millis(250)).await;
            arrival.share.add(bytes).unwrap();
            arrival.wait(&mut Context::from_waker(std::task::Waker::noop()))
        };
        for bytes in [UNCOUNTED_BYTES, 0, 1, 1] {
            assert!(wait_after(bytes).await.is_ok(), "it is small, or goes on");
        }
        assert_eq!(wait_after(0).await.unwrap_err().message(), STALLED);
    }
}
