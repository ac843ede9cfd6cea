//! Finds out whether the cluster can do without a member whose disk is full.
//!
//! If it can, that member fails alone and raises no alarm. It then uses up the reserve of its log, and cannot
//! apply the deletes that would free its space. So members whose disks fill at about the same time must
//! still raise the alarm at once: another one counts only if it has plenty of space.

use std::{sync::Arc, time::Duration};

use futures_util::future::join_all;
use quorate_core::members::majority;
use quorate_ids::{MemberId, Term};
use quorate_proto::insight::{ReportRequest, ReportResponse};
use quorate_replication::{peers::Peers, raft::Consensus, replica::Replica};
use quorate_runtime::clock::{self, Instant};

use crate::report::NO_SPACE;

/// Plenty of space is this much beside that for a checkpoint. Half of it may be reserved for cleaning.
const PLENTY_BYTES: u64 = 512 << 20;

/// How often the others are asked. They have half an election timeout for their answers.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// The alarm is raised after this many checks in a row have found no majority with space. A single check can
/// fail because an answer is late.
const DOUBTS_MAX: u32 = 2;

/// What a full disk means for the cluster.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FullDisk {
    /// Its member has no vote, or a majority of the voters works and has plenty of space.
    FailsAlone,
    /// Its member is needed, and raises the alarm.
    StopsAll,
}

/// A leader, according to its own report. A member with a full log cannot save votes or entries, so Raft
/// does not tell it about a new leader or an alarm.
#[derive(Clone, Copy)]
pub(super) struct ReportedLeader {
    pub(super) id: MemberId,
    pub(super) term: Term,
    /// Whether NOSPACE is raised for any member.
    pub(super) has_alarm: bool,
}

pub(super) struct Others {
    replica: Arc<Replica>,
    consensus: Consensus,
    peers: Arc<Peers>,
    asked_at: Option<Instant>,
    /// How many more checks may find no majority with space before the alarm is raised. At 0, it is raised.
    credit: u32,
    leader: Option<ReportedLeader>,
}

impl Others {
    pub(super) fn new(replica: Arc<Replica>, consensus: Consensus, peers: Arc<Peers>) -> Self {
        Self {
            replica,
            consensus,
            peers,
            asked_at: None,
            credit: 0,
            leader: None,
        }
    }

    /// Call this regularly, also while there is space, so that no old answer is used.
    pub(super) async fn judge(&mut self, is_full: bool) -> Option<FullDisk> {
        if !is_full {
            (self.asked_at, self.credit, self.leader) = (None, 0, None);
            return None;
        }
        if self.asked_at.is_none_or(|at| at.elapsed() >= ASK_INTERVAL) {
            self.credit = match self.ask().await {
                true => DOUBTS_MAX,
                false => self.credit.saturating_sub(1),
            };
            self.asked_at = Some(clock::now());
        }
        Some(match self.credit {
            0 => FullDisk::StopsAll,
            _ => FullDisk::FailsAlone,
        })
    }

    /// The leader among those that have answered at the last check.
    pub(super) fn leader(&self) -> Option<ReportedLeader> {
        self.leader
    }

    async fn ask(&mut self) -> bool {
        let voters: Vec<MemberId> =
            (self.replica).with_state(|it| it.members().voters().map(MemberId).collect());
        let own_id = self.consensus.member_id();
        if !voters.contains(&own_id) {
            return true;
        }
        let (peers, patience) = (&self.peers, self.consensus.election_timeout() / 2);
        let ask = |id: MemberId| async move {
            let mut rpc = peers.get(id)?.rpc();
            let answer = rpc.report(ReportRequest { hash_revision: 0 });
            let answer = clock::timeout(patience, answer).await;
            Some(answer.ok()?.ok()?.into_inner())
        };
        let others = voters.iter().copied().filter(|id| *id != own_id);
        let answers = join_all(others.map(ask)).await;
        let leaders = answers.iter().flatten().filter_map(as_leader);
        self.leader = leaders.max_by_key(|it| it.term);
        let able = answers.iter().flatten().filter(|it| is_able(it));
        able.count() >= majority(voters.len())
    }
}

fn as_leader(report: &ReportResponse) -> Option<ReportedLeader> {
    let header = report.header.as_ref()?;
    (report.leader == header.member_id).then(|| ReportedLeader {
        id: MemberId(header.member_id),
        term: Term(header.raft_term),
        has_alarm: report.alarms.iter().any(|it| it == NO_SPACE),
    })
}

fn is_able(report: &ReportResponse) -> bool {
    report.details.as_ref().is_some_and(|it| {
        let needed_bytes = PLENTY_BYTES.saturating_add(it.memory_bytes);
        it.disk_free_bytes >= Some(needed_bytes) && !it.is_disk_full && it.disk_trouble.is_empty()
    })
}
