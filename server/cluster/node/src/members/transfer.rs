//! Transfers of leadership.

use std::{mem, sync::Arc, time::Duration};

use quorate_core::probe;
use quorate_ids::MemberId;
use quorate_replication::raft::{Links, Reason};
use quorate_runtime::clock;

use crate::{Aspect, Node, NodeError};

/// How often a leader checks whether another member would lead better.
const FITNESS_TICK: Duration = Duration::from_millis(200);

/// Pause after the links between the voters have prevented a hand-over.
const SURVEY_PAUSE: Duration = Duration::from_secs(1);

impl Node {
    /// Transfers leadership whenever another member would lead better, and logs stalls. Runs until the server stops.
    pub(crate) async fn avoid_leading_badly(self: Arc<Self>) {
        let mut was_stalled = false;
        while !self.is_stopping() {
            clock::sleep(FITNESS_TICK).await;
            let condition = self.condition();
            let stall = condition.trouble_with(Aspect::Progress);
            match (mem::replace(&mut was_stalled, stall.is_some()), stall) {
                (false, Some(stall)) => {
                    probe!(MemberStalls);
                    let own_disk = condition
                        .trouble_with(Aspect::Disk)
                        .map(ToString::to_string);
                    tracing::warn!(
                        code = "member-stalled",
                        own_disk,
                        "this member is not ready: {stall}"
                    );
                }
                (true, None) => tracing::info!("this member no longer counts as stalled"),
                _ => {}
            }
            self.consensus.examine_candidates(condition.is_fit());
            if let Some((reason, to)) = self.find_successor().await {
                self.hand_over(reason, to).await;
            }
        }
    }

    /// The voters are asked for their links only if the result depends on them.
    async fn find_successor(&self) -> Option<(Reason, MemberId)> {
        let choose = |links: &Links| {
            self.consensus
                .successor(&self.condition().reasons_to_hand_over(), links)
        };
        let likely = choose(&Links::new())?;
        if !matches!(likely.0, Reason::Priority | Reason::NoCommit) {
            return Some(likely);
        }
        if likely.0 == Reason::Priority && !self.consensus.catches_up(likely.1).await {
            return None;
        }
        let chosen = choose(&self.survey.links().await);
        if chosen.is_none() {
            clock::sleep(SURVEY_PAUSE.min(self.election_timeout())).await;
        }
        chosen
    }

    async fn hand_over(&self, reason: Reason, to: MemberId) {
        let better = match reason {
            Reason::Unreachable => return self.give_way(to).await,
            Reason::Priority => "a higher priority",
            Reason::NoCommit => "better links",
            Reason::NoApply | Reason::Disk | Reason::Leaving => "a better disk",
        };
        probe!(PreferredTakesOver if reason == Reason::Priority);
        let successor = format!("{to:x}");
        match self.transfer_leader(to).await {
            Ok(()) => tracing::info!(successor, "a member with {better} has taken over"),
            Err(error) if reason == Reason::Priority => {
                tracing::info!(successor, %error, "a member with {better} has not taken over");
                self.consensus.note_failed_successor(to);
            }
            Err(error) => tracing::debug!(successor, %error, "cannot transfer leadership"),
        }
    }

    async fn give_way(&self, to: MemberId) {
        tracing::warn!(
            code = "leader-hands-over",
            "the other members cannot reach the peer port of this one, so it hands its \
             leadership over; check its peer URL, and any proxy or firewall in front of it"
        );
        self.consensus.note_unreachable();
        // The new leader cannot reach this member either, so there is nothing to wait for.
        self.flush_lease_renewals().await;
        self.consensus.transfer_leader(to).await;
    }

    /// Like [`Self::transfer_leader`], for the operator, whose choice then outweighs priorities for a while.
    ///
    /// # Errors
    /// As [`Self::transfer_leader`].
    pub async fn move_leader(&self, to: MemberId) -> Result<(), NodeError> {
        self.check_transfer(to)?;
        self.consensus.rest_priorities();
        self.transfer_leader(to).await
    }

    fn check_transfer(&self, to: MemberId) -> Result<(), NodeError> {
        if self.leader() != Some(self.member_id()) {
            return Err(NodeError::NotLeader);
        }
        match self.with_state(|state| state.members().voters().any(|id| id == to.get())) {
            true => Ok(()),
            false => Err(NodeError::BadLeaderTransferee),
        }
    }

    /// Transfers leadership to another member, and waits until that member is the leader.
    ///
    /// # Errors
    /// [`NodeError::NotLeader`], [`NodeError::BadLeaderTransferee`] for an unknown member or a
    /// learner, [`NodeError::LeaderTransferTimeout`].
    pub async fn transfer_leader(&self, to: MemberId) -> Result<(), NodeError> {
        self.check_transfer(to)?;
        if to == self.member_id() {
            return Ok(());
        }
        self.flush_lease_renewals().await;
        self.consensus.transfer_leader(to).await;
        clock::timeout(
            self.limits().request_timeout,
            self.consensus.wait_until_led_by(to),
        )
        .await
        .map_err(|_| NodeError::LeaderTransferTimeout)
    }
}
