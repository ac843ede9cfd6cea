//! The stages of a takeover of etcd, and the member to switch next.

use quorate_core::members::majority;
use quorate_proto::insight::{Finding, HealthPage, Member};

use super::{Check, Cluster, State, failure_if, list, name, runs_etcd};
use crate::units::counted;

/// The name of the finding.
pub(super) const CHECK: &str = "takeover";

/// During a takeover, the reason on the health page of a member begins with this.
pub const TAKEOVER_PREFIX: &str = "takeover: ";

/// The reason of a member that has met no obstacle, and needs only further members.
const NEEDS_MAJORITY: &str = "waiting until a majority of etcd's members runs Quorate";

/// The beginning of the reason of a member whose calls to others fail.
const CALLS_FAIL: &str = "its calls fail";

const WAITING: Check = Check {
    name: CHECK,
    cause: "The members that were switched to Quorate wait until a majority is switched. They serve no clients meanwhile.",
    next_step: "Do what the evidence says, and run the doctor again. docs/move/moving.md#take-over-a-cluster explains each stage.",
};

const TAKEN_OVER: Check = Check {
    cause: "A majority runs Quorate. A member that still runs etcd has no leader, and serves only outdated data.",
    ..WAITING
};

pub(super) fn reason(page: &HealthPage) -> Option<&str> {
    page.reason.strip_prefix(TAKEOVER_PREFIX)
}

fn waits_for(member: &Member) -> Option<&str> {
    reason(member.health_page.as_ref()?)
}

fn has_taken_over(member: &Member) -> bool {
    !runs_etcd(member) && matches!(State::of(member), State::Running | State::WithoutLeader)
}

/// Returns `None` unless a takeover is in progress.
pub(super) fn check(cluster: &Cluster<'_>) -> Option<Vec<Finding>> {
    let members = || cluster.members.iter();
    // A member of an early release answers as etcd does, but it has a leader.
    let is_left_behind = |it: &Member| runs_etcd(it) && State::of(it) == State::WithoutLeader;
    let is_taken_over = members().any(has_taken_over);
    let is_in_progress = members().any(|it| waits_for(it).is_some())
        || is_taken_over && members().any(is_left_behind);
    if !is_in_progress {
        return None;
    }
    let is_switched = |it: &&Member| waits_for(it).is_some() || has_taken_over(it);
    let voters = || members().filter(|it| !it.is_learner);
    let is_served =
        members().any(|it| State::of(it) == State::Running && runs_etcd(it) != is_taken_over);
    let server = match (is_served, is_taken_over) {
        (false, _) => "no member serves clients",
        (true, false) => "etcd still serves clients",
        (true, true) => "Quorate serves clients",
    };
    let (switched, all) = (members().filter(is_switched).count(), cluster.members.len());
    let verb = if switched == 1 { "is" } else { "are" };
    let summary = format!(
        "A takeover is in progress: {switched} of {} {verb} switched, and {server}",
        counted(all as u64, "member")
    );
    let check = if is_taken_over { TAKEN_OVER } else { WAITING };
    let is_impaired = members().any(|it| has_obstacle(it) || State::of(it) == State::Unreachable);
    let mut finding = check.found(
        failure_if(!is_served || is_impaired),
        summary,
        list(members().map(describe))?,
    );
    let is_deciding =
        !is_taken_over && voters().filter(is_switched).count() + 1 == majority(voters().count());
    finding.next_step = next_step(cluster.members, is_deciding).unwrap_or(finding.next_step);
    Some(vec![finding])
}

/// Whether a member waits for something other than a majority. The steps of a takeover name no remedy.
fn has_obstacle(member: &Member) -> bool {
    match waits_for(member) {
        Some(reason) => !reason.starts_with(NEEDS_MAJORITY) && reason.contains("; "),
        None => State::of(member) == State::Waiting,
    }
}

fn describe(member: &Member) -> String {
    let state = match (waits_for(member), State::of(member)) {
        (Some(reason), _) if reason.starts_with(NEEDS_MAJORITY) => {
            "runs Quorate, and waits for a majority".to_owned()
        }
        (Some(reason), _) => format!("runs Quorate, and says \"{reason}\""),
        (_, State::Unreachable) => format!("does not answer ({})", member.error),
        (_, State::Waiting) => format!("says \"{}\"", member.error),
        _ if runs_etcd(member) => "runs etcd".to_owned(),
        _ => "runs Quorate".to_owned(),
    };
    format!("{} {state}", name(member))
}

/// `is_deciding` says whether the next voter completes a majority.
fn next_step(members: &[Member], is_deciding: bool) -> Option<String> {
    let effect = match is_deciding {
        true => {
            " That completes a majority, so writes stop briefly, and etcd can no longer use these data directories."
        }
        false => "",
    };
    let down = members
        .iter()
        .find(|it| State::of(it) == State::Unreachable);
    // A member that is down explains the failed calls of the others.
    let is_explained =
        |it: &Member| down.is_some() && waits_for(it).is_some_and(|it| it.starts_with(CALLS_FAIL));
    if let Some(member) = members
        .iter()
        .find(|it| has_obstacle(it) && !is_explained(it))
    {
        return Some(format!(
            "Switch no further member yet. First correct the problem that {} names in the evidence.",
            name(member)
        ));
    }
    if let Some(member) = down {
        let program = match members.iter().any(has_taken_over) {
            true => "Start it with Quorate and the flags of etcd.",
            false => {
                "Start it with etcd again, or switch it now by starting Quorate with the flags of etcd."
            }
        };
        return Some(format!(
            "{} is down, so bring it back first. {program}{effect}",
            name(member)
        ));
    }
    // A learner does not help to reach a majority, and switching etcd's leader would cause an election.
    let leads = |member: &Member| {
        member
            .report
            .as_ref()
            .is_some_and(|it| it.leader == member.id)
    };
    let next = members
        .iter()
        .filter(|it| runs_etcd(it))
        .min_by_key(|it| (it.is_learner, leads(it)))?;
    Some(format!(
        "Switch {} next: stop etcd there, and start Quorate with the same flags.{effect}",
        name(next)
    ))
}

/// The finding for members that wait for their takeover, if no member has listed the cluster.
pub(super) fn of_waiting_endpoints(evidence: String) -> Finding {
    let check = Check {
        next_step: "Do what the evidence says. Give all members in --endpoints, and the doctor names the one to switch next.",
        ..WAITING
    };
    check.found(
        failure_if(true),
        "A takeover is in progress, and no given endpoint serves clients",
        evidence,
    )
}
