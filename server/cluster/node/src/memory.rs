//! Limits the memory for requests and responses, so that clients cannot make the process run out of it.

mod loans;

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use quorate_net::{RequestMemory, Steps, WeakSteps};
use quorate_runtime::clock;
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore};

use self::loans::Loans;

/// How long a request waits for memory before it fails.
const WAIT_MAX: Duration = Duration::from_secs(2);

/// If memory is needed, responses are discarded that the client has not read for this time.
const IDLE_MAX: Duration = Duration::from_secs(5);

/// Maximum number of snapshots that are sent at a time. They do not count against the limit, so that they
/// do not delay other responses.
const SNAPSHOTS_MAX: usize = 4;

/// A snapshot that is not read ends after [`IDLE_MAX`] if another one needs its turn, and otherwise after this time.
/// It keeps old keys and values from being freed.
const SNAPSHOT_IDLE_MAX: Duration = Duration::from_secs(300);

/// The part of the limit that responses may use in any case, even if the state needs the rest (1/4).
const RESPONSES_DIVISOR: u64 = 4;

/// The part of the limit that large requests may use (1/8), and its minimum. A waiting write is in memory about twice: as
/// it was received, and as a log entry.
const REQUESTS_DIVISOR: u64 = 8;
const REQUESTS_BYTES_MIN: u64 = 16 << 20;

/// Connections may hold 1/16 of `--memory-limit` in large buffers that their clients have not read yet.
const LOANS_DIVISOR: u64 = 16;

/// The part of `--memory-limit` that the state does not need. Clones share it.
#[derive(Clone, Debug)]
pub struct Memory(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    limit_bytes: u64,
    requests: Arc<RequestMemory>,
    loans: Loans,
    /// For large responses, which must wait for it.
    reserved_bytes: AtomicU64,
    /// For small responses, which need not.
    taken_bytes: AtomicU64,
    /// Size of all responses. Their keys and values are usually part of the state, but remain in memory
    /// when they are replaced there.
    unsent_bytes: AtomicU64,
    released: Notify,
    snapshots: Arc<Semaphore>,
    /// Notified when a snapshot finds no turn.
    snapshot_waits: Notify,
    /// Responses that are being sent, and some that were.
    sending: Mutex<Vec<WeakSteps>>,
}

/// Memory for a response, until this is dropped.
#[derive(Debug)]
pub struct Reservation {
    memory: Memory,
    bytes: u64,
    is_small: bool,
    /// Size of the response.
    unsent_bytes: u64,
}

impl Memory {
    pub(crate) fn new(limit_bytes: u64) -> Self {
        Self(Arc::new(Inner {
            limit_bytes,
            requests: RequestMemory::new(REQUESTS_BYTES_MIN.max(limit_bytes / REQUESTS_DIVISOR)),
            loans: Loans::new(limit_bytes / LOANS_DIVISOR),
            reserved_bytes: AtomicU64::new(0),
            taken_bytes: AtomicU64::new(0),
            unsent_bytes: AtomicU64::new(0),
            released: Notify::new(),
            snapshot_waits: Notify::new(),
            snapshots: Arc::new(Semaphore::new(SNAPSHOTS_MAX)),
            sending: Mutex::default(),
        }))
    }

    /// Reserves memory for a large response while the state has `state_bytes`. If there is not enough,
    /// discards responses that are not read, and waits for a moment. Returns `None` if there is still
    /// too little afterwards.
    pub async fn reserve(&self, bytes: u64, state_bytes: u64) -> Option<Reservation> {
        if let Some(reservation) = self.try_reserve(bytes, state_bytes) {
            return Some(reservation);
        }
        self.discard_idle();
        let reserved = async {
            loop {
                let released = self.0.released.notified();
                if let Some(reservation) = self.try_reserve(bytes, state_bytes) {
                    return reservation;
                }
                released.await;
            }
        };
        Box::pin(clock::timeout(WAIT_MAX, reserved)).await.ok()
    }

    /// A large response always fits if it is the only one.
    fn try_reserve(&self, bytes: u64, state_bytes: u64) -> Option<Reservation> {
        let limit = self.0.limit_bytes;
        let max = limit
            .saturating_sub(state_bytes)
            .max(limit / RESPONSES_DIVISOR);
        let max = max.saturating_sub(self.taken_bytes() + self.0.loans.lent_bytes());
        let add = |reserved: u64| {
            let sum = reserved.saturating_add(bytes);
            (reserved == 0 || sum <= max).then_some(sum)
        };
        let reserved = self.0.reserved_bytes.fetch_update(Relaxed, Relaxed, add);
        reserved.ok().map(|_| Reservation {
            memory: self.clone(),
            bytes,
            is_small: false,
            unsent_bytes: 0,
        })
    }

