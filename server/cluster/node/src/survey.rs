//! Finds out which voters reach each other, and how their disks are. Raft shows only the links of the leader.

use std::sync::Arc;

use futures_util::future::join_all;
use quorate_ids::MemberId;
use quorate_proto::{
    insight::{ReportRequest, ReportResponse},
    peer::Neighbour,
};
use quorate_replication::{peers::Peers, raft::Consensus, replica::Replica};
use quorate_runtime::clock;

use crate::Setup;

/// A member has plenty of space if it has room for a checkpoint, and for these bytes and half of its data. Equal disks
/// fill at about the same time, but their logs differ by up to two checkpoint intervals, and their value files by what
/// is not cleaned yet.
const PLENTY_BYTES_MIN: u64 = 128 << 20;

/// With any amount of data, this much beside a checkpoint is plenty. Half of it may be reserved for cleaning.
const PLENTY_BYTES_MAX: u64 = 512 << 20;

/// How long a report may take, in election timeouts. That covers the longest round trip.
const REPORT_ELECTIONS: f64 = 0.85;

#[derive(Clone)]
pub(crate) struct Survey {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
}

impl Survey {
    pub(crate) fn new(setup: &Setup) -> Self {
        Self {
            replica: setup.replica.clone(),
            consensus: setup.consensus.clone(),
            peers: setup.peers.clone(),
        }
    }

    /// Returns the other voters, and whether this member is one, too.
    pub(crate) fn voters(&self) -> (Vec<MemberId>, bool) {
        let (own, others): (Vec<_>, _) = self.replica.with_state(|state| {
            state
                .members()
                .voters()
                .map(MemberId)
                .partition(|id| *id == self.consensus.member_id())
        });
        (others, !own.is_empty())
    }

    /// Returns the report of a member, if it answers in time.
    pub(crate) async fn report_of(&self, id: MemberId) -> Option<ReportResponse> {
        let mut rpc = self.peers.get(id)?.rpc();
        let answer = rpc.report(ReportRequest { hash_revision: 0 });
        let limit = self.consensus.election_timeout().mul_f64(REPORT_ELECTIONS);
        Some(clock::timeout(limit, answer).await.ok()?.ok()?.into_inner())
    }

    /// Returns the other voters that answer this member.
    pub(crate) async fn neighbours(&self) -> Vec<Neighbour> {
        let ask = async |id: MemberId| Some(neighbour(id, &self.report_of(id).await?));
        join_all(self.voters().0.into_iter().map(ask))
            .await
            .into_iter()
            .flatten()
            .collect()
    }

    /// The same for another member. `None` if that member is unknown.
    pub(crate) async fn neighbours_of(&self, id: MemberId) -> Option<Vec<Neighbour>> {
        let peer = self.peers.get(id)?;
        Some(peer.neighbours(self.consensus.election_timeout()).await)
    }
}

pub(crate) fn neighbour(id: MemberId, report: &ReportResponse) -> Neighbour {
    let sound = report
        .details
        .as_ref()
        .filter(|it| !it.is_disk_full && !it.is_out_of_space && it.disk_trouble.is_empty());
    let plenty_bytes = PLENTY_BYTES_MAX.min(PLENTY_BYTES_MIN + report.size_bytes / 2);
    Neighbour {
        member_id: id.get(),
        has_sound_disk: sound.is_some(),
        has_room: sound.is_some_and(|it| {
            it.disk_free_bytes >= Some(plenty_bytes.saturating_add(it.memory_bytes))
        }),
    }
}
