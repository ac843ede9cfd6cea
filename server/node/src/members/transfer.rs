//! Transfers of leadership.

use std::{sync::Arc, time::Duration};

use quorate_ids::MemberId;
use quorate_runtime::clock;

use crate::{Node, NodeError};

/// How often a leader checks whether another member would lead better.
const FITNESS_TICK: Duration = Duration::from_millis(200);

impl Node {
    /// Transfers leadership whenever this member leads with a slow or full disk, or with a peer port that its
    /// followers cannot reach. Runs until the server stops.
    pub(crate) async fn avoid_leading_badly(self: Arc<Self>) {
        while !self.is_stopping() {
            clock::sleep(FITNESS_TICK).await;
            if let Some(to) = self.consensus.reachable_transferee() {
                tracing::warn!(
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
            }
        }
    }

    /// Transfers leadership to another member, and waits until that member is the leader.
    ///
    /// # Errors
    /// [`NodeError::NotLeader`], [`NodeError::BadLeaderTransferee`] for an unknown member or a
    /// learner, [`NodeError::LeaderTransferTimeout`].
    pub async fn transfer_leader(&self, to: MemberId) -> Result<(), NodeError> {
        if self.leader() != Some(self.member_id()) {
            return Err(NodeError::NotLeader);
        }
        let is_voter = self.with_state(|state| state.members().voters().any(|id| id == to.get()));
        if !is_voter {
            return Err(NodeError::BadLeaderTransferee);
        }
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
