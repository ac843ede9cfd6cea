//! The send buffers of simulated connections. madsim's have no limit, so a write would never wait.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard, Weak},
    task::{Context, Waker},
};

use super::links;

/// One direction of a connection.
#[derive(Default)]
struct Buffer {
    unread_bytes: u64,
    /// Whether the reader is gone. Its operating system then discards what arrives.
    is_closed: bool,
    writer: Option<Waker>,
}

type Shared = Arc<Mutex<Buffer>>;

thread_local! {
    /// The buffers by sender and receiver. A simulation runs on one thread.
    static BUFFERS: RefCell<BTreeMap<[SocketAddr; 2], Weak<Mutex<Buffer>>>> = RefCell::default();
}

/// Both directions, as one end of a connection sees them.
pub(super) struct SendBuffers {
    outgoing: Shared,
    incoming: Shared,
}

fn lock(buffer: &Shared) -> MutexGuard<'_, Buffer> {
    buffer.lock().expect("no panic while this lock is held")
}

/// Returns the buffer that the other end has left for this one, or creates it for both.
fn share(direction: [SocketAddr; 2]) -> Shared {
    BUFFERS.with_borrow_mut(|buffers| {
        buffers
            .remove(&direction)
            .and_then(|it| it.upgrade())
            .unwrap_or_else(|| {
                let buffer = Shared::default();
                buffers.insert(direction, Arc::downgrade(&buffer));
                buffer
            })
    })
}

impl SendBuffers {
    pub(super) fn between(local: SocketAddr, peer: SocketAddr) -> Self {
        Self {
            outgoing: share([local, peer]),
            incoming: share([peer, local]),
        }
    }

    /// Returns how many of these bytes may be written. If none, the task is woken when there is room.
    pub(super) fn take_room(&self, bytes: usize, cx: &Context<'_>) -> Option<usize> {
        let mut buffer = lock(&self.outgoing);
        let limit = links::send_buffer_bytes().filter(|_| !buffer.is_closed);
        let room = limit
            .unwrap_or(u64::MAX)
            .saturating_sub(buffer.unread_bytes);
        if room == 0 {
            buffer.writer = Some(cx.waker().clone());
            return None;
        }
        let taken = room.min(bytes as u64);
        buffer.unread_bytes += taken;
        Some(taken as usize)
    }

    pub(super) fn note_read(&self, bytes: usize) {
        let mut buffer = lock(&self.incoming);
        buffer.unread_bytes = buffer.unread_bytes.saturating_sub(bytes as u64);
        buffer.writer.take().into_iter().for_each(Waker::wake);
    }
}

impl Drop for SendBuffers {
    fn drop(&mut self) {
        lock(&self.incoming).is_closed = true;
        self.note_read(0);
    }
}
