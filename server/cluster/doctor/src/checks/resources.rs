//! Whether the members have room, and their disks keep up.

use quorate_proto::insight::{Details, Finding, ReportResponse, finding::Severity};

use super::{Check, Cluster, failure_if, list};
use crate::{revision, units::bytes};

/// Syncs from this time on are slow, in seconds. Good disks need a hundredth of it.
const SLOW_SYNC_S: f64 = 0.1;

/// The used part of a limit from which it is a warning, and from which it is a failure.
pub(super) const USED_WARNING: f64 = 0.8;
const USED_FAILURE: f64 = 0.95;

/// A disk should have room for further segments of the log, and for a checkpoint, which is about as large
/// as the state in memory.
const DISK_FREE_MIN_BYTES: u64 = 256 << 20;

/// Number of old revisions that are too many if there was no compaction so far, and if there was one.
const NEVER_COMPACTED_MIN: i64 = 10_000;
const UNCOMPACTED_MIN: i64 = 1_000_000;

pub(super) fn check(cluster: &Cluster<'_>) -> Vec<Finding> {
    let mut found: Vec<Finding> = cluster.details().filter_map(slow_disk).collect();
    found.extend(quota(cluster));
    found.extend(memory(cluster));
    found.extend(disk_space(cluster));
    found.extend(history(cluster));
    found
}

fn slow_disk((name, details): (String, &Details)) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "slow-disk",
        cause: "The disk is overloaded, throttled or failing. Each write waits for the syncs of a majority.",
        next_step: "Find what else writes to this disk, or move the data directory to a faster one.",
    };
    let is_trouble = !details.disk_trouble.is_empty();
    let evidence = match is_trouble {
        true => details.disk_trouble.clone(),
        false => format!("its latest syncs took {:.0} ms", details.sync_s * 1e3),
    };
    let state = if is_trouble {
        "is slow or hangs"
    } else {
        "is slow"
    };
    let summary = format!("The disk of member {name} {state}");
    // A full disk stalls the log, too, and has a finding of its own.
    let is_slow = !details.is_disk_full
        && !details.is_out_of_space
        && (is_trouble || details.sync_s >= SLOW_SYNC_S);
    is_slow.then(|| CHECK.found(failure_if(is_trouble), summary, evidence))
}

fn quota(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "little-space",
        cause: "Keys and their history count towards the quota. At the quota, writes are refused.",
        next_step: "Compact the history, delete keys, or raise --quota-backend-bytes.",
    };
    let used = cluster
        .reports()
        .map(|(name, it)| (name, it.size_bytes, it.quota_bytes));
    nearly_full(&CHECK, "The quota is nearly used up", used)
}

fn memory(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "little-memory",
        cause: "Keys, small values and their history are in memory. At the limit, writes are refused; a serving learner stops being ready instead.",
        next_step: "Compact the history, delete keys, or add memory and raise --memory-limit.",
    };
    let used = cluster
        .details()
        .map(|(name, it)| (name, it.memory_bytes, it.memory_limit_bytes));
    nearly_full(&CHECK, "The memory for keys is nearly used up", used)
}

/// `members` has the name, the used bytes and the limit of each. 0 is no limit.
fn nearly_full(
    check: &Check,
    summary: &str,
    members: impl Iterator<Item = (String, u64, u64)>,
) -> Option<Finding> {
    let exceeds =
        |used: u64, limit: u64, part: f64| limit > 0 && used as f64 >= limit as f64 * part;
    let full: Vec<_> = members
        .filter(|(_, used, limit)| exceeds(*used, *limit, USED_WARNING))
        .collect();
    let is_failure = full
        .iter()
        .any(|(_, used, limit)| exceeds(*used, *limit, USED_FAILURE));
    let each = full
        .iter()
        .map(|(name, used, limit)| format!("{name} uses {} of {}", bytes(*used), bytes(*limit)));
    Some(check.found(failure_if(is_failure), summary, list(each)?))
}

fn disk_space(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "little-disk-space",
        cause: "The log and the next checkpoint need room. A member with a full disk refuses writes, and stops those of the cluster unless a majority has room.",
        next_step: "Free space on the file system of the data directory, or enlarge it.",
    };
    let full = cluster.details().filter_map(|(name, details)| {
        let (free, needed) = (
            details.disk_free_bytes?,
            DISK_FREE_MIN_BYTES.saturating_add(details.memory_bytes),
        );
        (free < needed).then(|| {
            format!(
                "{name} has {} free, and should have {}",
                bytes(free),
                bytes(needed)
            )
        })
    });
    Some(CHECK.found(Severity::Warning, "A disk is nearly full", list(full)?))
}

fn history(cluster: &Cluster<'_>) -> Option<Finding> {
    const CHECK: Check = Check {
        name: "uncompacted-history",
        cause: "Every version of every key is kept until a compaction, so the store grows until writes are refused.",
        next_step: "Start the members with --auto-compaction-retention=1h, or run `etcdctl compaction` regularly.",
    };
    let compacts_itself = cluster.details().any(|(_, it)| it.compacts_itself);
    let reports = cluster.reports().map(|(_, report)| report);
    let report = reports
        .max_by_key(|it| revision(it))
        .filter(|_| !compacts_itself)?;
    let (compacted, keys) = compaction(report)?;
    let kept = revision(report).saturating_sub(compacted.max(0));
    let (limit, last) = match compacted > 0 {
        true => (
            UNCOMPACTED_MIN,
            format!("the last compaction was at revision {compacted}"),
        ),
        false => (
            NEVER_COMPACTED_MIN,
            "there has never been a compaction".to_owned(),
        ),
    };
    let evidence = format!("{kept} revisions are kept; {last}");
    // A revision that created a key is no old version.
    let is_long = kept.saturating_sub_unsigned(keys) >= limit;
    let (severity, summary) = match report.details {
        Some(_) => (Severity::Warning, "The history is not compacted"),
        None => (
            Severity::Note,
            "The history is long; whether it is compacted automatically is not known",
        ),
    };
    is_long.then(|| CHECK.found(severity, summary, evidence))
}

/// Returns the compact revision, and the number of keys or 0.
fn compaction(report: &ReportResponse) -> Option<(i64, u64)> {
    let details = report.details.as_ref();
    let known = details.map(|it| (it.compact_revision, it.keys));
    known.or(report.hash.map(|it| (it.compact_revision, 0)))
}
