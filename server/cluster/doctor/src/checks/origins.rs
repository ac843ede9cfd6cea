//! Checks that all members belong to the same cluster.

use quorate_proto::insight::{Finding, finding::Severity};

use super::{Check, Cluster, list, name};

/// A call to a member of another cluster fails with an error that has one of these suffixes.
const REFUSALS: [&str; 2] = [": origin mismatch", ": cluster ID mismatch"];

/// Looks for a refused call among the peer errors that members report, and among the doctor's own failed calls.
/// It finds nothing if the two clusters cannot reach each other, because then no call is refused.
pub(super) fn check(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "separate-clusters",
        cause: "They were bootstrapped, restored or forced separately, for example because a majority started with \
                empty directories. Each side may have writes that the other lacks. Or a peer URL leads to another cluster.",
        next_step: "Keep all directories. If you are sure that the majority has the data that you want, replace the \
                    others. Otherwise stop all members, and look at both sides with `quorate inspect`. Start a member \
                    with the right data with --force-new-cluster, and add the others with empty directories and --join. \
                    With Helm, set `generation` to a survivor instead.",
    };
    let members = cluster.members.iter();
    let own = members.map(|member| format!("{}: {}", name(member), member.error));
    let errors = cluster.peer_errors().chain(own);
    let refusals = errors.filter(|it| REFUSALS.iter().any(|end| it.ends_with(end)));
    let summary = "The members belong to separate clusters";
    Some(CHECK.found(Severity::Failure, summary, list(refusals)?))
}
