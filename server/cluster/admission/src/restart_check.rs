//! Checks that the data of a restarted member is complete.
//!
//! At each start the member asks every peer for the progress that it has acknowledged to that peer.
//! `raft/progress.rs` explains why this never decreases in normal operation. The member waits for
//! the answers before it votes, appends or serves:
//!
//! * A peer whose process is not running refuses the connection, and one that is starting answers
//!   with an error. The member does not wait for either of them, so the restart of a whole cluster
//!   is not delayed.
//! * A peer that does not respond, because its machine is down or unreachable, is waited for no
//!   longer than half an election timeout.
//!
//! The remaining peers are asked again until they answer, while the member takes part. Their answer
//! is compared with the progress of the member at that moment. That may be more than when the
//! request was sent, but unless the directory is an older copy, it is never less than what a peer
//! can have received. So no member is refused because of entries that it has acknowledged
//! meanwhile.
//!
//! Limits: as long as no peer with newer information is reachable, a member takes part with an
//! older copy. A crashed peer loses what it has received since it last saved its information, up to
//! [`SAVE_INTERVAL`]. An older copy of the only member of a cluster is not detected.

use std::{
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};

use quorate_founding::{
    introduction::Answer,
    start::{self, Objection},
    takeover,
};
use quorate_ids::MemberId;
use quorate_node::Node;
use quorate_runtime::clock;
use quorate_storage::Progress;

use super::{Admission, AdmissionError, LastWarning};

/// Pause between two rounds of requests to peers that have not answered yet.
const ASK_AGAIN_INTERVAL: Duration = Duration::from_millis(200);

/// Time limit for repeated requests, so that an unresponsive peer does not delay the answers of
/// others.
const LATE_ANSWER_TIMEOUT: Duration = Duration::from_secs(1);

/// How often a member without a leader asks whether it was removed.
const LEADERLESS_INTERVAL: Duration = Duration::from_secs(1);

/// A member without a leader reports that it is unreachable if, for this many intervals, its peers answer it
/// but none calls it.
const ONE_WAY_ROUNDS_MAX: u64 = 5;

/// A member that reaches no leader logs the errors of its calls after this many intervals.
const SILENT_ROUNDS_MAX: u64 = 3;

/// A member that has neither a state nor a leader logs what it waits for after this many intervals.
const STATELESS_ROUNDS_MAX: u64 = 5;

/// How often the acknowledgements of other members are saved, if they have changed. Each time takes
/// a few syncs.
const SAVE_INTERVAL: Duration = Duration::from_secs(10);

/// The peers that have not answered yet.
pub struct PendingPeers(Vec<MemberId>);

impl Admission {
    /// Asks all peers whether this member, with `progress` on its disk, is complete. Waits no
    /// longer than `patience`; [`Self::keep_checking`] asks the remaining peers.
    ///
    /// # Errors
    /// The data directory is an older copy: it lacks a vote or entries that this member has acknowledged to
    /// a peer. Or a peer knows this member with another data directory.
    pub async fn check_return(
        &self,
        patience: Duration,
        progress: Progress,
    ) -> Result<PendingPeers, AdmissionError> {
        let mut unheard = PendingPeers(self.others());
        self.check(&mut unheard, patience, || progress).await?;
        Ok(unheard)
    }

    /// Asks the remaining peers until all have answered, while the member takes part. Calls
    /// `on_fatal` if one of them refuses the member.
    pub(super) async fn keep_checking(
        self: Arc<Self>,
        mut unheard: PendingPeers,
        node: Arc<Node>,
        on_fatal: Arc<dyn Fn(String) + Send + Sync>,
    ) {
        while !unheard.0.is_empty() && !node.is_stopping() {
            clock::sleep(ASK_AGAIN_INTERVAL).await;
            let checked = self.check(&mut unheard, LATE_ANSWER_TIMEOUT, || {
                node.consensus().log.progress()
            });
            match checked.await {
                Ok(()) => {}
                // The server shuts down in order.
                Err(AdmissionError::Removed | AdmissionError::LeftBehind) => return,
                Err(refused) => return on_fatal(refused.to_string()),
            }
        }
    }

