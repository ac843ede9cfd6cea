//! What all rules share.

use std::{collections::BTreeMap, time::Duration};

use quorate_ids::MemberId;
use quorate_runtime::clock::Instant;

use super::{
    Action, DiskFacts, Facts, Leadership, Report,
    contact::LeaderContact,
    peer::Peer,
    reach, stalls,
    timers::{Timer, Timers},
};

/// The settings of a member; see [`ConsensusOptions`](crate::raft::ConsensusOptions).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Options {
    pub(crate) member_id: MemberId,
    pub(crate) heartbeat_interval: Duration,
    pub(crate) election_timeout: Duration,
    pub(crate) priority: u32,
    pub(crate) probation: Duration,
    /// Returns a random time of at most the given one.
    pub(crate) jitter: fn(Duration) -> Duration,
}

pub(super) struct Context {
    pub(super) options: Options,
    /// The time of the event that is being handled.
    pub(super) now: Instant,
    pub(super) facts: Facts,
    pub(super) contact: LeaderContact,
    /// Also has a record for this member.
    pub(super) peers: BTreeMap<MemberId, Peer>,
    /// The time in which a majority syncs its logs; zero if it is unknown. The leader finds it, and tells the others.
    pub(super) majority_sync: Duration,
    pub(super) timers: Timers,
    pub(super) actions: Vec<Action>,
    /// When this member has become the leader.
    leading_since: Option<Instant>,
}

impl Context {
    pub(super) fn new(options: Options, now: Instant) -> Self {
        let mut timers = Timers::default();
        let timeout = options.election_timeout;
        for (timer, time) in [
            (Timer::Heartbeat, options.heartbeat_interval),
            (Timer::Election, Duration::ZERO),
            (Timer::Quorum, timeout / reach::CHECKS_PER_ELECTION),
            (Timer::LeaderPort, timeout),
            (Timer::Disks, DiskFacts::INTERVAL),
            (Timer::Progress, stalls::TICK),
        ] {
            timers.set(timer, Some(now + time));
        }
        Self {
            options,
            now,
            facts: Facts::default(),
            contact: LeaderContact::default(),
            peers: BTreeMap::new(),
            majority_sync: Duration::ZERO,
            timers,
            actions: Vec::new(),
            leading_since: None,
        }
    }

    pub(super) fn id(&self) -> MemberId {
        self.options.member_id
    }

    /// The election timeout.
    pub(super) fn timeout(&self) -> Duration {
        self.options.election_timeout
    }

    /// Whether less than `time` has passed since `at`.
    pub(super) fn is_within(&self, at: Option<Instant>, time: Duration) -> bool {
        at.is_some_and(|at| self.now - at < time)
    }

    pub(super) fn act(&mut self, action: Action) {
        self.actions.push(action);
    }

    pub(super) fn wake_in(&mut self, timer: Timer, time: Duration) {
        self.timers.set(timer, Some(self.now + time));
    }

    pub(super) fn peer(&self, id: MemberId) -> &Peer {
        self.peers.get(&id).unwrap_or(&Peer::UNKNOWN)
    }

    pub(super) fn peer_mut(&mut self, id: MemberId) -> &mut Peer {
        self.peers.entry(id).or_insert(Peer::UNKNOWN)
    }

    pub(super) fn other_voters(&self) -> impl Iterator<Item = (MemberId, &Peer)> + Clone {
        let others = self.facts.voters.iter().filter(|id| **id != self.id());
        others.map(|id| (*id, self.peer(*id)))
    }

    pub(super) fn is_sole_voter(&self) -> bool {
        self.facts.voters == [self.id()]
    }

    /// Takes in the facts. `started_at` is the start of this member.
    pub(super) fn observe(&mut self, facts: Facts, started_at: Instant) {
        let (now, timeout) = (self.now, self.timeout());
        self.leading_since = facts.leads.then(|| self.leading_since.unwrap_or(now));
        for id in facts.replication.keys() {
            self.peer_mut(*id);
        }
        for (id, peer) in &mut self.peers {
            let replication = facts.replication.get(id).copied().unwrap_or_default();
            // Members that answer a new leader at once were connected before, too.
            let was_connected =
                |since: Instant| now - since < timeout && replication.failed_at < Some(since);
            let connected_at = self.leading_since.map(|since| match was_connected(since) {
                true => started_at,
                false => now,
            });
            peer.observe(replication, connected_at, now - timeout);
        }
        self.facts = facts;
    }

    pub(super) fn answered(&mut self, id: MemberId, report: Report) {
        let (now, timeout) = (self.now, self.timeout());
        let peer = self.peer_mut(id);
        peer.answer = Some((now, report));
        if !report.cannot_store {
            peer.retries.can_store(now, timeout);
        }
    }

    /// Returns when the leader that Raft knows counts as lost without another contact. A follower needs a message from
    /// its leader, and a leader needs the answers of a majority.
    pub(super) fn leader_expiry(&self) -> Option<Instant> {
        let contact_at = match self.facts.leader? == self.id() {
            // Raft records no acknowledgement for a single voter, which is always a majority.
            true if self.facts.leads && self.is_sole_voter() => self.now,
            true => self.facts.quorum_acknowledged_at?,
            false => self.contact.last_sign_of_life(self.facts.term)?,
        };
        Some(contact_at + self.timeout()).filter(|expiry| *expiry > self.now)
    }

    pub(super) fn leader(&self) -> Option<MemberId> {
        self.leader_expiry().and(self.facts.leader)
    }

    pub(super) fn leadership(&self) -> Leadership {
        let (term, leader) = (self.facts.term, self.leader());
        Leadership { term, leader }
    }

    /// Whether any leader has sent a message within the last election timeout. It may be gone or replaced.
    pub(super) fn has_just_heard_leader(&self) -> bool {
        self.is_within(self.contact.last_message_at(), self.timeout())
    }
}
