//! The current leader, and notification when it changes.
//!
//! openraft reports the last known leader regardless of when it was last active, but clients need to
//! know whether there is a leader now. So a leader also counts as lost if it had no contact with
//! this member, or with a majority if this member leads, for an election timeout, or if its process is
//! [known to be gone](super::failover).

use std::{
    collections::VecDeque,
    sync::{Arc, Mutex, MutexGuard},
    time::Duration,
};

use openraft::{
    alias::WatchReceiverOf,
    async_runtime::watch::WatchReceiver as _,
    metrics::{RaftDataMetrics, RaftMetrics, RaftServerMetrics},
};
use quorate_ids::{Index, MemberId, Term};
use quorate_runtime::{Changes, clock, metrics::Counter};

use super::{applier::Raft, contact::LeaderContact, convert, runtime::Instant, types::TypeConfig};

type Metrics = WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>;
type ServerMetrics = WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>;
type DataMetrics = WatchReceiverOf<TypeConfig, RaftDataMetrics<TypeConfig>>;

/// Number of elections whose times are kept.
const ELECTIONS_KEPT: usize = 100;

/// The current term and its leader, as seen by this member.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Leadership {
    /// The current term.
    pub term: Term,
    /// The leader of that term, if there is one and it had contact with this member recently.
    pub leader: Option<MemberId>,
}

/// Knows the current leader. Clones share everything.
#[derive(Clone)]
pub(super) struct LeaderWatch {
    member_id: MemberId,
    contact: LeaderContact,
    // Stored here because requesting them from openraft clones the channel each time.
    metrics: Metrics,
    pub(super) server_metrics: ServerMetrics,
    pub(super) data_metrics: DataMetrics,
    changes: Arc<Changes>,
    /// Number of leaders since the start; see [`Consensus::leader_changes`].
    ///
    /// [`Consensus::leader_changes`]: super::Consensus::leader_changes
    pub(super) seen: Arc<Counter>,
    /// When the latest ones were seen, except the first one.
    elections: Arc<Mutex<VecDeque<clock::Instant>>>,
}

impl LeaderWatch {
    pub(super) fn new(member_id: MemberId, raft: &Raft, contact: LeaderContact) -> Self {
        Self {
            member_id,
            contact,
            metrics: raft.metrics(),
            server_metrics: raft.server_metrics(),
            data_metrics: raft.data_metrics(),
            changes: Arc::default(),
            seen: Arc::default(),
            elections: Arc::default(),
        }
    }

    pub(super) fn leadership(&self) -> Leadership {
        let (term, known) = self.last_known();
        let is_in_touch = |leader: &MemberId| self.time_left(term, *leader).is_some();
        Leadership {
            term,
            leader: known.filter(is_in_touch),
        }
    }

    /// Waits until the leadership is as wanted, and returns it.
    pub(super) async fn until(&self, is_wanted: impl Fn(Leadership) -> bool) -> Leadership {
        let wanted = || Some(self.leadership()).filter(|now| is_wanted(*now));
        self.changes.until(wanted).await
    }

