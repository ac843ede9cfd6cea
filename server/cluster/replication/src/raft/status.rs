//! What Raft reports about itself. Reading it never waits for Raft, so it can be a moment old.

use std::{collections::BTreeMap, time::Duration};

use openraft::{
    alias::WatchReceiverOf,
    async_runtime::watch::WatchReceiver as _,
    metrics::{RaftDataMetrics, RaftMetrics, RaftServerMetrics},
};
use quorate_ids::{Index, MemberId, Term};

use super::{
    applier::{Failure, Raft},
    convert,
    members::{LastChange, is_majority},
    runtime::Instant,
    types::TypeConfig,
};

/// The role, the members and the positions of Raft.
#[derive(Clone)]
pub struct RaftStatus {
    pub(super) member_id: MemberId,
    // Stored here because requesting them from openraft clones the channel each time.
    metrics: WatchReceiverOf<TypeConfig, RaftMetrics<TypeConfig>>,
    pub(super) server: WatchReceiverOf<TypeConfig, RaftServerMetrics<TypeConfig>>,
    /// Changes with every entry.
    pub(super) data: WatchReceiverOf<TypeConfig, RaftDataMetrics<TypeConfig>>,
    applier_failure: Failure,
}

impl RaftStatus {
    pub(super) fn new(member_id: MemberId, raft: &Raft, applier_failure: Failure) -> Self {
        Self {
            member_id,
            metrics: raft.metrics(),
            server: raft.server_metrics(),
            data: raft.data_metrics(),
            applier_failure,
        }
    }

    /// Returns the term in which this member leads. After Raft has stopped, the metrics may still
    /// show it as leader, so this is checked separately.
    pub fn leading_term(&self) -> Option<Term> {
        led_term(&self.server.borrow_watched()).filter(|_| !self.is_stopped())
    }

    /// Returns the term in which this member leads, if it is the only voter. It needs no
    /// confirmation, because no other member can become leader unless this one adds it to the
    /// cluster.
    pub fn sole_voter_term(&self) -> Option<Term> {
        let metrics = self.server.borrow_watched();
        led_term(&metrics).filter(|_| self.is_sole_voter(&metrics))
    }

    /// Returns the term in which this member leads, if there is no other member, not even a learner.
    /// Also returns the log index of the last change of the members. Earlier entries may have been
    /// applied by members that were removed.
    pub fn sole_member_term(&self) -> Option<(Term, Index)> {
        let metrics = self.server.borrow_watched();
        let term = led_term(&metrics)?;
        let members = &metrics.membership_config;
        let is_sole = members.membership().nodes().count() == 1 && self.is_sole_voter(&metrics);
        is_sole.then_some((term, LastChange(*members.log_id()).index()))
    }

    fn is_sole_voter(&self, metrics: &RaftServerMetrics<TypeConfig>) -> bool {
        let voters = metrics.membership_config.membership().get_joint_config();
        matches!(&voters[..], [voters] if voters.iter().eq([&self.member_id]))
    }

    /// Returns the voters of the newest configuration, which may not be committed yet.
    pub(super) fn voters(&self) -> Vec<MemberId> {
        let metrics = self.server.borrow_watched();
        metrics.membership_config.membership().voter_ids().collect()
    }

    /// Whether the members that count are a majority of those voters.
    pub(super) fn is_majority(&self, counts: impl Fn(MemberId) -> bool) -> bool {
        let metrics = self.server.borrow_watched();
        is_majority(metrics.membership_config.membership(), counts)
    }

    /// Returns the last change of the members. It may not be committed yet.
    pub fn last_member_change(&self) -> LastChange {
        LastChange(*self.server.borrow_watched().membership_config.log_id())
    }

    /// Returns the highest log index that is known to be committed.
    pub fn committed_index(&self) -> Index {
        let committed = self.data.borrow_watched().local_committed;
        committed.as_ref().map_or(Index(0), convert::entry_index)
    }

    /// If this member leads, returns the log index up to which a member has stored the log; 0 if it is
    /// unknown.
    pub fn replicated(&self, member_id: MemberId) -> Index {
        let metrics = self.data.borrow_watched();
        let all = metrics.replication.as_ref();
        let known = all.and_then(|all| all.get(&member_id)?.as_ref());
        known.map_or(Index(0), convert::entry_index)
    }

    /// If this member leads, returns for each other member the age of the newest request that it has answered.
    /// On a long link, this is the time since its last answer; see `network/heartbeats.rs`.
    pub fn silences(&self) -> BTreeMap<MemberId, Duration> {
        let metrics = self.data.borrow_watched();
        let heard = metrics.heartbeat.iter().flatten();
        let others = heard.filter(|(id, _)| **id != self.member_id);
        others
            .filter_map(|(id, at)| Some((*id, age(**at.as_ref()?))))
            .collect()
    }

    /// The same for a majority.
    pub(super) fn quorum_silence(&self) -> Option<Duration> {
        Some(age(*self.data.borrow_watched().last_quorum_acked?))
    }

    /// Whether Raft has stopped, on request or because of an error. Check this before calling
    /// openraft, which logs an error for every call after it has stopped.
    pub(super) fn is_stopped(&self) -> bool {
        self.metrics.borrow_watched().running_state.is_err()
    }

    /// Returns the error that has stopped Raft, if any.
    pub fn failure(&self) -> Option<String> {
        let metrics = self.metrics.borrow_watched();
        let reported = metrics.running_state.as_ref().err()?.to_string();
        Some(self.applier_failure.explain(reported))
    }
}

fn age(at: Instant) -> Duration {
    <Instant as openraft_rt::Instant>::now() - at
}

/// Returns the term in which the member leads. Its vote alone is not sufficient: after a restart,
/// it may still be the one from its previous leadership.
pub(super) fn led_term(metrics: &RaftServerMetrics<TypeConfig>) -> Option<Term> {
    let leads = metrics.state.is_leader() && metrics.vote.committed;
    leads.then_some(convert::term_of_vote(&metrics.vote))
}