    /// Asks the other members whether this one was removed while it has no leader. The answers to
    /// votes tell this, too, but a learner does not ask for votes. Also notices if they cannot call this one: with
    /// a leader or without, they would.
    pub(super) async fn ask_while_leaderless(self: Arc<Self>, node: Arc<Node>) {
        let (mut one_way_rounds, mut waited_rounds, mut said) = (0, 0, LastWarning::default());
        while !node.is_stopping() {
            clock::sleep(LEADERLESS_INTERVAL).await;
            let is_leaderless = node.leader().is_none();
            let waits = is_leaderless || node.consensus().leaders.status().is_cut_off;
            let is_answered = waits
                && !self
                    .introduce(&self.others(), &self.introduction, LATE_ANSWER_TIMEOUT)
                    .await
                    .is_empty();
            waited_rounds = if waits { waited_rounds + 1 } else { 0 };
            let errors = self.peers.errors();
            if waited_rounds < SILENT_ROUNDS_MAX || errors.is_empty() {
                said = LastWarning::default();
            } else if let Some(reason) = said.next("start them", errors) {
                tracing::warn!(
                    code = "peers-unreachable",
                    "this member reaches no leader: {reason}"
                );
            }
            let was_called = self.was_called.swap(false, Relaxed);
            one_way_rounds = if is_leaderless && is_answered && !was_called {
                one_way_rounds + 1
            } else {
                0
            };
            if self
                .peers
                .set_unreachable(one_way_rounds >= ONE_WAY_ROUNDS_MAX)
                && let Some(advice) = self.peers.unreachability()
            {
                tracing::warn!(code = "member-unreachable", "{advice}");
            }
        }
    }

    /// Says what helps if a member that has taken over etcd gets neither a leader nor the state.
    pub(super) async fn explain_missing_state(self: Arc<Self>, node: Arc<Node>) {
        let mut leaderless_rounds = 0;
        while let Some(waiting) =
            takeover::waits_for(self.origin_state(), !node.members().is_empty())
            && !node.is_stopping()
        {
            leaderless_rounds = node.leader().map_or(leaderless_rounds + 1, |_| 0);
            if leaderless_rounds == STATELESS_ROUNDS_MAX {
                tracing::warn!(code = "takeover-without-state", "takeover: {waiting}");
            }
            clock::sleep(LEADERLESS_INTERVAL).await;
        }
    }

    /// Regularly saves what other members have acknowledged to this one, while the member takes
    /// part.
    pub(super) async fn save_regularly(self: Arc<Self>, node: Arc<Node>) {
        while !node.is_stopping() {
            clock::sleep(SAVE_INTERVAL).await;
            self.save_acknowledged(&node).await;
        }
    }

    /// Saves what other members have acknowledged to this one.
    pub async fn save_acknowledged(&self, node: &Node) {
        let acknowledged = node.consensus().acknowledged.all();
        let mut directory = self.directory.lock().await;
        if let Err(error) = directory.save_acknowledged(acknowledged).await {
            // Not critical, and repeated later. The log of the storage reports the problem with the
            // disk.
            tracing::debug!(%error, "cannot save what other members have acknowledged");
        }
    }

    async fn check(
        &self,
        unheard: &mut PendingPeers,
        patience: Duration,
        progress: impl Fn() -> Progress,
    ) -> Result<(), AdmissionError> {
        let request = &self.introduction;
        let answers = self.introduce(&unheard.0, request, patience).await;
        if let Err(removed) = self.check_not_removed() {
            self.remember(&removed).await;
            return Err(removed);
        }
        for (answer, acknowledged) in &answers {
            if let Err(refused) = self.judge(answer, *acknowledged, progress()) {
                self.remember(&refused).await;
                return Err(refused);
            }
            unheard.0.retain(|id| *id != answer.peer_id);
        }
        Ok(())
    }

    fn judge(
        &self,
        answer: &Answer,
        acknowledged: Progress,
        found: Progress,
    ) -> Result<(), AdmissionError> {
        let (member_id, peer_id) = (self.member_id, answer.peer_id);
        match start::objection(self.directory_id, found, answer, acknowledged) {
            None => Ok(()),
            Some(Objection::OtherDirectory) => Err(AdmissionError::Replaced { member_id, peer_id }),
            Some(Objection::OlderCopy) => Err(AdmissionError::OutOfDate {
                member_id,
                peer_id,
                found,
                acknowledged,
            }),
        }
    }
}
