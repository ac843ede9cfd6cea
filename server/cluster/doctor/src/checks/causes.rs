//! Links each finding to the one that explains it, so that an operator reads one cause and one next step.

use quorate_proto::insight::{Details, Finding, Member};

use super::{
    State,
    availability::lags,
    state::{is_stalled, works},
};

/// Whether a finding is about this member.
type Concerns = fn(&Member) -> bool;

/// The findings that explain other ones. The first one that fits counts.
const CAUSES: [(&str, Concerns); 6] = [
    ("diverged-member", |it| State::of(it) == State::Unreachable),
    ("unreachable-member", |it| {
        State::of(it) == State::Unreachable
    }),
    ("waiting-member", |it| State::of(it) == State::Waiting),
    ("full-disk", |it| {
        has(it, |it| it.is_disk_full || it.is_out_of_space)
    }),
    ("slow-disk", |it| has(it, |it| !it.disk_trouble.is_empty())),
    ("no-leader", |it| State::of(it) == State::WithoutLeader),
];

/// Each of these follows from a cause that concerns all of its members.
const SYMPTOMS: [(&str, Concerns); 4] = [
    ("stalled-member", is_stalled),
    ("lagging-member", lags),
    ("no-fault-tolerance", |it| !it.is_learner && !works(it)),
    ("hashes-not-compared", |it| {
        it.report.as_ref().is_some_and(|it| it.hash.is_none())
    }),
];

/// These follow from a lost quorum. The finding `no-leader` stands for it.
const OF_A_LOST_QUORUM: [&str; 5] = [
    "unreachable-member",
    "failing-peer-calls",
    "stalled-member",
    "lagging-member",
    "old-backup",
];

fn has(member: &Member, property: fn(&Details) -> bool) -> bool {
    member
        .report
        .as_ref()
        .and_then(|it| it.details.as_ref())
        .is_some_and(property)
}

/// Sets `caused_by`. A finding is never shown below a less severe one, and a cause has no cause itself.
pub(super) fn link(members: &[Member], findings: &mut [Finding]) {
    let is_lost = super::verdict::is_quorum_lost(members);
    for at in 0..findings.len() {
        let finding = &findings[at];
        let fits = |cause: &&str| {
            let is_it = |it: &Finding| it.check == *cause && it.severity >= finding.severity;
            findings.iter().any(is_it)
        };
        let cause = match finding.check.as_str() {
            check if is_lost => OF_A_LOST_QUORUM
                .contains(&check)
                .then_some("no-leader")
                .filter(fits),
            "little-space" | "little-memory" if is_out_of_space(members) => {
                Some("alarm").filter(fits)
            }
            check => causes_of(check, members).find(fits),
        };
        findings[at].caused_by = cause.unwrap_or_default().to_owned();
    }
}

fn is_out_of_space(members: &[Member]) -> bool {
    let mut alarms = members
        .iter()
        .flat_map(|it| &it.report)
        .flat_map(|it| &it.alarms);
    alarms.any(|it| it == "NOSPACE")
}

fn causes_of(check: &str, members: &[Member]) -> impl Iterator<Item = &'static str> {
    let symptom = SYMPTOMS.iter().find(|it| it.0 == check);
    let affected: Vec<&Member> = members
        .iter()
        .filter(|member| symptom.is_some_and(|it| it.1(member)))
        .collect();
    let fitting = CAUSES.into_iter().filter(move |(_, concerns)| {
        !affected.is_empty() && affected.iter().all(|it| concerns(it))
    });
    fitting.map(|it| it.0)
}
