//! The state of a cluster in one line.

use quorate_core::members::majority;
use quorate_proto::insight::{Finding, Member, finding::Severity};

use super::{State, takeover};
use crate::units::counted;

/// Sums up the findings, which begin with the most severe one. `members` is empty if none has listed them.
pub fn verdict(members: &[Member], findings: &[Finding]) -> String {
    if let Some(stage) = findings.iter().find(|it| it.check == takeover::CHECK) {
        return format!("{}.", stage.summary);
    }
    let own = || findings.iter().filter(|it| it.caused_by.is_empty());
    let failure = own().find(|it| it.severity() == Severity::Failure);
    let warnings = own()
        .filter(|it| it.severity() == Severity::Warning)
        .count();
    let voters = members.iter().filter(|it| !it.is_learner);
    let running = running(
        voters.clone().filter(|it| answers(it)).count(),
        voters.count(),
        "member",
    );
    match failure {
        Some(failure) if members.is_empty() || failure.check == "separate-clusters" => {
            format!("{}.", failure.summary)
        }
        Some(_) if is_quorum_lost(members) => format!("Quorum is lost: {running}."),
        Some(failure) => format!("{}; {running}.", failure.summary),
        None if warnings == 0 => format!("The cluster is healthy: {running}."),
        None => format!(
            "The cluster works, with {}: {running}.",
            counted(warnings as u64, "warning")
        ),
    }
}

/// Returns `1 of 3 members is running`.
pub(super) fn running(count: usize, all: usize, noun: &str) -> String {
    let verb = if count == 1 { "is" } else { "are" };
    format!("{count} of {} {verb} running", counted(all as u64, noun))
}

fn answers(member: &Member) -> bool {
    matches!(State::of(member), State::Running | State::WithoutLeader)
}

/// Whether too few voters answer, and these have no leader. Otherwise only the doctor may be unable to reach the others.
pub(super) fn is_quorum_lost(members: &[Member]) -> bool {
    let voters = || members.iter().filter(|it| !it.is_learner);
    let has_leader = members.iter().any(|it| State::of(it) == State::Running);
    !has_leader && voters().filter(|it| answers(it)).count() < majority(voters().count())
}
