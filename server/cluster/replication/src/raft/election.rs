//! Decides when this member stands for election.
//!
//! openraft's own timer knows nothing of the disk. A vote takes two syncs on the candidate, then two on the
//! voter, and the winner needs two more before its first message. On slow disks, each election would end
//! before its result is known. So no time counts here while this member saves a vote or waits for one,
//! and afterwards it gives the others as much time as it has needed itself.

use std::{
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use quorate_core::probe;
use quorate_runtime::clock::{self, Instant};

use super::{consensus::Consensus, contact::LeaderContact};
use crate::peers::Peers;

/// The random part of each wait, in election timeouts. The shorter it is, the sooner an election starts,
/// but the more often two members start one at the same time.
const SPREAD_ELECTIONS: f64 = 0.2;

/// The wait after the start, a vote or an attempt, in election timeouts.
const RETRY_ELECTIONS: f64 = 0.4;

/// That wait doubles with each further election that this member loses in a row, up to this many times.
/// A voter that is too slow for it then gets a turn.
const DOUBLINGS_MAX: u32 = 3;

/// How often the conditions are checked, in election timeouts.
const TICK_ELECTIONS: f64 = 0.1;

/// Votes that this member saves or waits for. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Voting(Arc<Mutex<Steps>>);

#[derive(Clone, Copy, Default)]
struct Steps {
    /// Number of saves and calls that have not ended.
    pending: usize,
    /// When the last save ended, and how long it took.
    saved: Option<(Instant, Duration)>,
}

/// A save or a call. It is pending until this is dropped.
pub(super) struct Pending {
    voting: Voting,
    began: Instant,
}

impl Voting {
    fn steps(&self) -> MutexGuard<'_, Steps> {
        self.0.lock().expect("no holder of this lock panics")
    }

    /// Records the beginning of a save or a call.
    pub(super) fn begin(&self) -> Pending {
        self.steps().pending += 1;
        let (voting, began) = (self.clone(), clock::now());
        Pending { voting, began }
    }
}

impl Pending {
    /// Ends a save.
    pub(super) fn saved(self) {
        self.voting.steps().saved = Some((clock::now(), self.began.elapsed()));
    }
}

impl Drop for Pending {
    fn drop(&mut self) {
        self.voting.steps().pending -= 1;
    }
}

/// Starts elections.
pub(super) struct ElectionTimer {
    consensus: Consensus,
    contact: LeaderContact,
    peers: Arc<Peers>,
    /// The start, or the last attempt.
    tried_at: Instant,
    spread: Duration,
    /// The last term in which this member was a candidate, and in how many terms in a row.
    candidacies: (u64, u32),
}

impl ElectionTimer {
    pub(super) fn new(consensus: Consensus, peers: Arc<Peers>) -> Self {
        Self {
            spread: spread(consensus.election_timeout()),
            contact: consensus.service.contact.clone(),
            consensus,
            peers,
            tried_at: clock::now(),
            candidacies: (0, 0),
        }
    }

    /// Runs until Raft stops.
    pub(super) async fn run(mut self) {
        let timeout = self.consensus.election_timeout();
        let tick = timeout.mul_f64(TICK_ELECTIONS);
        while !self.consensus.leaders.is_stopped() {
            self.count_candidacies();
            match self.time_left(tick) {
                Some(Duration::ZERO) => {
                    // It asks for pre-votes first. This fails only if Raft has stopped.
                    let _ = self.consensus.raft.trigger().elect(true).await;
                    (self.tried_at, self.spread) = (clock::now(), spread(timeout));
                }
                time_left => clock::sleep(time_left.map_or(tick, |it| it.min(tick))).await,
            }
        }
    }

    fn count_candidacies(&mut self) {
        let (last_term, count) = self.candidacies;
        let own = self.consensus.log_store.saved_vote().filter(|vote| {
            !vote.committed && vote.leader_id.voted_for == self.consensus.member_id()
        });
        self.candidacies = match own.map(|vote| vote.leader_id.term) {
            Some(term) => (term, count + u32::from(term != last_term)),
            None => (0, 0),
        };
    }

    /// Returns the time until the next attempt; `None` if this member must not stand now.
    fn time_left(&self, tick: Duration) -> Option<Duration> {
        let (consensus, timeout) = (&self.consensus, self.consensus.election_timeout());
        let Steps { pending, saved } = *consensus.log_store.voting().steps();
        if consensus.leading_term().is_some() || pending > 0 || consensus.has_diverged() {
            return None;
        }
        let (saved_at, took) = saved.unwrap_or((self.tried_at, Duration::ZERO));
        if consensus.leaders.is_alone() {
            return Some(tick.saturating_sub(saved_at.max(self.tried_at).elapsed()));
        }
        if !consensus.disks.may_stand()
            || consensus.reach.has_just_handed_over(timeout)
            || consensus.skips_first_election(&self.peers)
        {
            return None;
        }
        let doublings = self.candidacies.1.saturating_sub(1).min(DOUBLINGS_MAX);
        let retry = (timeout.mul_f64(RETRY_ELECTIONS) + self.spread) * (1 << doublings);
        let heard_at = self.contact.heard_at(consensus.saved_term());
        let due = (self.tried_at + retry)
            .max(saved_at + retry + took.min(timeout))
            .max(heard_at.map_or(self.tried_at, |at| at + timeout + self.spread));
        let time_left = due - clock::now();
        probe!(ElectionAfterSlowVote if time_left.is_zero() && took > timeout / 2);
        Some(time_left)
    }
}

fn spread(election_timeout: Duration) -> Duration {
    // A member does not start without random numbers.
    let random = f64::from(getrandom::u32().unwrap_or(0)) / f64::from(u32::MAX);
    election_timeout.mul_f64(random * SPREAD_ELECTIONS)
}
