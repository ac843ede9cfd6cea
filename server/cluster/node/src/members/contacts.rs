//! How long the leader has been connected to the other members.
//!
//! In etcd, each member measures this for its own connections. Here, only the leader has connections
//! to all others.

use std::{
    collections::BTreeMap,
    mem,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_ids::MemberId;
use quorate_replication::{peers::Peers, raft::Consensus};
use quorate_runtime::{
    Signal,
    clock::{self, Instant},
};

use crate::Setup;

/// A connection counts as stable after this time, as in etcd.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// How often the connections are checked.
const TICK: Duration = Duration::from_millis(200);

/// The leader's connections to the other members.
pub(super) struct Contacts {
    consensus: Consensus,
    peers: Arc<Peers>,
    stopping: Signal,
    started_at: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// When this member became the leader.
    leading_since: Option<Instant>,
    connections: BTreeMap<MemberId, Connection>,
}

/// The connection to another member.
struct Connection {
    /// Since when the member has answered without interruption. `None` if it does not.
    since: Option<Instant>,
    /// Number of failed calls.
    failures: u64,
    /// When the last failed call was noticed.
    failed_at: Option<Instant>,
}

impl Contacts {
    pub(super) fn new(setup: &Setup) -> Self {
        Self {
            consensus: setup.consensus.clone(),
            peers: setup.peers.clone(),
            stopping: setup.stopping.clone(),
            started_at: clock::now(),
            state: Mutex::default(),
        }
    }

    /// Observes the connections until the server stops.
    pub(super) async fn run(self: Arc<Self>) {
        while !self.stopping.is_raised() {
            clock::sleep(TICK).await;
            drop(self.update());
        }
    }

    /// Members that are connected, including this one.
    pub(super) fn reachable(&self) -> Vec<MemberId> {
        self.connected_for(Duration::ZERO)
    }

    /// Members that have been connected for some time, including this one.
    pub(super) fn stable(&self) -> Vec<MemberId> {
        self.connected_for(STABLE_AFTER)
    }

    fn connected_for(&self, time: Duration) -> Vec<MemberId> {
        let state = self.update();
        let is_connected = |connection: &Connection| {
            let since = connection.since;
            since.is_some_and(|since| since.elapsed() >= time)
        };
        let others = state.connections.iter();
        let connected = others.filter(|(_, connection)| is_connected(connection));
        let connected = connected.map(|(id, _)| *id);
        connected.chain([self.consensus.member_id()]).collect()
    }

    fn update(&self) -> MutexGuard<'_, State> {
        let mut state = self.state.lock().expect("no holder of this lock panics");
        if self.consensus.leading_term().is_none() {
            *state = State::default();
            return state;
        }
        let (now, limit) = (clock::now(), self.consensus.election_timeout());
        let leading_since = *state.leading_since.get_or_insert(now);
        // Members that answer a new leader immediately were connected before, too.
        let is_new = now - leading_since < limit;
        let since = if is_new { self.started_at } else { now };
        let mut known = mem::take(&mut state.connections);
        for (id, silence) in self.consensus.silences() {
            debug_assert_ne!(
                id,
                self.consensus.member_id(),
                "a leader counts itself only once"
            );
            let failures = self.peers.metrics().of(id).sent_failures.get();
            let connection = known.remove(&id).unwrap_or(Connection {
                since: None,
                failures,
                failed_at: None,
            });
            let failed_at = match failures == connection.failures {
                true => connection.failed_at,
                false => Some(now),
            };
            let has_answered_since = failed_at.is_none_or(|failed_at| now - failed_at > silence);
            let is_connected = silence < limit && has_answered_since;
            let connection = Connection {
                since: is_connected.then(|| connection.since.unwrap_or(since)),
                failures,
                failed_at,
            };
            state.connections.insert(id, connection);
        }
        state
    }
}