    /// Takes memory for a small response, even if there is not enough.
    pub fn take(&self, bytes: u64) -> Reservation {
        let taken = self.0.taken_bytes.fetch_add(bytes, Relaxed);
        if taken.saturating_add(bytes) > self.0.limit_bytes / RESPONSES_DIVISOR {
            self.discard_idle();
        }
        Reservation {
            memory: self.clone(),
            bytes,
            is_small: true,
            unsent_bytes: 0,
        }
    }

    /// Waits until another snapshot may be sent. Returns `None` after a while.
    pub async fn snapshot(&self) -> Option<OwnedSemaphorePermit> {
        if self.0.snapshots.available_permits() == 0 {
            self.0.snapshot_waits.notify_waiters();
        }
        let turn = self.0.snapshots.clone().acquire_owned();
        clock::timeout(WAIT_MAX, turn).await.ok()?.ok()
    }

    /// Returns when a snapshot that is not read from now on has to end.
    pub async fn snapshot_expires(&self) {
        clock::sleep(IDLE_MAX).await;
        let _ = clock::timeout(
            SNAPSHOT_IDLE_MAX - IDLE_MAX,
            self.0.snapshot_waits.notified(),
        )
        .await;
    }

    /// Remembers a response, because it may have to be discarded.
    pub fn note(&self, steps: &Steps) {
        let mut sending = self
            .0
            .sending
            .lock()
            .expect("no holder of this lock panics");
        if sending.len() == sending.capacity() {
            sending.retain(WeakSteps::is_open);
        }
        sending.push(steps.downgrade());
    }

    /// Returns the buffers in which a connection gets this part of a response.
    pub fn hand_over(&self, part: Bytes) -> impl Iterator<Item = Bytes> + use<> {
        self.0.loans.hand_over(part)
    }

    fn discard_idle(&self) {
        let sending = self
            .0
            .sending
            .lock()
            .expect("no holder of this lock panics");
        sending.iter().for_each(|steps| steps.discard(IDLE_MAX));
    }

    /// The memory for large requests, which all client ports share.
    pub fn requests(&self) -> Arc<RequestMemory> {
        self.0.requests.clone()
    }

    /// The value of `--memory-limit`.
    pub fn limit_bytes(&self) -> u64 {
        self.0.limit_bytes
    }

    /// Memory that is reserved for large responses.
    pub fn reserved_bytes(&self) -> u64 {
        self.0.reserved_bytes.load(Relaxed)
    }

    /// Memory of small responses.
    pub fn taken_bytes(&self) -> u64 {
        self.0.taken_bytes.load(Relaxed)
    }
}

impl Reservation {
    /// Adapts this to what a response of `unsent_bytes` needs.
    pub fn adapt(&mut self, bytes: u64, unsent_bytes: u64) {
        self.used().fetch_add(bytes, Relaxed);
        self.release(self.bytes);
        self.bytes = bytes;
        self.unsent_bytes = unsent_bytes;
        let inner = &self.memory.0;
        let unsent = inner.unsent_bytes.fetch_add(unsent_bytes, Relaxed);
        if unsent.saturating_add(unsent_bytes) > inner.limit_bytes {
            self.memory.discard_idle();
        }
    }

    fn used(&self) -> &AtomicU64 {
        match self.is_small {
            true => &self.memory.0.taken_bytes,
            false => &self.memory.0.reserved_bytes,
        }
    }

    fn release(&self, bytes: u64) {
        self.used().fetch_sub(bytes, Relaxed);
        self.memory.0.released.notify_waiters();
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        let unsent = &self.memory.0.unsent_bytes;
        unsent.fetch_sub(self.unsent_bytes, Relaxed);
        self.release(self.bytes);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: u64 = 400;

    #[test]
    fn a_large_response_waits_until_another_is_sent() {
        let memory = Memory::new(LIMIT);
        let reserve = |bytes| memory.try_reserve(bytes, 0);
        let mut first = reserve(2 * LIMIT).expect("it is the only one");
        assert!(reserve(1).is_none());
        first.adapt(LIMIT - 1, 0);
        let second = reserve(1).expect("there is enough now");
        assert!(reserve(1).is_none());
        drop((first, second));
        assert_eq!(memory.reserved_bytes(), 0);
    }

    #[test]
    fn small_responses_do_not_wait_but_count() {
        let memory = Memory::new(LIMIT);
        let large = memory.try_reserve(LIMIT - 100, 0);
        let small = memory.take(100);
        assert!(memory.try_reserve(1, 0).is_none());
        let another = memory.take(100);
        drop(small);
        assert!(memory.try_reserve(1, 0).is_none());
        drop(another);
        assert!(memory.try_reserve(1, 0).is_some());
        drop(large);
        assert_eq!((memory.reserved_bytes(), memory.taken_bytes()), (0, 0));
    }

    #[test]
    fn the_state_leaves_a_part_for_responses() {
        let memory = Memory::new(LIMIT);
        let reserve = |bytes, state| memory.try_reserve(bytes, state);
        let first = reserve(100, u64::MAX);
        assert!(first.is_some() && reserve(1, u64::MAX).is_none());
        assert!(reserve(200, 100).is_some());
    }
}
