//! Collects the facts.

use super::{Condition, Facts};
use crate::Node;

impl Node {
    /// Returns the condition of this member, without contacting other members.
    pub fn condition(&self) -> Condition {
        let (consensus, values) = (&self.consensus, self.values());
        let status = consensus.leaders.status();
        Condition::of(Facts {
            election_timeout: self.election_timeout(),
            has_leader: self.leader().is_some(),
            is_cut_off: status.is_cut_off,
            unreachability: self.peers.unreachability(),
            stalls: status.stalls,
            unapplied: consensus
                .status
                .committed_index()
                .get()
                .saturating_sub(self.replica.applied_index.get().get()),
            disk: consensus.disk_trouble(),
            space: self.space.disk(),
            missing_values: values.lacks_much().then(|| values.usage().damaged),
            outgrows_memory: self.space.outgrows_memory(),
            has_own_alarm: self.with_state(|state| {
                state
                    .alarms()
                    .any(|it| it.member_id == self.member_id().get())
            }),
        })
    }
}
