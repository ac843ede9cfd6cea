//! Whether some clients use up what all of them share.

use quorate_proto::insight::{Finding, Flow, Quota, finding::Severity};

use super::{Check, Cluster, failure_if, list, resources::USED_WARNING};
use crate::units::{bytes, counted};

/// A flow is named if this many of its writes have waited.
const WAITING_MIN: u64 = 100;

pub(super) fn check(cluster: &Cluster<'_>) -> impl Iterator<Item = Finding> {
    prefixes(cluster).into_iter().chain(flows(cluster))
}

/// Whether a quota is worth a finding.
pub fn is_tight(quota: &Quota) -> bool {
    quota.is_full || quota.used_bytes as f64 >= quota.limit_bytes as f64 * USED_WARNING
}

/// All members have the same quotas, so the one that has applied most speaks for them.
fn prefixes(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "prefix-quota",
        cause: "Keys and their history count towards the quota of their prefix. At the quota, puts there are refused.",
        next_step: "Raise the limit with `quorate quota set PREFIX SIZE`. Or delete keys there and compact the history, \
                    after which no earlier change can be undone.",
    };
    let reports = cluster.reports().map(|(_, report)| report);
    let newest = reports.max_by_key(|it| it.applied_index)?;
    let tight = &newest.details.as_ref()?.tight_quotas;
    let each = tight.iter().map(|it| {
        let (used, limit) = (bytes(it.used_bytes), bytes(it.limit_bytes));
        let prefix = String::from_utf8_lossy(&it.prefix);
        format!("{prefix} uses {used} of {limit}")
    });
    let is_full = tight.iter().any(|it| it.is_full);
    let summary = match is_full {
        true => "Puts to a prefix are refused",
        false => "A prefix quota is nearly used up",
    };
    Some(CHECK.found(failure_if(is_full), summary, list(each)?))
}

fn flows(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "busy-clients",
        cause: "They send more writes at once than the cluster commits. Mostly their own writes wait.",
        next_step: "If this load is not intended, find the program at that address.",
    };
    let each = cluster.details().flat_map(|(name, details)| {
        let flows = details.flows.iter().filter(|it| it.waiting >= WAITING_MIN);
        flows.map(move |it| format!("{} writes of {} at {name}", it.waiting, describe(it)))
    });
    let summary = "Writes of some clients have recently waited in the fair queue";
    Some(CHECK.found(Severity::Note, summary, list(each)?))
}

fn describe(flow: &Flow) -> String {
    let user = match flow.user.as_str() {
        "" => String::new(),
        name => format!("user {name} from "),
    };
    let place = match flow.host.as_str() {
        "" => "a Unix socket".to_owned(),
        host => format!("{host} port {}", flow.port),
    };
    match flow.connections.saturating_sub(1) {
        0 => user + &place,
        more => format!("{user}{place} and {}", counted(more, "other connection")),
    }
}
