//! Logs whether other members accept this one, with the words of etcd. Scripts such as Bitnami's start a
//! member, and wait for one of these lines to learn whether it still belongs to its cluster.

use std::{collections::BTreeMap, sync::Mutex};

use quorate_ids::MemberId;
use quorate_proto::refusal::Refusal;

/// Limits the memory for callers that invent member IDs.
const PEERS_MAX: usize = 1024;

/// The peers of one member. Only changes are logged.
pub struct ContactLog {
    member_id: MemberId,
    /// Whether each peer accepted this member at the last contact.
    accepted: Mutex<BTreeMap<MemberId, bool>>,
}

impl ContactLog {
    /// `member_id` is this member's own.
    pub fn new(member_id: MemberId) -> Self {
        let accepted = Mutex::default();
        Self {
            member_id,
            accepted,
        }
    }

    /// A member of the same cluster has answered or called.
    pub fn established(&self, peer_id: MemberId) {
        if self.is_news(peer_id, true) {
            tracing::info!(
                "local-member-id" = format!("{:x}", self.member_id),
                "remote-peer-id" = format!("{peer_id:x}"),
                "established TCP streaming connection with remote peer"
            );
        }
    }

    /// A call has failed for this `reason`. etcd has no origins, so scripts know only one mismatch.
    pub fn failed(&self, peer_id: MemberId, reason: Option<Refusal>) {
        if let Some(reason @ (Refusal::OtherCluster | Refusal::OtherOrigin)) = reason
            && self.is_news(peer_id, false)
        {
            tracing::warn!(
                code = "ignored-by-peer",
                "remote-peer-id" = format!("{peer_id:x}"),
                error = Refusal::OtherCluster.text(),
                reason = reason.text(),
                "request sent was ignored by a member of another cluster"
            );
        }
    }

    fn is_news(&self, peer_id: MemberId, is_accepted: bool) -> bool {
        let mut accepted = self.accepted.lock().expect("no holder of this lock panics");
        if accepted.len() >= PEERS_MAX {
            accepted.clear();
        }
        accepted.insert(peer_id, is_accepted) != Some(is_accepted)
    }
}
