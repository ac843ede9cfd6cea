//! Transfers of leadership.

use quorate_runtime::clock;

use crate::node::{Node, NodeError};

impl Node {
    /// Transfers leadership to another member, and waits until that member is the leader.
    ///
    /// # Errors
    /// [`NodeError::NotLeader`], [`NodeError::BadLeaderTransferee`] for an unknown member or a
    /// learner, [`NodeError::LeaderTransferTimeout`].
    pub async fn transfer_leader(&self, to: u64) -> Result<(), NodeError> {
        if self.leader() != Some(self.member_id()) {
            return Err(NodeError::NotLeader);
        }
        let is_voter = self.with_state(|state| state.members().voters().any(|id| id == to));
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
