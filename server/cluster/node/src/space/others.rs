//! Finds out whether the cluster can do without a member whose disk is full.
//!
//! If it can, that member fails alone and raises no alarm. It then uses up the reserve of its log, and cannot
//! apply the deletes that would free its space. So members whose disks fill at about the same time must
//! still raise the alarm at once: another one counts only if it has plenty of space.

use std::{collections::BTreeSet, time::Duration};

use futures_util::future::join_all;
use quorate_core::members::majority;
use quorate_ids::{MemberId, Term};
use quorate_proto::insight::ReportResponse;
use quorate_runtime::clock::{self, Instant};

use super::DiskSpace;
use crate::survey::{Survey, neighbour};

/// How often the others are asked.
const ASK_INTERVAL: Duration = Duration::from_secs(1);

/// The alarm is raised after this many checks in a row have found no majority with space. A single check can
/// fail because an answer is late.
const DOUBTS_MAX: u32 = 2;

/// A leader, according to its own report. A member with a full log cannot save votes or entries, so Raft
/// does not tell it about a new leader or an alarm.
pub(super) struct ReportedLeader {
    pub(super) id: MemberId,
    pub(super) term: Term,
    pub(super) automatic_alarms: Vec<u64>,
}

pub(super) struct Others {
    survey: Survey,
    asked_at: Option<Instant>,
    /// How many more checks may find no majority with space before the alarm is raised. At 0, it is raised.
    credit: u32,
    leader: Option<ReportedLeader>,
    /// Whether another member had a leader and no NOSPACE alarm at the last check.
    is_served: bool,
}

impl Others {
    pub(super) fn new(survey: Survey) -> Self {
        Self {
            survey,
            asked_at: None,
            credit: 0,
            leader: None,
            is_served: false,
        }
    }

    /// Call this regularly, also while there is space, so that no old answer is used.
    pub(super) async fn judge(&mut self, is_full: bool) -> DiskSpace {
        if !is_full {
            (self.asked_at, self.credit, self.leader) = (None, 0, None);
            return DiskSpace::Unjudged;
        }
        if self.asked_at.is_none_or(|at| at.elapsed() >= ASK_INTERVAL) {
            self.credit = match self.ask().await {
                true => DOUBTS_MAX,
                false => self.credit.saturating_sub(1),
            };
            self.asked_at = Some(clock::now());
        }
        match self.credit {
            0 => DiskSpace::StopsAll,
            _ => DiskSpace::FailsAlone,
        }
    }

    /// The leader among those that have answered at the last check.
    pub(super) fn leader(&self) -> Option<&ReportedLeader> {
        self.leader.as_ref()
    }

    /// Whether the clients of this member would be served by another one, as far as the last check has shown.
    pub(super) fn serve(&self) -> bool {
        self.is_served
    }

    /// A voter also counts if only another one reaches it.
    async fn ask(&mut self) -> bool {
        let (survey, (others, is_voter)) = (&self.survey, self.survey.voters());
        let ask = async |id: MemberId| {
            let report = survey.report_of(id).await?;
            let mut found = vec![neighbour(id, &report)];
            if is_voter && found[0].has_room {
                found.extend(survey.neighbours_of(id).await.unwrap_or_default());
            }
            Some((report, found))
        };
        let answers: Vec<_> = join_all(others.iter().copied().map(ask))
            .await
            .into_iter()
            .flatten()
            .collect();
        self.leader = answers
            .iter()
            .filter_map(|(report, _)| as_leader(report))
            .max_by_key(|it| it.term);
        self.is_served = answers.iter().any(|(report, _)| serves(report));
        let found = answers.iter().flat_map(|(_, found)| found);
        let able: BTreeSet<u64> = found
            .filter(|it| it.has_room)
            .map(|it| it.member_id)
            .collect();
        !is_voter || able.len() >= majority(others.len() + 1)
    }
}

fn serves(report: &ReportResponse) -> bool {
    report.leader != 0 && !report.alarms.iter().any(|it| it == "NOSPACE")
}

fn as_leader(report: &ReportResponse) -> Option<ReportedLeader> {
    let (header, details) = (report.header.as_ref()?, report.details.as_ref()?);
    (report.leader == header.member_id).then(|| ReportedLeader {
        id: MemberId(header.member_id),
        term: Term(header.raft_term),
        automatic_alarms: details.automatic_alarms.clone(),
    })
}
