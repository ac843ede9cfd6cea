//! Limits the memory of large requests, from their first bytes until they are answered.
//!
//! A request that does not fit is refused. It cannot wait, because HTTP/2 lets a client send a whole request unasked, so
//! the bytes would only wait in another buffer. Only bytes that have arrived count, so a client cannot occupy memory by
//! announcing a large message.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use tonic::Status;

/// This much of each request is not counted, so small requests are never refused.
const UNCOUNTED_BYTES: u64 = 32 << 10;

const REFUSAL: &str = "quorate: no memory for the request; send fewer large requests at once, or raise --memory-limit";

/// The memory that all requests share.
#[derive(Debug)]
pub struct RequestMemory {
    limit_bytes: u64,
    used_bytes: AtomicU64,
}

/// The memory of one request, until this is dropped.
#[derive(Debug)]
pub(super) struct Share {
    memory: Arc<RequestMemory>,
    received_bytes: AtomicU64,
}

impl RequestMemory {
    /// A request always fits if it is the only large one.
    pub fn new(limit_bytes: u64) -> Arc<Self> {
        let used_bytes = AtomicU64::new(0);
        Arc::new(Self {
            limit_bytes,
            used_bytes,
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
}
