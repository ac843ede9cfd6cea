//! A state whose keys may be absent.
//!
//! A member usually serves its old state while it restores the state of a snapshot. If both do not fit into
//! its memory, it first frees its keys and leases. Until the snapshot is installed, everything that needs
//! them waits: reads, checks of permissions, and watchers that catch up. Members, users and alarms remain.

use std::time::Duration;

use quorate_core::{StateMachine, View};
use quorate_probe::probe;
use quorate_runtime::{clock, task};

use super::Replica;

/// How long the restore waits for checkpoints, backups and reads that still use the old keys. A client that
/// does not read its response must not keep this member behind for ever.
const USERS_WAIT_MAX: Duration = Duration::from_secs(30);
const USERS_POLL: Duration = Duration::from_millis(20);

impl Replica {
    /// Calls `f` with the current state under the read lock, as soon as this state has its keys and leases.
    /// Only for short reads; use [`Self::view`] for scans.
    pub async fn with_keys<T>(&self, f: impl FnOnce(&StateMachine) -> T) -> T {
        loop {
            {
                let state = self.state.read().expect("apply does not panic");
                if state.has_keys() {
                    return f(&state);
                }
            }
            let has_keys = || self.with_state(StateMachine::has_keys).then_some(());
            // Boxed, because it is rare and would enlarge the future of each request.
            Box::pin(self.replaced.until(has_keys)).await;
        }
    }

    /// Returns an immutable view of the current state, as soon as this state has its keys and leases. This is
    /// cheap, regardless of the size of the state.
    pub async fn view(&self) -> View {
        self.with_keys(StateMachine::view).await
    }

    /// Like [`Self::view`], but returns `None` instead of waiting.
    pub fn try_view(&self) -> Option<View> {
        self.with_state(|state| state.has_keys().then(|| state.view()))
    }

    /// Frees the keys and leases if a second state of `bytes` does not fit beside them. The caller must then
    /// [replace](Self::replace) the state, or stop the member.
    pub(crate) async fn make_room(&self, bytes: u64) {
        let own_bytes = self.memory_bytes();
        if own_bytes.saturating_add(bytes) <= self.memory_bytes_max {
            return;
        }
        probe!(KeysReleased);
        tracing::info!(
            own_bytes,
            snapshot_bytes = bytes,
            "the snapshot does not fit beside this member's keys, so requests wait until it is installed"
        );
        let (old, users) = (self.state.write().expect("apply does not panic")).release_keys();
        task::run_blocking(move || drop(old)).await;
        let deadline = clock::now() + USERS_WAIT_MAX;
        while users.strong_count() > 0 && clock::now() < deadline {
            clock::sleep(USERS_POLL).await;
        }
    }
}