    fn elections(&self) -> MutexGuard<'_, VecDeque<clock::Instant>> {
        self.elections
            .lock()
            .expect("no holder of this lock panics")
    }

    fn note_new_leader(&self) {
        if self.seen.get() > 0 {
            let mut elections = self.elections();
            elections.truncate(ELECTIONS_KEPT - 1);
            elections.push_front(clock::now());
        }
        self.seen.increment();
    }

    pub(super) fn election_ages(&self) -> Vec<Duration> {
        self.elections().iter().map(|at| at.elapsed()).collect()
    }

    /// Announces changes until Raft stops.
    pub(super) async fn run(mut self) {
        let mut last = None;
        loop {
            let leader = self.leadership().leader;
            if leader.is_some() && leader != last {
                self.note_new_leader();
            }
            last = leader;
            let (term, known) = self.last_known();
            let time_left = known.and_then(|leader| self.time_left(term, leader));
            let lost = async {
                match time_left {
                    Some(time_left) => clock::sleep(time_left).await,
                    None => std::future::pending().await,
                }
            };
            // Changes with every entry, so this is only watched while it matters.
            let awaits_quorum = known == Some(self.member_id) && time_left.is_none();
            tokio::select! {
                biased;
                changed = self.server_metrics.changed() => {
                    if changed.is_err() {
                        break;
                    }
                }
                () = self.contact.changed() => {}
                _ = self.data_metrics.changed(), if awaits_quorum => {}
                () = lost => {}
            }
            self.changes.announce();
        }
    }

    /// Returns the term in which this member leads. After Raft has stopped, the metrics may still
    /// show it as leader, so this is checked separately.
    pub(super) fn leading_term(&self) -> Option<Term> {
        led_term(&self.server_metrics.borrow_watched()).filter(|_| !self.is_stopped())
    }

    /// Returns the term in which this member leads, if it is the only voter.
    pub(super) fn sole_voter_term(&self) -> Option<Term> {
        let metrics = self.server_metrics.borrow_watched();
        led_term(&metrics).filter(|_| self.is_sole_voter(&metrics))
    }

    /// Returns the term in which this member leads, if there is no other member, not even a learner.
    /// Also returns the log index of the last change of the members.
    pub(super) fn sole_member_term(&self) -> Option<(Term, Index)> {
        let metrics = self.server_metrics.borrow_watched();
        let term = led_term(&metrics)?;
        let members = &metrics.membership_config;
        let is_sole = members.membership().nodes().count() == 1 && self.is_sole_voter(&metrics);
        let changed = members
            .log_id()
            .as_ref()
            .map_or(Index(0), convert::entry_index);
        is_sole.then_some((term, changed))
    }

    /// Returns the voters of the newest configuration, which may not be committed yet.
    pub(super) fn voters(&self) -> Vec<MemberId> {
        let metrics = self.server_metrics.borrow_watched();
        metrics.membership_config.membership().voter_ids().collect()
    }

    /// Whether this member is the only voter.
    pub(super) fn is_alone(&self) -> bool {
        self.is_sole_voter(&self.server_metrics.borrow_watched())
    }

    fn is_sole_voter(&self, metrics: &RaftServerMetrics<TypeConfig>) -> bool {
        let voters = metrics.membership_config.membership().get_joint_config();
        matches!(&voters[..], [voters] if voters.iter().eq([&self.member_id]))
    }

    /// Whether Raft has stopped, on request or because of an error. Check this before calling
    /// openraft, which logs an error for every call after it has stopped.
    pub(super) fn is_stopped(&self) -> bool {
        self.metrics.borrow_watched().running_state.is_err()
    }

    /// Returns the error that has stopped Raft, if any.
    pub(super) fn failure(&self) -> Option<String> {
        let metrics = self.metrics.borrow_watched();
        let failure = metrics.running_state.as_ref().err();
        failure.map(ToString::to_string)
    }

    /// Returns the current term and its leader according to openraft.
    fn last_known(&self) -> (Term, Option<MemberId>) {
        let metrics = self.server_metrics.borrow_watched();
        (convert::term_of_vote(&metrics.vote), metrics.current_leader)
    }

    /// Returns the time after which the leader counts as lost without another contact, or `None` if
    /// it already does.
    fn time_left(&self, term: Term, leader: MemberId) -> Option<Duration> {
        let silence = if leader == self.member_id {
            self.quorum_silence()
        } else {
            self.contact.silence(term)
        };
        let time_left = self.contact.silence_max().checked_sub(silence?);
        time_left.filter(|time_left| !time_left.is_zero())
    }

    /// If this member leads, returns the time since its last contact with a majority.
    fn quorum_silence(&self) -> Option<Duration> {
        if self.sole_voter_term().is_some() {
            // A single voter is always a majority, and openraft does not update the time below.
            return Some(Duration::ZERO);
        }
        let acked = *self.data_metrics.borrow_watched().last_quorum_acked?;
        Some(<Instant as openraft_rt::Instant>::now() - acked)
    }
}

/// Returns the term in which the member leads. Its vote alone is not sufficient: after a restart,
/// it may still be the one from its previous leadership.
fn led_term(metrics: &RaftServerMetrics<TypeConfig>) -> Option<Term> {
    let leads = metrics.state.is_leader() && metrics.vote.committed;
    leads.then_some(convert::term_of_vote(&metrics.vote))
}
