//! Limits the number of open connections, so that clients cannot use up all file descriptors.

use std::{
    convert::Infallible,
    sync::{Arc, Mutex},
    time::Duration,
};

use quorate_runtime::clock::{self, Instant};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Number of connections that may wait to be accepted; these are still served when the port is
/// stopped. Linux applies the lower `net.core.somaxconn`, if it is set.
pub(super) const CONNECTIONS_WAITING_MAX: usize = 4096;

/// Minimum time between two warnings that the limit is reached.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum number of open connections of one or more ports. Further clients are accepted when
/// others have disconnected. By default, there is no limit. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct ConnectionLimit(Option<Arc<Places>>);

#[derive(Debug)]
struct Places {
    max: usize,
    free: Arc<Semaphore>,
    warned_at: Mutex<Option<Instant>>,
}

impl ConnectionLimit {
    /// Allows `max` connections.
    pub fn new(max: usize) -> Self {
        let max = max.min(Semaphore::MAX_PERMITS);
        Self(Some(Arc::new(Places {
            max,
            free: Arc::new(Semaphore::new(max)),
            warned_at: Mutex::default(),
        })))
    }

    /// Waits until another connection is allowed.
    pub(super) async fn place(&self) -> Option<OwnedSemaphorePermit> {
        let places = self.0.as_ref()?;
        if let Ok(place) = places.free.clone().try_acquire_owned() {
            return Some(place);
        }
        places.warn();
        let place = places.free.clone().acquire_owned().await;
        Some(place.expect("the semaphore is never closed"))
    }
}

impl Places {
    fn warn(&self) {
        let mut warned_at = self
            .warned_at
            .lock()
            .expect("no holder of this lock panics");
        if warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
            *warned_at = Some(clock::now());
            tracing::warn!(
                code = "too-many-connections",
                connections = self.max,
                "new clients have to wait, because the limit of open files is nearly reached; \
                 raise it, for example with LimitNOFILE="
            );
        }
    }
}

/// An open connection. Clones are for other tasks that use it.
#[derive(Clone, Debug)]
pub(super) struct Open {
    /// The port is not closed before this is dropped.
    _port: mpsc::Sender<Infallible>,
    _place: Option<Arc<OwnedSemaphorePermit>>,
}

impl Open {
    pub(super) fn new(
        port: &mpsc::Sender<Infallible>,
        place: Option<OwnedSemaphorePermit>,
    ) -> Self {
        Self {
            _port: port.clone(),
            _place: place.map(Arc::new),
        }
    }
}
