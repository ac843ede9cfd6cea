//! The checks: pure functions from the reports of the members to findings.

mod advice;
mod availability;
mod causes;
mod data;
mod endpoints;
mod origins;
mod resources;
mod security;
mod sharing;
mod state;
mod takeover;
mod verdict;

use std::cmp::Reverse;

use quorate_proto::insight::{Details, Finding, Member, ReportResponse, finding::Severity};

pub use self::{
    endpoints::of_endpoints,
    security::expired,
    sharing::is_tight,
    state::{State, runs_etcd},
    takeover::TAKEOVER_PREFIX,
    verdict::verdict,
};

/// What is known about a cluster.
struct Cluster<'a> {
    members: &'a [Member],
    compares_hashes: bool,
}

/// The part of a finding that is always the same.
struct Check {
    name: &'static str,
    cause: &'static str,
    next_step: &'static str,
}

/// Returns all findings, the most severe first.
pub(crate) fn findings(members: &[Member], compares_hashes: bool) -> Vec<Finding> {
    let cluster = Cluster {
        members,
        compares_hashes,
    };
    // The other checks assume one cluster. Their advice could discard the side that has the data.
    if let Some(separate) = origins::check(&cluster) {
        return vec![separate];
    }
    // Their advice is also wrong for a member that only waits for its takeover.
    if let Some(found) = takeover::check(&cluster) {
        return found;
    }
    let mut found = availability::check(&cluster);
    found.extend(data::check(&cluster));
    found.extend(resources::check(&cluster));
    found.extend(security::check(&cluster));
    found.extend(sharing::check(&cluster));
    found.extend(not_examined(&cluster));
    let adapted = found
        .into_iter()
        .filter_map(|it| advice::adapt(&cluster, it));
    let mut found: Vec<Finding> = adapted.collect();
    found.sort_by_key(|finding| Reverse(finding.severity));
    causes::link(members, &mut found);
    found
}

fn not_examined(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "not-examined",
        cause: "They run etcd, or this user does not have the role root.",
        next_step: "On Quorate, use a user with the role root. For etcd, see its metrics.",
    };
    let plain = cluster.reports().filter(|(_, it)| it.details.is_none());
    let evidence = list(plain.map(|(name, _)| format!("{name} tells only its status")))?;
    let summary = "Disks, elections, compactions, certificates, backups, quotas and peer ports of some members were not examined";
    Some(CHECK.found(Severity::Note, summary, evidence))
}

impl Cluster<'_> {
    /// The members that have answered, with their names.
    fn reports(&self) -> impl Iterator<Item = (String, &ReportResponse)> {
        let members = self.members.iter();
        members.filter_map(|member| Some((name(member), member.report.as_ref()?)))
    }

    fn details(&self) -> impl Iterator<Item = (String, &Details)> {
        self.reports()
            .filter_map(|(name, report)| Some((name, report.details.as_ref()?)))
    }

    /// The errors of calls between members. A member reports them only while it cannot reach a leader.
    fn peer_errors(&self) -> impl Iterator<Item = String> {
        self.details().flat_map(|(name, it)| {
            let errors = it.peer_errors.iter();
            errors.map(move |error| format!("{name} cannot call {error}"))
        })
    }
}

impl Check {
    fn found(&self, severity: Severity, summary: impl Into<String>, evidence: String) -> Finding {
        Finding {
            check: self.name.to_owned(),
            severity: severity.into(),
            summary: summary.into(),
            cause: self.cause.to_owned(),
            evidence,
            next_step: self.next_step.to_owned(),
            caused_by: String::new(),
        }
    }
}

/// A member has no name before its first start.
fn name(member: &Member) -> String {
    match member.name.is_empty() {
        true => format!("{:x}", member.id),
        false => member.name.clone(),
    }
}

/// Joins the parts of an evidence. Returns `None` if there are none.
fn list(parts: impl Iterator<Item = String>) -> Option<String> {
    let parts: Vec<String> = parts.collect();
    (!parts.is_empty()).then(|| parts.join("; "))
}

fn failure_if(is_failure: bool) -> Severity {
    if is_failure {
        Severity::Failure
    } else {
        Severity::Warning
    }
}
