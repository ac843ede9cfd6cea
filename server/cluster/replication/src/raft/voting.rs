//! Counts the votes that this member saves or waits for. No election timer runs meanwhile.

use std::sync::{Arc, Mutex, MutexGuard};

use quorate_runtime::clock::{self, Instant};
use tokio::sync::Notify;

use crate::leadership::Votes;

/// Clones share the count.
#[derive(Clone, Default)]
pub(super) struct Voting(Arc<(Mutex<Votes>, Notify)>);

/// A save or a call. It is pending until this is dropped.
pub(super) struct Pending {
    voting: Voting,
    began: Instant,
}

impl Voting {
    fn lock(&self) -> MutexGuard<'_, Votes> {
        self.0.0.lock().expect("no holder of this lock panics")
    }

    pub(super) fn get(&self) -> Votes {
        *self.lock()
    }

    /// Waits until a save or a call begins. Only one task may wait.
    pub(super) async fn begun(&self) {
        self.0.1.notified().await;
    }

    /// Records the beginning of a save or a call.
    pub(super) fn begin(&self) -> Pending {
        self.lock().pending += 1;
        self.0.1.notify_one();
        let (voting, began) = (self.clone(), clock::now());
        Pending { voting, began }
    }
}

impl Pending {
    /// Ends a save.
    pub(super) fn saved(self) {
        self.voting.lock().saved = Some((clock::now(), self.began.elapsed()));
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.voting.lock().pending -= 1;
    }
}
