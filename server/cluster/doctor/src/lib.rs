//! Examines the members of a cluster, and says what is wrong.

mod checks;
#[cfg(test)]
mod tests;
pub mod units;

use futures_util::future::join_all;
use quorate_proto::insight::{Details, HealthPage, Member, OverviewResponse, ReportResponse};

pub use self::checks::{
    State, TAKEOVER_PREFIX, expired, is_tight, of_endpoints, runs_etcd, verdict,
};

/// The report of a member, or why there is none.
pub type Answer = Result<ReportResponse, NoReport>;

/// Why a member has sent no report.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoReport {
    /// The call has failed with this error.
    Failed(String),
    /// The member runs, but only its health page answers.
    Unhealthy(HealthPage),
}

/// Asks each member for its report, and returns the members with the findings. The arguments of `ask` are
/// a member ID and the revision to hash. A revision of 0 asks for no hash.
///
/// Members are asked twice. The first answers say what was committed, so that a member does not seem to
/// lag only because it has answered before the others.
pub async fn examine<F: Future<Output = Answer>>(
    mut members: Vec<Member>,
    compares_hashes: bool,
    ask: impl Fn(u64, i64) -> F,
) -> OverviewResponse {
    let first = join_all(members.iter().map(|member| ask(member.id, 0))).await;
    // After a takeover, the indexes and revisions of a member that still runs etcd belong to another log.
    let of_quorate = || first.iter().flatten().filter(|it| !it.is_etcd);
    let is_left_behind = |report: &ReportResponse| {
        report.is_etcd
            && of_quorate().count() > 0
            && of_quorate().all(|it| it.leader == 0 || it.leader != report.leader)
    };
    let reports = || first.iter().flatten().filter(|it| !is_left_behind(it));
    let committed = reports().map(|it| it.committed_index).max().unwrap_or(0);
    // A member without a leader may be so far behind that the others have compacted its revision.
    let has_leader = reports().any(|it| it.leader != 0);
    // So may one whose disk is full.
    let is_full = |it: &ReportResponse| it.details.as_ref().is_some_and(|it| it.is_disk_full);
    let current = reports().filter(|it| (it.leader != 0 || !has_leader) && !is_full(it));
    let common = current.map(revision).min().filter(|_| compares_hashes);
    let again = members.iter().zip(&first).map(|(member, answer)| {
        let asked = answer
            .as_ref()
            .map_err(NoReport::clone)
            .map(|_| ask(member.id, common.unwrap_or(0)));
        async { asked?.await }
    });
    let second = join_all(again).await;
    for (member, answer) in members.iter_mut().zip(second) {
        match answer {
            Ok(report) => {
                if !is_left_behind(&report) {
                    member.lag = committed.saturating_sub(report.applied_index);
                }
                member.report = Some(report);
            }
            Err(NoReport::Failed(error)) => member.error = error,
            Err(NoReport::Unhealthy(page)) => {
                (member.error, member.health_page) = (page.reason.clone(), Some(page))
            }
        }
    }
    members.sort_by(|one, other| (&one.name, one.id).cmp(&(&other.name, other.id)));
    let findings = checks::findings(&members, compares_hashes);
    let verdict = verdict(&members, &findings);
    OverviewResponse {
        members,
        findings,
        verdict,
    }
}

/// Returns the version of Quorate that a member runs, and the commit if it knows that.
pub fn release(details: &Details) -> String {
    match details.commit.as_str() {
        "" => details.version.clone(),
        commit => format!("{} ({commit})", details.version),
    }
}

fn revision(report: &ReportResponse) -> i64 {
    report.header.map_or(0, |header| header.revision)
}
