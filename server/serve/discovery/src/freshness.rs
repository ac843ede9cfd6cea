//! How long ago a member has known that its keys were current.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_node::Node;
use quorate_runtime::{
    Signal,
    clock::{self, Instant},
};

use super::keys::RETRY_PAUSE;

/// How often the member checks that its keys are up to date.
pub(super) const CONFIRMATION_INTERVAL: Duration = Duration::from_secs(1);

/// After this time without a confirmation, the other members have probably gone on alone. An election is faster.
const STALENESS_USUAL_MAX: Duration = Duration::from_secs(5);

pub(super) struct Freshness {
    node: Arc<Node>,
    /// Raised when the member serves clients. Until then, authentication may be missing.
    ready: Signal,
    /// The member had all acknowledged writes at this time. Initially the time of its start.
    confirmed_at: Mutex<Instant>,
}

impl Freshness {
    pub(super) fn new(node: &Arc<Node>, ready: &Signal) -> Self {
        Self {
            node: node.clone(),
            ready: ready.clone(),
            confirmed_at: Mutex::new(clock::now()),
        }
    }

    pub(super) fn staleness(&self) -> Duration {
        self.confirmed_at().elapsed()
    }

    pub(super) fn may_be_behind(&self) -> bool {
        self.staleness() > STALENESS_USUAL_MAX
    }

    /// Returns whether the member has all writes that were acknowledged before this call.
    pub(super) async fn confirm(&self) -> bool {
        let asked_at = clock::now();
        let is_confirmed = self.node.read_barrier().await.is_ok();
        if is_confirmed {
            let mut confirmed_at = self.confirmed_at();
            *confirmed_at = asked_at.max(*confirmed_at);
        }
        is_confirmed
    }

    /// After a start, the state is that of the last checkpoint. It may lack instances and permissions.
    pub(super) async fn caught_up(&self) {
        while !(self.node.leader().is_some() && self.confirm().await) {
            clock::sleep(RETRY_PAUSE).await;
        }
        self.ready.raised().await;
    }

    /// Confirms regularly, while the server's copy of the keys `is_complete`.
    pub(super) async fn keep(&self, is_complete: impl Fn() -> bool) {
        loop {
            if is_complete() && self.node.leader().is_some() {
                self.confirm().await;
            }
            clock::sleep(CONFIRMATION_INTERVAL).await;
        }
    }

    fn confirmed_at(&self) -> MutexGuard<'_, Instant> {
        let locked = self.confirmed_at.lock();
        locked.expect("no holder of this lock panics")
    }
}
