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

use crate::{RETRY_INTERVAL, Setup};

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

/// The connection to a member that answers.
#[derive(Clone, Copy, Debug, PartialEq)]
struct Connection {
    /// Since when the member has answered without interruption.
    since: Instant,
    /// When a call has last failed.
    failed_at: Option<Instant>,
}

impl Connection {
    /// Continues the `known` connection, unless a call has failed meanwhile. Returns `None` if the last
    /// answered request, which was sent at `asked_at`, is older than the last failure.
    fn following(self, known: Option<Self>, asked_at: Instant) -> Option<Self> {
        let has_answered_since = self.failed_at < Some(asked_at);
        let unbroken = known.filter(|known| known.failed_at == self.failed_at);
        has_answered_since.then(|| unbroken.unwrap_or(self))
    }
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

    /// Waits until each member has answered a request that was sent after this call, or no longer counts
    /// as connected. A frozen member fails no call, so this can take an election timeout.
    pub(super) async fn refresh(&self) {
        let began_at = clock::now();
        loop {
            let (waited, connected) = (began_at.elapsed(), self.reachable());
            let mut silences = self.consensus.silences().into_iter();
            if silences.all(|(id, silence)| silence <= waited || !connected.contains(&id)) {
                return;
            }
            clock::sleep(RETRY_INTERVAL).await;
        }
    }

    /// Members that are connected, including this one.
    pub(super) fn reachable(&self) -> Vec<MemberId> {
        self.connected_for(Duration::ZERO)
    }

    /// Members that have been connected for some time, including this one.
    pub(super) fn stable(&self) -> Vec<MemberId> {
        // Scripts written for etcd wait exactly `STABLE_AFTER` before a membership change. Subtract one tick,
        // because a new connection can take that long to be noticed.
        self.connected_for(STABLE_AFTER - TICK)
    }

    fn connected_for(&self, time: Duration) -> Vec<MemberId> {
        let state = self.update();
        let others = state.connections.iter();
        let connected = others.filter(|(_, connection)| connection.since.elapsed() >= time);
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
        let is_new = now - leading_since < limit;
        let mut known = mem::take(&mut state.connections);
        for (id, silence) in self.consensus.silences() {
            debug_assert_ne!(
                id,
                self.consensus.member_id(),
                "a leader counts itself only once"
            );
            let failed_at = self.peers.metrics().of(id).failed_at();
            // Members that answer a new leader immediately were connected before, too.
            let was_connected = is_new && failed_at < Some(leading_since);
            let since = if was_connected { self.started_at } else { now };
            let new = Connection { since, failed_at };
            if silence < limit
                && let Some(connection) = new.following(known.remove(&id), now - silence)
            {
                state.connections.insert(id, connection);
            }
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(seconds: u64) -> Instant {
        Instant::START + Duration::from_secs(seconds)
    }

    fn connection(since: u64, failed_at: Option<u64>) -> Connection {
        Connection {
            since: at(since),
            failed_at: failed_at.map(at),
        }
    }

    #[test]
    fn a_failure_counts_although_the_member_was_never_seen_connected() {
        let new = connection(9, Some(5));
        assert_eq!(new.following(None, at(4)), None);
        assert_eq!(new.following(None, at(6)), Some(new));
    }

    #[test]
    fn a_failure_between_two_checks_interrupts_a_connection() {
        let known = Some(connection(1, None));
        assert_eq!(connection(9, None).following(known, at(8)), known);
        let new = connection(9, Some(5));
        assert_eq!(new.following(known, at(4)), None);
        assert_eq!(new.following(known, at(8)), Some(new));
    }
}
