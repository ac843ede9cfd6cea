//! Transfers of leadership.

use std::{sync::Arc, time::Duration};

use quorate_core::probe;
use quorate_ids::MemberId;
use quorate_runtime::clock;

use crate::{Node, NodeError};

/// How often a leader checks whether another member would lead better.
const FITNESS_TICK: Duration = Duration::from_millis(200);

/// A member with more committed entries to apply is not preferred as the leader.
const UNAPPLIED_MAX: u64 = 5_000;

impl Node {
    /// Transfers leadership whenever this member leads with a slow or full disk, with a peer port that its
    /// followers cannot reach, or with a lower priority than another one. Runs until the server stops.
    pub(crate) async fn avoid_leading_badly(self: Arc<Self>) {
        while !self.is_stopping() {
            clock::sleep(FITNESS_TICK).await;
            if let Some(to) = self.consensus.reachable_transferee() {
                tracing::warn!(
                    code = "leader-hands-over",
                    "the other members cannot reach the peer port of this one, so it hands its \
                     leadership over; check its peer URL, and any proxy or firewall in front of it"
                );
                // The new leader cannot reach this member either, so there is nothing to wait for.
                self.flush_lease_renewals().await;
                self.consensus.transfer_leader(to).await;
            }
            let leads_full = self.is_disk_full() && self.consensus.leading_term().is_some();
            let roomier = leads_full.then(|| self.consensus.best_transferee());
            if let Some(to) = roomier.flatten().or(self.consensus.faster_transferee()) {
                let successor = format!("{to:x}");
                match self.transfer_leader(to).await {
                    Ok(()) => {
                        tracing::info!(successor, "a member with a better disk has taken over")
                    }
                    Err(error) => tracing::debug!(successor, %error, "cannot transfer leadership"),
                }
            } else if let Some(to) = self.consensus.preferred_transferee(self.is_healthy()) {
                self.yield_to(to).await;
            }
        }
    }

    /// Whether nothing outside of Raft speaks against this member as the leader.
    fn is_healthy(&self) -> bool {
        let (status, own_id) = (self.status(), self.member_id().get());
        status.committed_index.get() <= status.applied_index.get() + UNAPPLIED_MAX
            && !self.is_disk_full()
            && !self.values().lacks_much()
            && self.peers.unreachability().is_none()
            && self.with_state(|state| state.alarms().all(|it| it.member_id != own_id))
    }

    async fn yield_to(&self, to: MemberId) {
        probe!(PreferredTakesOver);
        let successor = format!("{to:x}");
        match self.transfer_leader(to).await {
            Ok(()) => tracing::info!(successor, "a member with a higher priority has taken over"),
            Err(error) => {
                tracing::info!(successor, %error, "a member with a higher priority has not taken over");
                self.consensus.note_failed_successor(to);
            }
        }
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
