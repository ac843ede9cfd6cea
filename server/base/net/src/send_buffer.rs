//! The send buffers of simulated connections. madsim's have no limit, so a write would never wait.

use std::{
    cell::RefCell,
    net::SocketAddr,
    sync::{Arc, Mutex, MutexGuard},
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
    /// The connections that no listener has accepted yet, oldest first. Each item has the addresses of the caller and the
    /// callee, and the buffers for the callee's end. Two items can have the same addresses, because a caller that abandons
    /// a connection dials again from the same port. A simulation runs on one thread.
    static BACKLOG: RefCell<Vec<([SocketAddr; 2], SendBuffers)>> = RefCell::default();
}

/// Both directions, as one end of a connection sees them.
pub(super) struct SendBuffers {
    outgoing: Shared,
    incoming: Shared,
}

fn lock(buffer: &Shared) -> MutexGuard<'_, Buffer> {
    buffer.lock().expect("no panic while this lock is held")
}

/// Drops the buffers of the connections that a closing listener has not accepted. `is_closing` gets the callee's address.
pub(super) fn drop_backlog(is_closing: impl Fn(SocketAddr) -> bool) {
    BACKLOG.with_borrow_mut(|backlog| backlog.retain(|([_, callee], _)| !is_closing(*callee)));
}

impl SendBuffers {
    fn pair() -> (Self, Self) {
        let (one, other) = (Shared::default(), Shared::default());
        let end = |outgoing, incoming| Self { outgoing, incoming };
        (end(one.clone(), other.clone()), end(other, one))
    }

    /// Returns the caller's end of a new connection. The other end waits for [`Self::accepted`].
    pub(super) fn dialed(caller: SocketAddr, callee: SocketAddr) -> Self {
        let (own, other) = Self::pair();
        BACKLOG.with_borrow_mut(|backlog| backlog.push(([caller, callee], other)));
        own
    }

    /// Returns the callee's end. If the caller has dialed with madsim itself, the buffers have no limit.
    pub(super) fn accepted(caller: SocketAddr, callee: SocketAddr) -> Self {
        let waiting = BACKLOG.with_borrow_mut(|backlog| {
            let oldest = backlog.iter().position(|it| it.0 == [caller, callee])?;
            Some(backlog.remove(oldest).1)
        });
        waiting.unwrap_or_else(|| Self::pair().0)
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
