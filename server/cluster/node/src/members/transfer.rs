//! Transfers of leadership.

use std::{mem, sync::Arc, time::Duration};

use quorate_ids::MemberId;
use quorate_probe::probe;
use quorate_replication::leadership::{HandOver, Reason};
use quorate_runtime::clock;

use crate::{Aspect, Node, NodeError};

/// How often the condition of this member is examined.
const FITNESS_TICK: Duration = Duration::from_millis(200);

impl Node {
    /// Reports the condition of this member to the rules of leadership, carries out their hand-overs, and logs stalls.
    /// Runs until the server stops.
    pub(crate) async fn avoid_leading_badly(self: Arc<Self>) {
        let (leaders, mut was_stalled) = (&self.consensus.leaders, false);
        while !self.is_stopping() {
            if let Ok(hand_over) = clock::timeout(FITNESS_TICK, leaders.next_hand_over()).await {
                leaders.hand_over_ended(!self.hand_over(hand_over).await);
                continue;
            }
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
            leaders.examined(condition.fitness());
        }
    }

    /// Returns whether the successor has taken over, as far as this member can tell.
    async fn hand_over(&self, HandOver { reason, to }: HandOver) -> bool {
        let better = match reason {
            Reason::Unreachable => {
                self.give_way(to).await;
                return true;
            }
            Reason::Priority => "a higher priority",
            Reason::NoCommit => "better links",
            Reason::NoApply | Reason::Disk | Reason::Leaving => "a better disk",
        };
        let (successor, transferred) = (format!("{to:x}"), self.transfer_leader(to).await);
        match &transferred {
            Ok(()) => tracing::info!(successor, "a member with {better} has taken over"),
            Err(error) if reason == Reason::Priority => {
                tracing::info!(successor, %error, "a member with {better} has not taken over");
            }
            Err(error) => tracing::debug!(successor, %error, "cannot transfer leadership"),
        }
        transferred.is_ok()
    }

    async fn give_way(&self, to: MemberId) {
        tracing::warn!(
            code = "leader-hands-over",
            "the other members cannot reach the peer port of this one, so it hands its \
             leadership over; check its peer URL, and any proxy or firewall in front of it"
        );
        // The new leader cannot reach this member either, so there is nothing to wait for.
        self.flush_lease_renewals().await;
        self.consensus.leaders.transfer(to).await;
    }

    /// Like [`Self::transfer_leader`], for the operator, whose choice then outweighs priorities for a while.
    ///
    /// # Errors
    /// As [`Self::transfer_leader`].
    pub async fn move_leader(&self, to: MemberId) -> Result<(), NodeError> {
        self.check_transfer(to)?;
        self.consensus.leaders.rest_priorities();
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
        self.consensus.leaders.transfer(to).await;
        clock::timeout(
            self.limits().request_timeout,
            self.consensus.leaders.wait_until_led_by(to),
        )
        .await
        .map_err(|_| NodeError::LeaderTransferTimeout)
    }
}
