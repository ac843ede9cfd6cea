//! How far a member works, by its report or its health page.

use quorate_proto::insight::{HealthPage, Member};

/// The reasons on the health page of a member that has started, but cannot reach a majority. etcd uses the same ones.
const WITHOUT_LEADER: [&str; 4] = [
    "RAFT NO LEADER",
    "RAFT STALLED",
    "RANGE ERROR",
    "QGET ERROR",
];

/// The reasons of a member that has started, and has another problem.
const IMPAIRED: [&str; 2] = ["ALARM", "DISK ERROR"];

/// How far a member works.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It does not answer.
    Unreachable,
    /// It runs, but waits for something before it takes part in its cluster.
    Waiting,
    /// It runs, but has no leader.
    WithoutLeader,
    /// It has a leader, as far as is known.
    Running,
}

impl State {
    /// The state of an examined member.
    pub fn of(member: &Member) -> Self {
        match (&member.report, &member.health_page) {
            (Some(report), _) if report.leader == 0 => Self::WithoutLeader,
            (Some(_), _) => Self::Running,
            (None, Some(page)) => Self::of_page(page),
            (None, None) => Self::Unreachable,
        }
    }

    /// The state that a health page shows.
    pub fn of_page(page: &HealthPage) -> Self {
        let is_among = |reasons: &[&str]| reasons.iter().any(|it| page.reason.starts_with(it));
        if is_among(&WITHOUT_LEADER) {
            Self::WithoutLeader
        } else if page.reason.is_empty() || is_among(&IMPAIRED) {
            Self::Running
        } else {
            Self::Waiting
        }
    }
}

/// Whether a member has answered as etcd does.
pub fn runs_etcd(member: &Member) -> bool {
    member.report.as_ref().is_some_and(|it| it.is_etcd)
        || member.health_page.as_ref().is_some_and(|it| it.is_etcd)
}

/// Whether a member counts towards a majority that commits writes.
pub(super) fn works(member: &Member) -> bool {
    State::of(member) == State::Running && !is_stalled(member)
}

pub(super) fn is_stalled(member: &Member) -> bool {
    let details = member.report.as_ref().and_then(|it| it.details.as_ref());
    details.is_some_and(|it| !it.stall.is_empty())
}
