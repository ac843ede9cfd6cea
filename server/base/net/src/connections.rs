//! Limits the number of open connections, so that clients cannot use up all file descriptors.
//!
//! A port at its limit must still answer a probe, or the kubelet would kill a healthy member. So a connection
//! can *keep* its place only after a request, and some places are never kept. When a further client arrives,
//! the connection that has been quiet for longest among the others is closed.

use std::{
    collections::{BTreeMap, BTreeSet},
    convert::Infallible,
    pin::pin,
    sync::{
        Arc, Mutex, MutexGuard,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use quorate_runtime::{
    Signal,
    clock::{self, Instant},
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};

/// Number of connections that may wait to be accepted; these are still served when the port is
/// stopped. Linux applies the lower `net.core.somaxconn`, if it is set.
pub(super) const CONNECTIONS_WAITING_MAX: usize = 4096;

/// Number of places that clients cannot keep, unless that is more than half of all.
const PROBE_PLACES: usize = 16;

/// A connection is not closed for another one within this time after it was opened or has sent a request.
/// Otherwise a series of new connections could close each probe before its answer.
const QUIET_MIN: Duration = Duration::from_millis(100);

/// Minimum time between two warnings that the limit is reached.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);

/// The maximum number of open connections of one or more ports. By default, there is no limit. Clones share
/// the count.
#[derive(Clone, Debug, Default)]
pub struct ConnectionLimit(Option<Arc<Places>>);

#[derive(Debug)]
struct Places {
    max: usize,
    kept_max: usize,
    free: Arc<Semaphore>,
    next_number: AtomicU64,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// The numbers of the connections that keep their places.
    kept: BTreeSet<u64>,
    /// The connections that may be closed for others, by the time since which each is quiet.
    quiet: BTreeMap<(Instant, u64), Quiet>,
    /// That time by the number of the connection.
    quiet_since: BTreeMap<u64, Instant>,
    warned_at: Option<Instant>,
}

#[derive(Debug)]
struct Quiet {
    close: Signal,
    has_requested: bool,
}

/// The right of a connection to be open.
#[derive(Debug)]
pub(super) struct Place {
    places: Arc<Places>,
    number: u64,
    /// The connection keeps its place or is being closed, so its requests need no lock.
    is_settled: AtomicBool,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionLimit {
    /// Allows `max` connections of clients.
    pub fn new(max: usize) -> Self {
        Self::keeping(max, max - PROBE_PLACES.min(max / 2))
    }

    /// Allows `max` connections that send only short requests, so that each may be closed for a new one.
    pub fn for_probes(max: usize) -> Self {
        Self::keeping(max, 0)
    }

    fn keeping(max: usize, kept_max: usize) -> Self {
        let max = max.min(Semaphore::MAX_PERMITS);
        Self(Some(Arc::new(Places {
            max,
            kept_max,
            free: Arc::new(Semaphore::new(max)),
            next_number: AtomicU64::new(0),
            state: Mutex::default(),
        })))
    }

    /// Waits until another connection is allowed. If necessary, closes a quiet one.
    pub(super) async fn place(&self) -> Option<Place> {
        let places = self.0.as_ref()?;
        let permit = match places.free.clone().try_acquire_owned() {
            Ok(permit) => permit,
            Err(_) => Box::pin(places.make_room()).await,
        };
        Some(Place {
            places: places.clone(),
            number: places.next_number.fetch_add(1, Relaxed),
            is_settled: AtomicBool::new(false),
            _permit: permit,
        })
    }
}

impl Places {
    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no holder of this lock panics")
    }

    async fn make_room(&self) -> OwnedSemaphorePermit {
        self.warn();
        let mut freed = pin!(self.free.clone().acquire_owned());
        loop {
            let again_at = self.state().close_quietest(clock::now(), self.kept_max);
            if let Ok(permit) = clock::timeout_at(again_at, &mut freed).await {
                return permit.expect("the semaphore is never closed");
            }
        }
    }

    fn warn(&self) {
        let warned_at = &mut self.state().warned_at;
        if warned_at.is_some_and(|at| at.elapsed() < WARNING_INTERVAL) {
            return;
        }
        *warned_at = Some(clock::now());
        let remedy = match self.kept_max {
            0 => "find the client that leaves its connections to --listen-metrics-urls open",
            _ => "raise the limit of open files, for example with LimitNOFILE=",
        };
        tracing::warn!(
            code = "too-many-connections",
            connections = self.max,
            "a port has reached its limit of connections, and closes some to accept new ones; {remedy}"
        );
    }
}

impl State {
    /// Closes the connection that has been quiet for longest, if that is long enough. Returns when to try again.
    fn close_quietest(&mut self, now: Instant, kept_max: usize) -> Instant {
        while let Some(&(since, number)) = self.quiet.keys().next() {
            if now < since + QUIET_MIN {
                return since + QUIET_MIN;
            }
            let quiet = self.forget(number).expect("both maps have the number");
            // A watch sends no further request, with which it could take a place that has become free.
            if !(quiet.has_requested && self.try_keep(number, kept_max)) {
                quiet.close.raise();
                break;
            }
        }
        now + QUIET_MIN
    }

    fn try_keep(&mut self, number: u64, kept_max: usize) -> bool {
        self.kept.len() < kept_max && self.kept.insert(number)
    }

    fn note_quiet(&mut self, number: u64, close: Signal, has_requested: bool) {
        let now = clock::now();
        self.quiet_since.insert(number, now);
        let quiet = Quiet {
            close,
            has_requested,
        };
        self.quiet.insert((now, number), quiet);
    }

    fn forget(&mut self, number: u64) -> Option<Quiet> {
        let since = self.quiet_since.remove(&number)?;
        self.quiet.remove(&(since, number))
    }
}

impl Place {
    fn note_request(&self) {
        if self.is_settled.load(Relaxed) {
            return;
        }
        let mut state = self.places.state();
        match state.forget(self.number) {
            Some(quiet) if !state.try_keep(self.number, self.places.kept_max) => {
                state.note_quiet(self.number, quiet.close, true);
            }
            _ => self.is_settled.store(true, Relaxed),
        }
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut state = self.places.state();
        state.forget(self.number);
        state.kept.remove(&self.number);
    }
}

/// An open connection. Clones are for other tasks that use it.
#[derive(Clone, Debug)]
pub(super) struct Open {
    /// The port is not closed before this is dropped.
    _port: mpsc::Sender<Infallible>,
    place: Option<Arc<Place>>,
    /// Raised when the connection has to be closed at once.
    pub(super) close: Signal,
}

impl Open {
    pub(super) fn new(port: &mpsc::Sender<Infallible>, place: Option<Place>) -> Self {
        let close = Signal::new();
        if let Some(place) = &place {
            place
                .places
                .state()
                .note_quiet(place.number, close.clone(), false);
        }
        Self {
            _port: port.clone(),
            place: place.map(Arc::new),
            close,
        }
    }

    /// Lets the connection keep its place if it may, and otherwise makes it the last one to be closed.
    pub(super) fn note_request(&self) {
        self.place.iter().for_each(|place| place.note_request());
    }
}

#[cfg(all(test, not(madsim)))]
mod tests {
    use super::*;

    #[test]
    fn a_watch_takes_a_free_place_instead_of_being_closed() {
        let (mut state, watch, idle) = (State::default(), Signal::new(), Signal::new());
        state.note_quiet(1, watch.clone(), true);
        state.note_quiet(2, idle.clone(), false);
        state.close_quietest(clock::now() + QUIET_MIN, 1);
        assert_eq!((watch.is_raised(), idle.is_raised()), (false, true));

        state.note_quiet(3, watch.clone(), true);
        state.close_quietest(clock::now() + QUIET_MIN, 1);
        assert!(watch.is_raised(), "no place is free");
    }
}
