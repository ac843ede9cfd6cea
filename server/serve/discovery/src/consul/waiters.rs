//! The blocking queries, and what may change their results.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard},
};

use quorate_consul::{Changed, Query, Refusal, Subject};
use tokio::sync::Notify;

/// Maximum number of queries that wait.
const WAITERS_MAX: usize = 50_000;

#[derive(Default)]
pub(super) struct Waiters(Mutex<List>);

#[derive(Default)]
struct List {
    last_id: u64,
    by_id: BTreeMap<u64, (Subject, Arc<Notify>)>,
}

/// A place in the list, until it is dropped.
pub(super) struct Waiter<'a> {
    waiters: &'a Waiters,
    id: u64,
    woken: Arc<Notify>,
}

impl Waiters {
    pub(super) fn add(&self, query: &Query) -> Result<Waiter<'_>, Refusal> {
        let (mut list, woken) = (self.list(), Arc::new(Notify::new()));
        if list.by_id.len() == WAITERS_MAX {
            return Err(Refusal::TooManyWaiters(WAITERS_MAX));
        }
        list.last_id += 1;
        let id = list.last_id;
        list.by_id.insert(id, (query.subject(), woken.clone()));
        Ok(Waiter {
            waiters: self,
            id,
            woken,
        })
    }

    pub(super) fn count(&self) -> usize {
        self.list().by_id.len()
    }

    pub(super) fn wake(&self, changed: &Changed) {
        self.wake_if(|subject| changed.concerns(subject));
    }

    pub(super) fn wake_all(&self) {
        self.wake_if(|_| true);
    }

    fn wake_if(&self, is_concerned: impl Fn(&Subject) -> bool) {
        for (subject, woken) in self.list().by_id.values() {
            if is_concerned(subject) {
                woken.notify_one();
            }
        }
    }

    fn list(&self) -> MutexGuard<'_, List> {
        self.0.lock().expect("no holder of this lock panics")
    }
}

impl Waiter<'_> {
    /// Returns at once if it was woken since it was added, or since the last call.
    pub(super) async fn woken(&self) {
        self.woken.notified().await;
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.waiters.list().by_id.remove(&self.id);
    }
}
