//! Memory for sending each line of a stream as one HTTP chunk, since some clients parse chunks instead of lines.
//! A chunk begins with its length, so the whole line is in memory until its client has read it.

use std::{
    net::SocketAddr,
    pin::pin,
    sync::{Arc, Mutex, MutexGuard, Weak},
    time::Duration,
};

use bytes::Bytes;
use quorate_net::Disconnect;
use quorate_runtime::clock::{self, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// While a line waits for memory, clients are disconnected that have not read theirs within this time.
const UNREAD_MAX: Duration = Duration::from_secs(5);

/// How often a waiting line looks for such clients.
const TICK: Duration = Duration::from_millis(250);

/// Upper bound of the size of a line, in relation to its message. The smallest events have about 6.
const JSON_PER_MESSAGE_MAX: usize = 8;

/// The memory for all large lines.
pub(crate) struct Chunks {
    /// Has a permit for each byte.
    free: Arc<Semaphore>,
    bytes_max: u32,
    /// The clients of complete lines, with the time from which they could read them.
    unread: Mutex<Vec<(Instant, Weak<Client>)>>,
}

/// The beginning of a line, and its part of that memory.
pub(crate) struct Chunk {
    json: Vec<u8>,
    memory: OwnedSemaphorePermit,
    client: Arc<Client>,
}

/// The connection of a stream.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) remote: Option<SocketAddr>,
    pub(crate) disconnect: Disconnect,
}

/// What a stream needs for whole chunks.
pub(crate) type Chunking = (Arc<Chunks>, Client);

impl Chunks {
    pub(crate) fn new(bytes_max: u64) -> Self {
        let bytes_max = bytes_max
            .min(Semaphore::MAX_PERMITS as u64)
            .try_into()
            .unwrap_or(u32::MAX);
        Self {
            free: Arc::new(Semaphore::new(bytes_max as usize)),
            bytes_max,
            unread: Mutex::default(),
        }
    }

    /// Waits for the memory for a message of this encoded size. Returns `None` if all of it would be too little.
    pub(crate) async fn begin(&self, message_bytes: usize, client: Client) -> Option<Chunk> {
        if message_bytes > self.bytes_max as usize {
            return None;
        }
        // Lines that waited only later for more memory could block each other.
        let bytes =
            u32::try_from(message_bytes.saturating_mul(JSON_PER_MESSAGE_MAX)).unwrap_or(u32::MAX);
        let mut memory = pin!(
            self.free
                .clone()
                .acquire_many_owned(bytes.min(self.bytes_max))
        );
        loop {
            if let Ok(memory) = clock::timeout(TICK, &mut memory).await {
                return Some(Chunk {
                    json: Vec::new(),
                    memory: memory.ok()?,
                    client: Arc::new(client),
                });
            }
            self.disconnect_slow_clients();
        }
    }

    /// Returns the line. Its memory is released when the result is dropped.
    pub(crate) fn finish(&self, mut chunk: Chunk) -> Bytes {
        chunk.json.shrink_to_fit();
        let unused = chunk.memory.num_permits().saturating_sub(chunk.json.len());
        drop(chunk.memory.split(unused));
        let mut unread = self.unread();
        unread.retain(|(_, client)| client.strong_count() > 0);
        unread.push((clock::now(), Arc::downgrade(&chunk.client)));
        Bytes::from_owner(chunk)
    }

    fn disconnect_slow_clients(&self) {
        let mut unread = self.unread();
        let late = unread.partition_point(|(since, _)| since.elapsed() >= UNREAD_MAX);
        for client in unread.drain(..late).filter_map(|(_, it)| it.upgrade()) {
            tracing::warn!(
                code = "json-stream-not-read",
                remote = client.remote.map(tracing::field::display),
                "closing a connection that has not read a large JSON message in {UNREAD_MAX:?}, since others need \
                 the memory; if its client is merely slow, raise --memory-limit"
            );
            client.disconnect.0.raise();
        }
    }

    fn unread(&self) -> MutexGuard<'_, Vec<(Instant, Weak<Client>)>> {
        self.unread.lock().expect("no holder of this lock panics")
    }
}

impl Chunk {
    /// Appends a part. Returns `false` if the line has outgrown the memory.
    pub(crate) fn push(&mut self, part: &[u8]) -> bool {
        self.json.extend_from_slice(part);
        self.json.len() <= self.memory.num_permits()
    }
}

impl AsRef<[u8]> for Chunk {
    fn as_ref(&self) -> &[u8] {
        &self.json
    }
}
