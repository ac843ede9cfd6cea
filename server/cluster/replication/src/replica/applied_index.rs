//! The applied index of this member, and the readers that wait for it.

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, MutexGuard,
        atomic::{AtomicU64, Ordering},
    },
};

use quorate_ids::Index;
use tokio::sync::oneshot;

/// Index of the last applied entry, and the readers that wait for later ones.
pub struct AppliedIndex {
    index: AtomicU64,
    next_reader: AtomicU64,
    /// By the index that a reader waits for, and its number.
    waiting: Mutex<Waiting>,
}

type Waiting = BTreeMap<(Index, u64), oneshot::Sender<()>>;

impl AppliedIndex {
    pub fn new(index: Index) -> Self {
        Self {
            index: AtomicU64::new(index.get()),
            next_reader: AtomicU64::new(0),
            waiting: Mutex::default(),
        }
    }

    pub fn get(&self) -> Index {
        Index(self.index.load(Ordering::Acquire))
    }

    /// Sets the applied index, and wakes the readers that wait for it or for a lower one.
    pub fn advance(&self, index: Index) {
        let ready = {
            let mut waiting = self.waiting();
            // Stored under the lock: `reached` checks the index again under this lock before it
            // waits.
            debug_assert!(index >= self.get(), "the applied index never decreases");
            self.index.store(index.get(), Ordering::Release);
            if waiting.is_empty() {
                return;
            }
            let later = waiting.split_off(&(index.next(), 0));
            std::mem::replace(&mut *waiting, later)
        };
        for waiter in ready.into_values() {
            let _ = waiter.send(());
        }
    }

    /// Number of waiting readers.
    pub fn len(&self) -> usize {
        self.waiting().len()
    }

    /// Wakes all readers because the server stops.
    pub fn close(&self) {
        self.waiting().clear();
    }

    /// Waits until `index` is applied, or the server stops.
    pub async fn reached(&self, index: Index) {
        if self.get() >= index {
            return;
        }
        let (sender, receiver) = oneshot::channel();
        let place = (index, self.next_reader.fetch_add(1, Ordering::Relaxed));
        {
            let mut waiting = self.waiting();
            if self.get() >= index {
                return;
            }
            waiting.insert(place, sender);
        }
        let _reader = Reader { at: self, place };
        // An error means that the server stops. Callers check for this themselves.
        let _ = receiver.await;
    }

    fn waiting(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().expect("no holder of this lock panics")
    }
}

/// A waiting reader. Clients can ask for an index that is never reached, so it is removed when the call
/// ends.
struct Reader<'a> {
    at: &'a AppliedIndex,
    place: (Index, u64),
}

impl Drop for Reader<'_> {
    fn drop(&mut self) {
        self.at.waiting().remove(&self.place);
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn readers_that_give_up_are_removed() {
        let applied = AppliedIndex::new(Index(3));
        let mut next = Box::pin(applied.reached(Index(4)));
        let mut never = Box::pin(applied.reached(Index::MAX));
        assert_eq!((&mut next).now_or_never(), None);
        assert_eq!((&mut never).now_or_never(), None);
        assert_eq!(applied.len(), 2);
        drop(never);
        assert_eq!(applied.len(), 1);
        applied.advance(Index(5));
        assert_eq!(next.now_or_never(), Some(()));
        assert_eq!(applied.len(), 0);
    }
}
